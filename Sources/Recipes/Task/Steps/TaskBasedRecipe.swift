package import ComdSettings
package import ComdSharedSteps
package import ComdStore

/// A recipe that uses the steps of a task.
package protocol TaskBasedRecipe: Recipe {
  /// The parameters of `planTask` and of the students.
  func taskParameters(for settings: RunSettings) -> TaskParameters
}

extension TaskBasedRecipe {
  package func taskParameters(for settings: RunSettings) -> TaskParameters {
    TaskParameters(settings)
  }

  /// A review may have decided between the teacher and the class names.
  package func importDecisions(from earlier: RunStore, into store: RunStore) throws {
    try store.importSecondOpinion(from: earlier)
  }
}

extension Preparation {
  var taskParameters: TaskParameters {
    (recipe as? any TaskBasedRecipe)?.taskParameters(for: settings) ?? TaskParameters(settings)
  }
}
