package import CoordinatorRuntime
package import Distillation
package import Settings
import Tasks

extension ClusterSettings {
  /// The one place where a run's recipe is chosen.
  package var recipeIO: any RecipeIO {
    if let task { TaskIO(task, in: self) } else { CompetitiveIO() }
  }
}

/// The recipes that a journal may name.
package let recipeTypes: [any Recipe.Type] = [TaskRecipe.self, CompetitiveRecipe.self]
