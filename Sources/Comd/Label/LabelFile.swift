import ComdBlobStore
import ComdDomain
import ComdExecutors
import Foundation
import ComdJSON
import ComdRecipes

/// The output of `comd label`, as JSON Lines or CSV. It is replaced as a whole, and only if comd
/// has written it: `PATH.settings` has its SHA-256.
struct LabelFile: Sendable {
  enum Source: String { case student, teacher, human }

  /// A reason to doubt an answer.
  enum Mark: String {
    /// The answer ends at the token limit.
    case truncated
    /// The teacher was asked, and gave no valid answer.
    case unanswered
    /// A reviewer has found the answer wrong, without giving the right one.
    case rejected
  }

  struct Line {
    var image: String
    var answer: JSONValue
    var confidence: Double
    var source: Source
    var digest: String
    var marks: [Mark] = []

    fileprivate static let csvHeader = "image,answer,confidence,source,note"

    fileprivate var json: [UInt8] {
      let members: [(String, JSONValue)] = [
        ("image", .string(image)), ("answer", answer), ("confidence", .probability(confidence)),
        ("source", .string(source.rawValue)), ("digest", .string(digest)),
      ]
      let flags = marks.map { ($0.rawValue, JSONValue.bool(true)) }
      return JSONValue.members(members + flags).encoded(indented: false)
    }

    fileprivate var csv: [UInt8] {
      func text(_ value: JSONValue) -> String {
        if case .string(let text) = value { return text }
        return String(decoding: value.encoded(indented: false), as: UTF8.self)
      }
      let cells = [
        csvCell(image, isPath: true),
        answer == .null ? "" : csvCell(text(answer)),
        text(.probability(confidence)),
        csvCell(source.rawValue),
        marks.map(\.rawValue).joined(separator: " "),
      ]
      return Array(cells.joined(separator: ",").utf8)
    }
  }

  private let path: String
  private static let digestsKey = "sha256"

  /// - Throws: `invalidInput` if the file has other content, or has been edited.
  init(_ path: String) throws {
    self.path = path
    if ["tsv", "parquet", "xlsx"].contains(fileType) {
      throw ComdError.invalidInput("--out is JSON Lines or CSV: end its name in .jsonl or .csv")
    }
    try requireRegularOrAbsent("--out", path)
    try requireRegularOrAbsent("--out", path + ".settings")
    try requireNoLink(path + ".settings")
    try makeFolder(URL(filePath: path).deletingLastPathComponent().path)
    _ = try ownDigest()
  }

  private var fileType: String { URL(filePath: path).pathExtension.lowercased() }

  /// Nil if the file is empty or absent.
  private func ownDigest() throws -> String? {
    var status = stat()
    if stat(path, &status) != 0 || status.st_size == 0 { return nil }
    let settings = FileManager.default.contents(atPath: path + ".settings")
      .flatMap { try? JSONDecoder().decode([String: String].self, from: $0) }
    let digest = try Digest(ofFile: path).hex
    let written = settings?[Self.digestsKey]?.split(separator: " ") ?? []
    guard written.contains(where: { $0 == digest }) else {
      throw ComdError.invalidInput(
        "--out: \(path) has been edited, or is not from `comd label`; move it, or name another file"
      )
    }
    return digest
  }

  /// - Parameter fill: passes each line to its argument.
  func replace(images: String, _ fill: ((Line) throws -> Void) throws -> Void) throws {
    let target = resolved(path)
    let isCSV = fileType == "csv"
    let partial = target + ".comd-partial"
    unlink(partial)
    defer { unlink(partial) }
    let file = try openToAppend(partial)
    var buffer = Array((isCSV ? Line.csvHeader + "\n" : "").utf8)
    try fill { line in
      buffer += isCSV ? line.csv : line.json
      buffer.append(UInt8(ascii: "\n"))
      if buffer.count < 1 << 16 { return }
      try file.write(contentsOf: buffer)
      buffer = []
    }
    try file.write(contentsOf: buffer)
    try file.synchronize()
    // Both digests, because the process may be killed between these two steps.
    let digests = try [ownDigest(), Digest(ofFile: partial).hex].compactMap(\.self)
    let settings = [
      Self.digestsKey: digests.joined(separator: " "), predictedFolderKey: resolved(images),
    ]
    try write(JSONEncoder().encode(settings), toFile: path + ".settings")
    guard rename(partial, target) == 0 else { throw FileError(path, errno) }
  }
}
