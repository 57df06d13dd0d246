import ComdPlatform

// The boundary between the public API and the code that it shares with the command line.

/// Does the work of a public function, and classifies its errors.
func libraryCall<Value>(_ work: () async throws -> Value) async throws(ComdError) -> Value {
  do {
    return try await work()
  } catch {
    throw ComdError(error)
  }
}

/// Runs work that blocks, such as a download, without occupying a thread of Swift's cooperative
/// pool, which the host's other tasks need.
func onOwnThread<Value: Sendable>(_ work: @Sendable () throws -> Value) async throws -> Value {
  try await withTaskExecutorPreference(ThreadExecutor(label: "loading")) { try work() }
}
