import ComdBasics
import ComdData
import ComdMessages
import ComdPlatform
import ComdTask
import Foundation

/// The output of `comd predict`, which is appended to, so that an interrupted command can resume.
///
/// A file beside it has the settings of its answers: those of different models or prompts are never
/// mixed.
struct PredictionFile: Sendable {
  /// A change to a line.
  enum Edit {
    case remove
    case rename(image: String)
  }

  /// The one entry of the settings file that does not describe the answers.
  private static let verifiedLinesKey = "verified_lines"

  let path: String
  private var file: FileHandle
  private let settings: [String: String]
  private(set) var verifiedLines = VerifiedLines()

  /// Opens or creates the file, and locks it. The rest of an interrupted write is removed.
  ///
  /// - Parameter settings: by the names that users know them by.
  /// - Throws: `ComdError` if the file is in use, or has other answers or other content.
  init(_ path: String, settings: [String: String]) throws {
    self.path = path
    self.settings = settings
    try requireRegularOrAbsent("--out", path)
    try requireRegularOrAbsent("--out", path + ".settings")
    try requireNoLink(path + ".settings")
    file = try openToAppend(path)
    guard flock(file.fileDescriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
      throw ComdError.failed("another process is writing \(path); wait for it, or stop it")
    }
    guard try file.seekToEnd() > 0 else {
      try writeSettings()
      return
    }
    let remedy = "delete it, or choose another --out"
    guard let text = FileManager.default.contents(atPath: settingsPath),
      var before = try? JSONDecoder().decode([String: String].self, from: text)
    else {
      throw ComdError.invalidInput(
        "\(path) exists, but \(settingsPath) does not, so it may not be comd's; move it, or choose "
          + "another --out")
    }
    let verified = before.removeValue(forKey: Self.verifiedLinesKey)
    verifiedLines = verified.flatMap(VerifiedLines.init) ?? VerifiedLines()
    let changed = Set(settings.keys).union(before.keys).filter { before[$0] != settings[$0] }
      .sorted()
    guard changed.isEmpty else {
      let differences = changed.joined(separator: ", ")
      var problem = "\(path) was written with other settings (the difference: \(differences))"
      if let old = before[predictedFolderKey], let new = settings[predictedFolderKey], old != new {
        problem += ": its images are named by their paths below \(old), and these below \(new)"
      }
      throw ComdError.invalidInput("\(problem); \(remedy)")
    }
    try completeLastLine()
  }

  private var settingsPath: String { path + ".settings" }

  private func writeSettings() throws {
    var entries = settings
    if verifiedLines.count > 0 { entries[Self.verifiedLinesKey] = verifiedLines.description }
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
    try write(encoder.encode(entries), toFile: settingsPath)
  }

  mutating func setVerifiedLines(_ lines: VerifiedLines) throws {
    guard lines != verifiedLines else { return }
    verifiedLines = lines
    try writeSettings()
  }

  /// Ends a last prediction that lacks its line break, or removes a part of one.
  private func completeLastLine() throws {
    var start = 0
    try Self.forEachLine(of: path) { _, line, isWhole in
      if isWhole {
        start += line.count + 1
      } else if Self.prediction(in: line) != nil {
        try file.write(contentsOf: Data("\n".utf8))
      } else {
        try file.truncate(atOffset: UInt64(start))
      }
    }
  }

  private static func prediction(in line: ArraySlice<UInt8>) -> (image: String, JSONValue)? {
    guard let members = try? JSONParser.parse(Array(line), .strict),
      case .string(let image) = members["image"]
    else { return nil }
    return (image, members)
  }

  /// Reads the predictions in their order. Lines are numbered from 1, and empty ones are skipped.
  ///
  /// - Throws: also `ComdError.invalidInput` for a line that is not a prediction.
  func forEachPrediction(_ visit: (_ line: Int, _ image: String, JSONValue) throws -> Void) throws {
    try Self.forEachPrediction(in: path, visit)
  }

  /// The same for a file that is not open.
  static func forEachPrediction(
    in path: String, _ visit: (_ line: Int, _ image: String, JSONValue) throws -> Void
  ) throws {
    try forEachLine(of: path) { number, line, _ in
      if let (image, members) = prediction(in: line) {
        try visit(number, image, members)
      } else if !line.allSatisfy({ $0 == UInt8(ascii: "\r") }) {
        throw ComdError.invalidInput("\(path):\(number): not a prediction; remove the line")
      }
    }
  }

  /// Replaces the file atomically by a copy with these changes.
  ///
  /// - Parameter edits: by the number of their line.
  mutating func apply(_ edits: [Int: Edit]) throws {
    if edits.isEmpty { return }
    let target = resolved(path)
    let partial = target + "." + UUID().uuidString
    defer { unlink(partial) }
    var status = stat()
    fstat(file.fileDescriptor, &status)
    let copy = try openToAppend(partial, mode: status.st_mode & 0o777)
    flock(copy.fileDescriptor, LOCK_EX)
    try Self.forEachLine(of: path) { number, line, _ in
      switch edits[number] {
      case nil:
        try copy.write(contentsOf: line + "\n".utf8)
      case .remove:
        break
      case .rename(let name):
        guard case .object(var members)? = Self.prediction(in: line)?.1 else { return }
        for index in members.indices where members[index].name == "image" {
          members[index].value = .string(name)
        }
        try copy.appendLine(.object(members), to: path)
      }
    }
    try copy.synchronize()
    guard rename(partial, target) == 0 else { throw FileError(path, errno) }
    file = copy
  }

  /// The last line is not whole if no line break follows it.
  static func forEachLine(
    of path: String, _ visit: (_ number: Int, ArraySlice<UInt8>, _ isWhole: Bool) throws -> Void
  ) throws {
    let reader = try FileHandle(forReadingFrom: URL(filePath: path))
    defer { try? reader.close() }
    var rest: [UInt8] = []
    var number = 0
    while let chunk = try reader.read(upToCount: 1 << 16), !chunk.isEmpty {
      let pieces = [UInt8](chunk).split(
        separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
      for (place, piece) in pieces.enumerated() {
        rest += piece
        guard rest.count <= RecordLimit.bytes.most else {
          throw ComdError.invalidInput(
            "\(path), line \(number + 1): exceeds the limit of \(RecordLimit.bytes.most) bytes, "
              + "so this is not a file of predictions; write to another file")
        }
        guard place < pieces.count - 1 else { break }
        number += 1
        try visit(number, rest[...], true)
        rest.removeAll(keepingCapacity: true)
      }
    }
    if !rest.isEmpty { try visit(number + 1, rest[...], false) }
  }

  func append(_ prediction: JSONValue) throws { try file.appendLine(prediction, to: path) }
}

extension FileHandle {
  func appendLine(_ value: JSONValue, to path: String) throws(FileError) {
    do { try write(contentsOf: value.encoded(indented: false) + "\n".utf8) } catch {
      let cause = (error as NSError).userInfo[NSUnderlyingErrorKey] as? NSError
      throw FileError(path, Int32(clamping: cause?.code ?? Int(EIO)))
    }
  }
}

extension Digest {
  /// As files of answers have it: enough to notice that an image has changed.
  var abbreviated: String { String(hex.prefix(16)) }
  var json: JSONValue { .string(abbreviated) }
}
