import Executors
import Foundation
import JSON

/// The output of `comd predict`, which is appended to, so that an interrupted command can resume.
///
/// A file beside it has the settings of its answers: those of different models or prompts are never
/// mixed.
struct PredictionFile {
  private let file: FileHandle

  /// - Parameters:
  ///   - settings: by the names that users know them by.
  ///   - answered: called with each image that the file has.
  /// - Throws: `ComdError` if the file is in use, or has other answers or other content.
  init(_ path: String, settings: [String: String], answered: (String) throws -> Void) throws {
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
    let reader = try FileHandle(forReadingFrom: URL(filePath: path))
    defer { try? reader.close() }
    func image(in line: ArraySlice<UInt8>) -> String? {
      if case .string(let name) = try? JSONParser.parse(Array(line), .strict)["image"] {
        name
      } else {
        nil
      }
    }
    var (rest, number) = (ArraySlice<UInt8>(), 0)
    while let chunk = try reader.read(upToCount: 1 << 16), !chunk.isEmpty {
      let lines = (Array(rest) + chunk).split(
        separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
      rest = lines.last ?? []
      for line in lines.dropLast() {
        number += 1
        if line.isEmpty { continue }
        guard let name = image(in: line) else {
          throw ComdError.invalidInput("\(path):\(number): not a prediction; remove the line")
        }
        try answered(name)
      }
    }
    // Nothing follows the last line break, unless a write was interrupted.
    if let name = image(in: rest) {
      try answered(name)
      try file.write(contentsOf: Data("\n".utf8))
    } else {
      try file.truncate(atOffset: size - UInt64(rest.count))
    }
  }

  func append(_ prediction: JSONValue) throws {
    try file.write(contentsOf: prediction.encoded(indented: false) + "\n".utf8)
  }
}
