/// Why generation stopped. The raw value is the code in a run's store.
public enum StopReason: Int, Hashable, Sendable, CaseIterable {
  case stopToken
  /// It reached the requested maximum length.
  case maxTokens
  /// The next token would exceed the model's context length.
  case contextFull

  /// Whether generation ended before a stop token.
  public var isTruncated: Bool { self != .stopToken }
}
