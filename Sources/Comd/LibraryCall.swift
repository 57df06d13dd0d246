import ComdExecutors

// The boundary between the public API and the code that it shares with the command line.

/// Does the work of a public function, and words its errors for the library.
func libraryCall<Value>(_ work: () async throws -> Value) async throws(ComdError) -> Value {
  do {
    return try await work()
  } catch {
    throw ComdError(forLibrary: error)
  }
}

/// Runs work that blocks, such as a download, without occupying a thread of Swift's cooperative
/// pool, which the host's other tasks need.
func onOwnThread<Value: Sendable>(_ work: @Sendable () throws -> Value) async throws -> Value {
  try await withTaskExecutorPreference(ThreadExecutor(label: "loading")) { try work() }
}

extension Reporter {
  /// Passes events to a caller of the public API, worded for the library.
  static func forLibrary(_ onEvent: @escaping EventHandler) -> Reporter {
    Reporter { event in
      switch event {
      case .info(let message): onEvent(.info(LibraryWording.translate(message)))
      case .warning(let message): onEvent(.warning(LibraryWording.translate(message)))
      case .progress: onEvent(event)
      }
    }
  }
}
