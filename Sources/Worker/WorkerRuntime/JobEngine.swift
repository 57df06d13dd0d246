import Domain

/// Runs jobs for one model at a time.
protocol JobEngine: Actor {
  /// Loads a model. Jobs for any other model are dropped.
  /// - Returns: why the model cannot be used; nil if it can.
  func use(_ served: ServedModel) async -> JobFailure?
  /// Starts assignments for the loaded model.
  /// - Returns: failure reports for those that cannot be run.
  func take(_ taken: [Assignment]) async -> [JobReport]
  /// Does one short unit of work.
  /// - Returns: the reports of assignments that ended, and whether others are still running.
  func step() async -> (reports: [JobReport], continues: Bool)
  /// Cancels jobs that are no longer wanted. Unknown jobs are ignored.
  func drop(_ jobs: [JobID]) async
}
