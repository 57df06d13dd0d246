import BlobStore
import Domain
import Executors
import Foundation
import JSON
import RecipeFiles

/// The output of `comd label`, as JSON Lines or CSV. It is replaced as a whole, and only if comd
/// has written it: `PATH.settings` has its SHA-256.
struct LabelFile: Sendable {
  private let path: String
  private static let digestsKey = "sha256"

  /// - Throws: `invalidInput` if the file has other content, or has been edited.
  init(_ path: String) throws {
    self.path = path
    if ["tsv", "parquet", "xlsx"].contains(fileType) {
      throw ComdError.invalidInput("--out is JSON Lines or CSV: end its name in .jsonl or .csv")
    }
    try requireRegularOrAbsent("--out", path)
    try makeFolder(URL(filePath: path).deletingLastPathComponent().path)
    _ = try ownDigest()
  }

  private var fileType: String { URL(filePath: path).pathExtension.lowercased() }

  /// Nil if the file is empty or absent.
  private func ownDigest() throws -> String? {
    var status = stat()
    if stat(path, &status) != 0 || status.st_size == 0 { return nil }
    try requireRegularOrAbsent("--out", path + ".settings")
    let settings = FileManager.default.contents(atPath: path + ".settings")
      .flatMap { try? JSONDecoder().decode([String: String].self, from: $0) }
    let digest = try Digest(ofFile: path).hex
    guard settings?[Self.digestsKey]?.contains(digest) == true else {
      throw ComdError.invalidInput(
        "--out: \(path) has been edited, or is not from `comd label`; move it, or name another file"
      )
    }
    return digest
  }

  /// - Parameter fill: passes each line to its argument.
  func replace(
    images: String, _ fill: ((_ members: [(String, JSONValue)]) throws -> Void) throws -> Void
  ) throws {
    let (target, isCSV) = (resolved(path), fileType == "csv")
    let partial = target + ".comd-partial"
    unlink(partial)
    defer { unlink(partial) }
    let file = try openToAppend(partial)
    var buffer = Array((isCSV ? "image,answer,confidence,source\n" : "").utf8)
    try fill { members in
      if isCSV {
        let cells = members.prefix(4).map { name, value in
          guard case .string(let text) = value else {
            let text = String(decoding: value.encoded(indented: false), as: UTF8.self)
            return name == "answer" ? csvCell(text) : text
          }
          return csvCell(text, isPath: name == "image")
        }
        buffer += cells.joined(separator: ",").utf8
      } else {
        buffer += JSONValue.members(members).encoded(indented: false)
      }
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
