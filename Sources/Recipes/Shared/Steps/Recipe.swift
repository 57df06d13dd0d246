package import ComdCoordinatorRuntime
import ComdSettings
package import ComdSharedRules
package import ComdStore

/// A method of distillation. Only `run` has to be implemented: docs/extending.md has an example.
package protocol Recipe: Sendable {
  /// The method itself. It is called from the top whenever the run starts or resumes, and
  /// `RunContext` skips what has been done.
  ///
  /// - Returns: why the run has finished.
  func run(_ run: RunContext, _ inputs: RunInputs) async throws -> Completion

  /// The command that starts the recipe. No other command may resume its run.
  var command: String { get }

  /// Whether a run that has finished continues if it is started with a higher limit or more data.
  var isIncremental: Bool { get }

  /// Copies what the recipe needs of the run that `--results-from` names, besides its ledger.
  func importDecisions(from earlier: RunStore, into store: RunStore) throws

  /// Reads the training data and plans the run for a preview, without sending a request.
  ///
  /// - Returns: nil if the recipe has no plan to show. Its models and benchmarks are still checked.
  func plan(_ inputs: PlanInputs) throws -> RecipePlan?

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
  package var command: String { "comd run" }

  package var isIncremental: Bool { false }

  package func importDecisions(from earlier: RunStore, into store: RunStore) throws {}

  package func plan(_ inputs: PlanInputs) throws -> RecipePlan? { nil }

  package var pinnedFiles: [InputFiles] { [] }

  package func complete(_ report: inout RunReport, _ inputs: RunInputs) throws {}

  package func finish(_ report: RunReport, _ inputs: RunInputs, isRerun: Bool) throws
    -> [String: [UInt8]]
  {
    [:]
  }
}
