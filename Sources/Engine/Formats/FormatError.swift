/// An invalid or unsupported file: which file, which part, what is wrong, and what to do.
public struct FormatError: Error, Hashable, Sendable, CustomStringConvertible {
  public enum Problem: Hashable, Sendable {
    /// The operating system could not read or write the bytes; contains its message.
    case unreadable(String)
    /// The file ends before the data that its header announces.
    case truncated(needsBytes: UInt64, hasBytes: UInt64)
    /// The part does not exist.
    case missing
    /// The part exists, but violates its format.
    case malformed(found: String)
    /// The part is valid, but this program does not support it.
    case unsupported(found: String)
    /// The part is larger than this program accepts.
    case overLimit(found: UInt64, limit: UInt64)
    /// The tensor's shape does not match the model's config.
    case wrongShape(found: [Int])
  }

  /// Path of the file, or the name given for bytes in memory.
  public var file: String
  /// The tensor, key or part concerned, like `tensor model.norm.weight` or `key hidden_size`.
  public var subject: String
  public var problem: Problem
  public var expected: String
  public var remedy: String

  public init(
    file: String, subject: String, problem: Problem, expected: String, remedy: String
  ) {
    self.file = file
    self.subject = subject
    self.problem = problem
    self.expected = expected
    self.remedy = remedy
  }

  public var description: String {
    "\(file): \(subject) \(problem); expected \(expected); \(remedy)"
  }
}

extension FormatError.Problem: CustomStringConvertible {
  public var description: String {
    switch self {
    case .unreadable(let reason): "cannot be read or written: \(reason)"
    case .truncated(let needs, let has): "is truncated: needs \(needs) bytes, has \(has)"
    case .missing: "is missing"
    case .malformed(let found): "is malformed: found \(found)"
    case .unsupported(let found): "is not supported: found \(found)"
    case .overLimit(let found, let limit): "is over the limit: found \(found), limit \(limit)"
    case .wrongShape(let found): "has the wrong shape: found \(found)"
    }
  }
}
