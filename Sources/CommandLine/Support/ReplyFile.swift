import Executors
import Foundation
import BlobStore

/// A model's replies in a JSON Lines file. Each is appended on arrival, so an interrupted command
/// can resume.
struct ReplyFile<Key: Hashable, Reply: Codable> {
  let path: String
  private(set) var replies: [Key: Reply] = [:]
  private let key: (Reply) -> Key
  private let file: FileHandle
  private var isLineOpen: Bool

  /// - Throws: `BlobError.taken` if the file has unrelated content.
  init(_ path: String, key: @escaping (Reply) -> Key) throws {
    (self.path, self.key) = (path, key)
    let newline = UInt8(ascii: "\n")
    let saved = FileManager.default.contents(atPath: path) ?? Data()
    for line in saved.split(separator: newline) {
      // The last line may be truncated.
      if let reply = try? JSONDecoder().decode(Reply.self, from: line) {
        replies[key(reply)] = reply
      }
    }
    if replies.isEmpty, saved.contains(newline) { throw BlobError.taken(path: path) }
    file = try openToAppend(path)
    isLineOpen = !saved.isEmpty && saved.last != newline
  }

  mutating func append(_ reply: Reply) throws {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    let newline = Data("\n".utf8)
    try file.write(contentsOf: (isLineOpen ? newline : Data()) + encoder.encode(reply) + newline)
    (replies[key(reply)], isLineOpen) = (reply, false)
  }
}
