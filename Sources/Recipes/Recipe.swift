import ComdCoordinatorRuntime
import ComdDistillation
import ComdSettings
import ComdStore

/// A method of distillation. Only `run` has to be implemented: docs/extending.md has an example.
protocol Recipe: Sendable {
  /// The method itself. It is called from the top whenever the run starts or resumes, and
  /// `RunContext` skips what has been done.
  ///
  /// - Returns: why the run has finished.
  func run(_ run: RunContext, _ inputs: RunInputs) async throws -> Completion

  /// Files that must not change once the run has started, besides those that every run has.
  var pinnedFiles: [InputFiles] { get }

  /// Adds the recipe's own results to a report. The run may be unfinished.
  func complete(_ report: inout RunReport, _ inputs: RunInputs) throws

  /// Writes the recipe's own files into the folder of a finished run.
  ///
  /// - Parameter isRerun: the run had finished before this process started.
  /// - Returns: further files for the student's folder, by name.
  func finish(_ report: RunReport, _ inputs: RunInputs, isRerun: Bool) throws -> [String: [UInt8]]
}

extension Recipe {
  var pinnedFiles: [InputFiles] { [] }

  func complete(_ report: inout RunReport, _ inputs: RunInputs) throws {}

  func finish(_ report: RunReport, _ inputs: RunInputs, isRerun: Bool) throws -> [String: [UInt8]] {
    [:]
  }
}

extension RunSettings {
  /// The one place where a run's recipe is chosen.
  var recipe: any Recipe {
    guard let task else { return CompetitiveRecipe() }
    return TaskRecipe(task: task, settings: self)
  }
}
