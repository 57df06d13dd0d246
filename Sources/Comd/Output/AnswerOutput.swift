import ComdBlobStore
import ComdMessages
import ComdPlatform
import ComdTask
import Foundation

/// The file or the class folders that `--out` names.
///
/// The output is replaced as a whole, and only if it is still as the same command has written it:
/// `PATH.settings` has its fingerprint.
struct AnswerOutput: Sendable {
  /// A function that passes each line of the output to its argument.
  typealias Lines = ((AnswerLine) throws -> Void) throws -> Void

  enum Command: String { case predict, label }

  let path: String
  private let command: Command
  private let format: OutputFormat
  private let images: ImageInputs
  /// Nil if the output is a file.
  private let classFolders: ClassFolders?
  private static let fingerprintsKey = "sha256"
  private static let commandKey = "command"
  private static let formatKey = "format"
  /// The new output has this suffix until it is complete.
  static let partialSuffix = ".comd-partial"

  /// Checks everything that can be checked before the answers are computed.
  ///
  /// - Parameter choices: those of the task, if it has any.
  /// - Throws: `invalidInput` if the output has other content or has been edited, or if the task or
  ///   the place does not allow class folders.
  init(
    _ path: String, _ format: OutputFormat, of command: Command, images: ImageInputs,
    choices: [String]?
  ) throws {
    self.format = format
    self.command = command
    self.images = images
    if format.makesClassFolders {
      // Its settings are beside it, so its name must not end in a slash or a dot.
      self.path = absolutePath(path)
      classFolders = try ClassFolders(
        at: self.path, copies: format == .copies, images: images, choices: choices)
    } else {
      self.path = path
      classFolders = nil
      try requireRegularOrAbsent("--out", path)
    }
    try requireRegularOrAbsent("--out", settingsPath)
    try requireNoLink(settingsPath)
    try makeFolder(URL(filePath: self.path).deletingLastPathComponent().path)
    guard try ownFingerprint() != nil, format == .links else { return }
    if try storedSettings()[Self.formatKey] == OutputFormat.copies.rawValue {
      throw ComdError.invalidInput(
        "--out: \(path) has copies, which links would replace; pass --format copies, or choose "
          + "another --out")
    }
  }

  private var settingsPath: String { path + ".settings" }

  /// Writes the output beside its place, and then moves it there.
  func replace(_ reporter: Reporter, with lines: Lines) throws {
    let target = resolved(path)
    let partial = target + Self.partialSuffix
    func removePartial() {
      if classFolders == nil {
        unlink(partial)
      } else {
        try? FileManager.default.removeItem(atPath: partial)
      }
    }
    removePartial()
    defer { removePartial() }
    if let classFolders {
      try classFolders.write(lines, to: partial, reporter)
    } else {
      try writeFile(lines, to: partial)
      if format == .csv { try addByteOrderMark(to: partial) }
    }
    // The user may have made the output private.
    var earlier = stat()
    if stat(target, &earlier) == 0 { chmod(partial, earlier.st_mode & 0o7777) }
    // Both fingerprints are recorded, because the process may be killed before the move.
    let fingerprints = try [ownFingerprint(), fingerprint(of: partial)].compactMap(\.self)
    let settings = [
      Self.fingerprintsKey: fingerprints.joined(separator: " "),
      Self.commandKey: command.rawValue, Self.formatKey: format.rawValue,
      predictedFolderKey: resolved(images.root),
    ]
    try write(JSONEncoder().encode(settings), toFile: settingsPath)
    if let classFolders { return try classFolders.replace(by: partial) }
    guard rename(partial, target) == 0 else { throw FileError(path, errno) }
  }

  private func writeFile(_ lines: Lines, to partial: String) throws {
    let file = try openToAppend(partial)
    var buffer = Array((format == .csv ? AnswerLine.csvHeader + "\n" : "").utf8)
    try lines { line in
      buffer += format == .csv ? line.csv : line.json
      buffer.append(UInt8(ascii: "\n"))
      if buffer.count < 1 << 16 { return }
      try file.write(contentsOf: buffer)
      buffer = []
    }
    try file.write(contentsOf: buffer)
    try file.synchronize()
  }

  /// Only the whole text shows whether a CSV file needs the mark, and it may not fit in memory.
  private func addByteOrderMark(to partial: String) throws {
    let text = try Data(contentsOf: URL(filePath: partial), options: .alwaysMapped)
    let mark = byteOrderMark(forCSV: text)
    if mark.isEmpty { return }
    // The mapping outlasts the file's name.
    guard unlink(partial) == 0 else { throw FileError(partial, errno) }
    let file = try openToAppend(partial)
    try file.write(contentsOf: mark)
    try file.write(contentsOf: text)
    try file.synchronize()
  }

  /// Nil if the file or the folder is empty or absent.
  private func fingerprint(of path: String) throws -> String? {
    if classFolders != nil { return try ClassFolders.fingerprint(of: resolved(path)) }
    var status = stat()
    if stat(path, &status) != 0 || status.st_size == 0 { return nil }
    return try Digest(ofFile: path).hex
  }

  /// - Throws: `invalidInput` if a file of the user's has the name of the settings.
  private func storedSettings() throws -> [String: String] {
    guard let text = FileManager.default.contents(atPath: settingsPath), !text.isEmpty else {
      return [:]
    }
    guard let settings = try? JSONDecoder().decode([String: String].self, from: text),
      settings[Self.fingerprintsKey] != nil || settings[predictedFolderKey] != nil
    else {
      throw ComdError.invalidInput(
        "--out: \(settingsPath) is not comd's, and would be overwritten; move it, or choose "
          + "another --out")
    }
    return settings
  }

  /// The fingerprint of the output as it is now, which has to be one that comd has recorded.
  private func ownFingerprint() throws -> String? {
    let settings = try storedSettings()
    guard let found = try fingerprint(of: path) else { return nil }
    let recorded = settings[Self.fingerprintsKey]?.split(separator: " ") ?? []
    let writer = settings[Self.commandKey]
    guard recorded.contains(where: { $0 == found }), writer == command.rawValue else {
      throw ComdError.invalidInput(
        "--out: \(path) has been edited, or is not from this command; move it, or choose another "
          + "--out")
    }
    return found
  }
}
