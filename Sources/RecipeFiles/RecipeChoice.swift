package import CoordinatorRuntime
package import Distillation
package import Formats
package import Settings
import Tasks
import Transformer

extension ClusterSettings {
  /// For commands that read a run's inputs, but train nothing.
  package var recipeIO: any RecipeIO { recipeIO { $0.folder ?? $0.model } }

  /// The one place where a run's recipe is chosen.
  ///
  /// - Parameter fetchWeights: downloads an encoder, if necessary, and returns its folder.
  package func recipeIO(
    fetchWeights: @escaping @Sendable (ClassifierSettings.Encoder) throws -> String
  ) -> any RecipeIO {
    guard let task else { return CompetitiveIO() }
    return TaskIO(task: task, settings: self, fetchWeights: fetchWeights)
  }
}

/// The recipes that a journal may name.
package let recipeTypes: [any Recipe.Type] = [TaskRecipe.self, CompetitiveRecipe.self]

extension ClassifierConfig {
  /// - Precondition: the encoder is resolved, or local.
  package init(_ encoder: ClassifierSettings.Encoder) throws(FormatError) {
    try self.init(
      encoderAt: encoder.folder ?? encoder.model, side: encoder.pixels, layers: encoder.layers)
  }
}
