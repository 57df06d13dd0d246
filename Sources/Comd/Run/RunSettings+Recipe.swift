import ComdOpenEnded
import ComdSettings
package import ComdSharedSteps
import ComdTask

extension RunSettings {
  /// The one place where the recipe of `comd run` is chosen.
  package var recipe: any Recipe {
    guard let task else { return OpenEndedRecipe() }
    return TaskRecipe(task: task, settings: self)
  }
}
