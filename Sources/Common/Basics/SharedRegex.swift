/// A regular expression that is compiled once. A literal is compiled whenever it is evaluated,
/// which takes far longer than matching a short text.
///
/// `Regex` is not `Sendable`, because it may contain closures. A literal contains none, and stores
/// its compiled program atomically.
public struct SharedRegex<Output>: RegexComponent, @unchecked Sendable {
  public let regex: Regex<Output>

  public init(_ literal: Regex<Output>) { regex = literal }
}
