public import Foundation

/// A unique temporary folder that is removed when its last reference is released.
public final class TemporaryFolder: Sendable {
  public let path: String
  public var url: URL { URL(filePath: path, directoryHint: .isDirectory) }

  /// - Throws: if the folder cannot be created.
  public init() throws {
    path = NSTemporaryDirectory() + "comd-test-" + UUID().uuidString
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
  }

  deinit { try? FileManager.default.removeItem(atPath: path) }

  /// The path of an entry in the folder, which need not exist.
  public func path(_ name: String) -> String { path + "/" + name }

  /// Writes a file, creating its parent folders, and returns its path.
  @discardableResult
  public func write(_ name: String, _ bytes: some Sequence<UInt8>) throws -> String {
    let file = url.appending(path: name)
    try FileManager.default.createDirectory(
      at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
    try Data(bytes).write(to: file)
    return path(name)
  }

  @discardableResult
  public func write(_ name: String, _ text: String) throws -> String {
    try write(name, text.utf8)
  }
}

/// Runs `body` with a temporary folder that is removed afterwards.
public func withTemporaryFolder<Result>(_ body: (String) throws -> Result) throws -> Result {
  let folder = try TemporaryFolder()
  return try withExtendedLifetime(folder) { try body(folder.path) }
}
