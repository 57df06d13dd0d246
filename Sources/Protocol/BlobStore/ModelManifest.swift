public import ComdMessages
import Foundation

/// Why a model manifest is invalid.
public enum ManifestError: Error, Hashable, Sendable {
  case notAManifest(reason: String)
  case line(number: Int, reason: String)
  case path(String, reason: String)
  case unreadable(path: String, reason: String)
}

extension ManifestError: CustomStringConvertible {
  public var description: String {
    switch self {
    case .notAManifest(let reason): "invalid manifest: \(reason)"
    case .line(let number, let reason): "manifest, line \(number): \(reason)"
    case .path(let path, let reason): "manifest: \(path): \(reason)"
    case .unreadable(let path, let reason): "\(path): \(reason)"
    }
  }
}

/// The files of a model. The manifest's canonical text is a blob, whose SHA-256 is the model's
/// digest.
///
/// The text is `comd-manifest-1`, then a line `<sha256> <size> <path>` per file, sorted by path.
public struct ModelManifest: Hashable, Sendable {
  public struct File: Hashable, Sendable {
    /// A relative path with `/` as the separator.
    public var path: String
    public var size: Int64
    public var sha256: Digest
    public init(path: String, size: Int64, sha256: Digest) {
      self.path = path
      self.size = size
      self.sha256 = sha256
    }
  }

  /// The model's files, sorted by path.
  public let files: [File]

  /// The file by which an adapter refers to its base model, whose manifest it is. Workers then
  /// upload and hash only the adapter. Its files replace those of the same name in the base model.
  public static let baseFileName = "comd_base_manifest"

  private static let header = "comd-manifest-1"
  private static let filesMax = 10_000
  private static let pathBytesMax = 1024

  public init(files: [File]) throws(ManifestError) {
    let sorted = files.sorted { $0.path.utf8.lexicographicallyPrecedes($1.path.utf8) }
    guard !sorted.isEmpty, sorted.count <= ModelManifest.filesMax else {
      throw .notAManifest(
        reason: "\(sorted.count) files, 1 to \(ModelManifest.filesMax) are allowed")
    }
    for (index, file) in sorted.enumerated() {
      try ModelManifest.check(file)
      if index > 0, sorted[index - 1].path == file.path {
        throw .path(file.path, reason: "is listed twice")
      }
    }
    self.files = sorted
  }

  /// Checks that the file's path stays inside the model's folder.
  private static func check(_ file: File) throws(ManifestError) {
    let parts = file.path.split(separator: "/", omittingEmptySubsequences: false)
    if parts.contains(where: { $0.isEmpty || $0 == "." || $0 == ".." }) {
      throw .path(file.path, reason: "is not a plain path inside the model folder")
    }
    if file.path.unicodeScalars.contains(where: { $0.value < 32 || $0.value == 127 }) {
      throw .path(file.path, reason: "has control characters")
    }
    if file.path.utf8.count > pathBytesMax {
      throw .path(file.path, reason: "is longer than \(pathBytesMax) bytes")
    }
    if !ClosedRange.bytes.contains(Int(file.size)) {
      throw .path(file.path, reason: "has \(file.size) bytes")
    }
  }

  /// Parses the canonical text; non-canonical text is rejected.
  public init(parsing bytes: [UInt8]) throws(ManifestError) {
    guard let text = String(validating: bytes, as: UTF8.self) else {
      throw .notAManifest(reason: "not UTF-8")
    }
    var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    guard lines.first == ModelManifest.header[...], lines.last?.isEmpty == true, lines.count > 1
    else { throw .notAManifest(reason: "not in the format \(ModelManifest.header)") }
    lines.removeLast()
    guard lines.count - 1 <= ModelManifest.filesMax else {
      throw .notAManifest(reason: "more than \(ModelManifest.filesMax) files")
    }
    var files: [File] = []
    for (index, line) in lines.enumerated().dropFirst() {
      let fields = line.split(separator: " ", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3, let digest = Digest(hex: fields[0]), let size = Int64(fields[1])
      else { throw .line(number: index + 1, reason: "`<sha256> <size> <path>` expected") }
      files.append(File(path: String(fields[2]), size: size, sha256: digest))
    }
    try self.init(files: files)
    guard canonicalBytes == bytes else {
      throw .notAManifest(reason: "its lines are not in canonical form and order")
    }
  }

  /// Hashes a single file, such as a GGUF, or all files in a folder, following links and skipping
  /// hidden files.
  ///
  /// - Parameter hash: returns the digest of the file at a path.
  /// - Throws: `ManifestError`, or any error from `hash`.
  public init(
    scanning path: String, hash: (String) throws -> Digest = Digest.init(ofFile:)
  ) throws {
    func file(_ name: String, at path: String) throws -> File {
      File(path: name, size: fileSize(path) ?? 0, sha256: try hash(path))
    }
    var isFolder: ObjCBool = false
    guard FileManager.default.fileExists(atPath: path, isDirectory: &isFolder) else {
      throw ManifestError.unreadable(path: path, reason: "no such file or folder")
    }
    guard isFolder.boolValue else {
      try self.init(files: [file(URL(filePath: path).lastPathComponent, at: path)])
      return
    }
    let names = try ModelManifest.names(in: path, below: "", depth: 0)
    try self.init(files: names.map { try file($0, at: path + "/" + $0) })
  }

  /// Lists a folder's files recursively. The depth is bounded because links may form a cycle.
  private static func names(
    in folder: String, below prefix: String, depth: Int
  ) throws(ManifestError) -> [String] {
    guard depth < 8 else { throw .unreadable(path: folder, reason: "nested too deeply") }
    let entries: [String]
    do {
      entries = try FileManager.default.contentsOfDirectory(atPath: folder)
    } catch {
      throw .unreadable(path: folder, reason: error.localizedDescription)
    }
    var names: [String] = []
    for entry in entries.sorted() where !entry.hasPrefix(".") {
      let path = folder + "/" + entry
      if fileSize(path) != nil {
        names.append(prefix + entry)
      } else {
        names += try ModelManifest.names(in: path, below: prefix + entry + "/", depth: depth + 1)
      }
    }
    return names
  }

  public var canonicalBytes: [UInt8] {
    let lines = files.map { "\($0.sha256.hex) \($0.size) \($0.path)\n" }
    return Array((ModelManifest.header + "\n" + lines.joined()).utf8)
  }

  /// The model's digest.
  public var digest: Digest { Digest(hashing: canonicalBytes) }

  /// The digest of the model that this one is an adapter of, if it refers to one.
  public var base: Digest? { files.first { $0.path == Self.baseFileName }?.sha256 }

  public var totalBytes: Int64 { files.reduce(0) { $0 + $1.size } }
}
