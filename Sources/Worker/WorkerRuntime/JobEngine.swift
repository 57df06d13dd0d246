import Domain

/// Does the jobs of one model at a time.
protocol JobEngine: Actor {
  /// Makes a model ready. Jobs of another one are dropped.
  /// - Returns: why the model cannot be used; nil if it can.
  func use(_ served: ServedModel) async -> JobFailure?
  /// Begins assignments of the model in use.
  /// - Returns: reports of those that cannot be done.
  func take(_ taken: [Assignment]) async -> [JobReport]
  /// Works for a moment.
  /// - Returns: the reports of assignments that ended, and whether others are still running.
  func step() async -> (reports: [JobReport], continues: Bool)
  /// Cancels jobs that are no longer wanted. Unknown jobs are ignored.
  func drop(_ jobs: [JobID]) async
}
