import Datasets
import Executors
import Foundation
import JSON

/// The output of `comd predict`, which is appended to, so that an interrupted command can resume.
///
/// A file beside it has the settings of its answers: those of different models or prompts are never
/// mixed.
struct PredictionFile {
  /// The images that it had when it was opened.
  private(set) var answered: Set<FileName> = []
  private let file: FileHandle

  /// - Parameter settings: by the names that users know them by.
  /// - Throws: `CommandError` if the file is in use, or has other answers or other content.
  init(_ path: String, settings: [String: String]) throws {
    var status = stat()
    guard stat(path, &status) != 0 || status.st_mode & S_IFMT == S_IFREG else {
      throw CommandError.usage("--out: \(path) is not a regular file; name one")
    }
    file = try openToAppend(path)
    guard flock(file.fileDescriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
      throw CommandError.failed("another process is writing \(path); wait for it, or stop it")
    }
    let saved = try Data(contentsOf: URL(filePath: path), options: .mappedIfSafe)
    let settingsPath = path + ".settings"
    guard !saved.isEmpty else {
      let encoder = JSONEncoder()
      encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
      try write(encoder.encode(settings), toFile: settingsPath)
      return
    }
    let remedy = "delete it, or choose another --out"
    guard let text = FileManager.default.contents(atPath: settingsPath),
      let before = try? JSONDecoder().decode([String: String].self, from: text)
    else { throw CommandError.usage("\(path) exists, but \(settingsPath) does not; \(remedy)") }
    let changed = settings.keys.filter { before[$0] != settings[$0] }.sorted()
    guard changed.isEmpty else {
      throw CommandError.usage(
        "\(path) was written with other settings (\(changed.joined(separator: ", "))); \(remedy)")
    }
    // The piece after the last line break is empty, unless a write was interrupted.
    let lines = saved.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    for (index, line) in lines.enumerated() where !line.isEmpty {
      let isLast = index == lines.count - 1
      if case .string(let name) = try? JSONParser.parse(Array(line), .strict)["image"] {
        answered.insert(FileName(name))
        if isLast { try file.write(contentsOf: Data("\n".utf8)) }
      } else if isLast {
        try file.truncate(atOffset: UInt64(saved.count - line.count))
      } else {
        throw CommandError.usage("\(path):\(index + 1): not a prediction; remove the line")
      }
    }
  }

  func append(_ prediction: Prediction) throws {
    try file.write(contentsOf: prediction.json.encoded(indented: false) + "\n".utf8)
  }
}
