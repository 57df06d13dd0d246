/// A model on the Hugging Face Hub: `OWNER/NAME`, or `OWNER/NAME@REVISION`.
public struct HubName: Hashable, Sendable, CustomStringConvertible {
  public let owner: String
  public let name: String
  /// A branch, a tag or a commit.
  public var revision: String

  /// Returns nil if the string is a path: it does not match the pattern, or starts with a folder.
  ///
  /// - Parameter exists: whether a relative path exists.
  public init?(_ text: String, exists: (String) -> Bool) {
    let halves = text.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
    let parts = halves.map { $0.split(separator: "/", omittingEmptySubsequences: false) }
    guard parts[0].count == 2, parts.joined().allSatisfy(Self.isPlain) else { return nil }
    owner = String(parts[0][0])
    name = String(parts[0][1])
    revision = halves.count > 1 ? String(halves[1]) : "main"
    // The examples' folders count as paths even if they do not exist.
    if ["models", "runs"].contains(owner) || name.hasSuffix(".gguf") || exists(owner) {
      return nil
    }
  }

  /// Whether the string is safe as a URL component and as a file name.
  public static func isPlain(_ text: some StringProtocol) -> Bool {
    (1...128).contains(text.count) && text.first != "."
      && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
  }

  public var repository: String { "\(owner)/\(name)" }
  public var description: String { revision == "main" ? repository : "\(repository)@\(revision)" }
}
