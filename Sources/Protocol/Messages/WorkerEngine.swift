/// What a worker runs vision-language models with. All workers of a run need the same engine.
public enum WorkerEngine: Hashable, Sendable, CaseIterable {
  case native
  /// The server that `engine.serve` starts.
  case server
  case torch

  /// The engine of a worker with this `WorkerHello.kernelSet`.
  public init(kernelSet: String) {
    self = [.server, .torch].first { kernelSet.hasPrefix($0.kernelSetPrefix) } ?? .native
  }

  public var kernelSetPrefix: String {
    switch self {
    case .native: ""
    case .server: "server+"
    case .torch: "torch+"
    }
  }

  /// Whether a request has the same answer every time, so that a second worker can verify it.
  public var hasDeterministicAnswers: Bool { self == .native }
  /// A worker with an external server still trains with the native engine.
  public var hasDeterministicGradients: Bool { self != .torch }
}

/// Why a worker with the kernel set `worker` cannot join a run with the kernel set `run`.
public func kernelSetMismatch(run: String, worker: String) -> String {
  switch (WorkerEngine(kernelSet: run), WorkerEngine(kernelSet: worker)) {
  case (.torch, .torch):
    "the run uses \(run), but the worker has \(worker): install the same versions"
  case (.torch, _): "the run uses the PyTorch engine: start the worker with --device"
  case (_, .torch): "the run's settings have no `device`: start the worker without --device"
  case (.native, .server):
    "the run's settings have no `engine.serve`: start the worker without --engine"
  case (.server, .native):
    "the run's settings have `engine.serve`: start the worker with --engine and a file with its "
      + "machine's commands"
  case (.native, .native), (.server, .server):
    "the run is pinned to the kernel set \(run), but the worker has \(worker): results would not "
      + "be bit-identical"
  }
}
