package import ComdCoordinatorCore
package import ComdMessages

/// What computes for a recipe: the coordinator with its workers, or in tests a few lines in memory.
///
/// Every result is in the run's store before it is returned. Any call may throw `RunFailure`, or
/// `Restarted` if the recipe has to run again from the top.
package protocol Cluster: Sendable {
  /// See `Event.phaseBegan`.
  func enter(_ phase: RunPhase, keepsJobs: Bool) async throws

  /// Makes a job of each request.
  ///
  /// - Returns: the number of unfinished jobs that keeps the workers busy.
  func submit(_ requests: [LabeledRequest], outlook: JobOutlook) async throws -> Int

  /// Lets endpoints answer these requests when they have nothing else to do, and store the answers
  /// in the ledger. Requests to other models are ignored.
  func prefetch(_ requests: [LabeledRequest]) async

  /// Waits until jobs have ended, and returns each of them once, in any order. They may include
  /// jobs from before a restart.
  func endedJobs() async throws -> [EndedJob]

  /// Runs a training plan to its end. See `Event.trainingRequested`.
  func train(_ plan: TrainingPlan) async throws -> TrainingExport

  /// How the jobs of the current phase have ended so far.
  func summary() async -> PhaseSummary

  /// Shows something to the user. It has no effect on the run.
  func show(_ message: RecipeMessage) async
}

/// What a recipe shows in the log, the status and TensorBoard.
package enum RecipeMessage: Sendable {
  case notice(String)
  case warning(String)
  /// A value that is plotted after the steps of this iteration's training run.
  case metric(tag: String, value: Double, iteration: Int)
}
