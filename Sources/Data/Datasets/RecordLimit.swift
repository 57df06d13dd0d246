import ComdBasics
import ComdMessages

/// A limit on a record of a user's file. docs/limits.md lists them.
public struct RecordLimit: Hashable, Sendable {
  public let most: Int
  /// What is counted, in the plural.
  let unit: String
  let remedy: String

  public static let bytes = Self(
    most: 64 << 20, unit: "bytes in a record",
    remedy: "store images as files, or look for a missing bracket or quotation mark")
  /// About 250,000 tokens.
  public static let textBytes = Self(most: 1 << 20, unit: "bytes of text", remedy: "shorten it")
  public static let messages = Self(most: 2_000, unit: "messages", remedy: "split the conversation")
  public static let parts = Self(most: 4_096, unit: "parts of messages", remedy: "join its texts")
  public static let images = Self(most: 1_000, unit: "images", remedy: "split the record")
  public static let pathBytes = Self(
    most: 4_096, unit: "bytes in the path of an image",
    remedy: "name a file, or give the image as a data URL, such as data:image/png;base64,…")
  public static let rowBytes = Self(
    most: 1 << 20, unit: "bytes in a row",
    remedy: "store images as files, or look for a quotation mark that is never closed")
  public static let columns = Self(most: 16_384, unit: "columns", remedy: "is it the right file?")
  public static let marks = Self(
    most: String.marksMax, unit: "combining marks or flag letters in a row", remedy: "remove them")

  /// - Throws: `overLimit` if the count is beyond this limit.
  func check(_ count: Int) throws(DataProblem.Kind) {
    if count > most { throw .overLimit(self) }
  }
}

/// Adds up the texts of one record, so that too much is refused before it is copied or searched.
struct TextBudget {
  private var bytes = 0

  /// - Returns: the same text.
  @discardableResult
  mutating func spend(_ text: String) throws(DataProblem.Kind) -> String {
    bytes += text.utf8.count
    try RecordLimit.textBytes.check(bytes)
    return text
  }
}

extension JSONValue {
  /// Whether a string or a field's name in this value is beyond `RecordLimit.marks`.
  var hasTooManyMarks: Bool {
    switch self {
    case .string(let text): text.hasTooManyMarks
    case .array(let values): values.contains(where: \.hasTooManyMarks)
    case .object(let members):
      members.contains { $0.name.hasTooManyMarks || $0.value.hasTooManyMarks }
    case .null, .bool, .integer, .number, .literal: false
    }
  }
}

extension DataProblem.Kind {
  /// - Parameter isTruncated: the parser has failed at the end of the record.
  init(_ failure: JSONParser.Failure, isTruncated: Bool = false) {
    self =
      failure.isOverLimit
      ? .tooComplex(failure.expected)
      : .notJSON(
        "\(failure.expected) expected" + (isTruncated ? ", but the record is truncated" : ""))
  }
}
