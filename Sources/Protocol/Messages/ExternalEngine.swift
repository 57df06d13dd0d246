/// External commands that a worker runs for inference and training instead of the native engine.
public struct EngineSettings: Hashable, Sendable {
  /// Starts an OpenAI-compatible server for the model `{model}` on the port `{port}`.
  public var serve: String?
  /// Fine-tunes the model `{model}` on the samples `{data}` and writes the result to `{out}`.
  public var train: String?

  package static let serveNames = ["model", "port"]
  package static let trainNames = [
    "model", "data", "out", "checkpoints", "epochs", "batch", "learning_rate", "seed",
  ]

  public init(serve: String? = nil, train: String? = nil) {
    self.serve = serve
    self.train = train
  }
}
