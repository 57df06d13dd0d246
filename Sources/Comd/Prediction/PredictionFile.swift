import Domain
import Executors
import Foundation
import JSON

/// The output of `comd predict`, which is appended to, so that an interrupted command can resume.
///
/// A file beside it has the settings of its answers: those of different models or prompts are never
/// mixed.
struct PredictionFile: Sendable {
  private let path: String
  private var file: FileHandle

  /// - Parameters:
  ///   - settings: by the names that users know them by.
  ///   - answered: called with the image and the members of each line, which is removed unless it
  ///     returns true.
  /// - Throws: `ComdError` if the file is in use, or has other answers or other content.
  init(_ path: String, settings: [String: String], answered: (String, JSONValue) throws -> Bool)
    throws
  {
    self.path = path
    try requireRegularOrAbsent("--out", path)
    file = try openToAppend(path)
    guard flock(file.fileDescriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
      throw ComdError.failed("another process is writing \(path); wait for it, or stop it")
    }
    let size = try file.seekToEnd()
    let settingsPath = path + ".settings"
    guard size > 0 else {
      let encoder = JSONEncoder()
      encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
      try write(encoder.encode(settings), toFile: settingsPath)
      return
    }
    let remedy = "delete it, or choose another --out"
    guard let text = FileManager.default.contents(atPath: settingsPath),
      let before = try? JSONDecoder().decode([String: String].self, from: text)
    else { throw ComdError.invalidInput("\(path) exists, but \(settingsPath) does not; \(remedy)") }
    let changed = Set(settings.keys).union(before.keys).filter { before[$0] != settings[$0] }
      .sorted()
    guard changed.isEmpty else {
      throw ComdError.invalidInput(
        "\(path) was written with other settings (\(changed.joined(separator: ", "))); \(remedy)")
    }
    var (stale, end) = (Set<Int>(), 0)
    try Self.forEachLine(of: path) { number, line, isWhole in
      let value = try? JSONParser.parse(Array(line), .strict)
      if let value, case .string(let name) = value["image"] {
        if try !answered(name, value) { stale.insert(number) }
        if !isWhole { try file.write(contentsOf: Data("\n".utf8)) }
      } else if !isWhole {
        // A write was interrupted.
        try file.truncate(atOffset: UInt64(end))
      } else if !line.allSatisfy({ $0 == UInt8(ascii: "\r") }) {
        throw ComdError.invalidInput("\(path):\(number): not a prediction; remove the line")
      }
      end += line.count + 1
    }
    if stale.isEmpty { return }
    let (target, partial) = (resolved(path), resolved(path) + "." + UUID().uuidString)
    var status = stat()
    fstat(file.fileDescriptor, &status)
    let copy = try openToAppend(partial, mode: status.st_mode & 0o777)
    flock(copy.fileDescriptor, LOCK_EX)
    try Self.forEachLine(of: path) { number, line, _ in
      if !stale.contains(number) { try copy.write(contentsOf: line + "\n".utf8) }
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
    var (rest, number) = (ArraySlice<UInt8>(), 0)
    while let chunk = try reader.read(upToCount: 1 << 16), !chunk.isEmpty {
      let lines = (Array(rest) + chunk).split(
        separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
      rest = lines.last ?? []
      for line in lines.dropLast() {
        number += 1
        try visit(number, line, true)
      }
    }
    if !rest.isEmpty { try visit(number + 1, rest, false) }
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
