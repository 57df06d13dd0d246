import COpenSSL
public import Domain
import HTTPClient
import Foundation
import BlobStore

/// A file entry in the Hub's listing.
struct HubFile: Codable, Sendable {
  struct Large: Codable {
    /// SHA-256 of the content.
    var oid: String
  }

  var path: String
  var size: Int
  /// The git object id: SHA-1 of a header and the content.
  var oid: String
  var lfs: Large?
  var type: String?

  static func isWeights(_ path: String) -> Bool {
    path == "model.safetensors"
      || path.hasPrefix("model") && path.contains("-of-") && path.hasSuffix(".safetensors")
        && !path.contains("/")
  }

  /// Whether an external program that loads safetensors weights may need this file.
  var isSupplement: Bool {
    let weights = [
      ".safetensors", ".bin", ".pt", ".pth", ".gguf", ".h5", ".msgpack", ".onnx", ".ot",
    ]
    return type != "directory" && isValid && !weights.contains(where: path.hasSuffix)
  }

  var isWeights: Bool { Self.isWeights(path) }
  var hash: String { lfs?.oid ?? oid }

  /// The Hub masks the hashes of a gated model with asterisks.
  var isHidden: Bool { hash.hasPrefix("*") }

  /// Whether the path and the hash are safe to use as local file names.
  var isValid: Bool {
    HubName.isPlain(path) && isHex(hash, digits: lfs == nil ? 40 : 64)
      && (0...(lfs != nil && isWeights ? 1 << 40 : 256 << 20)).contains(size)
  }

  func hasContent(of file: String) throws -> Bool {
    if lfs != nil { return try Digest(ofFile: file).hex == hash }
    let bytes = Array("blob \(size)\0".utf8) + (try Data(contentsOf: URL(filePath: file)))
    var digest = [UInt8](repeating: 0, count: 20)
    co_sha1(&digest, bytes, bytes.count)
    return digest.map { String(format: "%02x", $0) }.joined() == hash
  }
}

/// The required files of one commit of a model.
public struct HubSnapshot: Sendable {
  let hub: ModelHub
  public let name: HubName
  public internal(set) var commit: String
  /// External programs also load the model, and may need any of its files.
  let isWhole: Bool
  var files: [HubFile]

  /// The maximum number of download attempts that do not advance by another MiB.
  private static let attemptsMax = 5

  private var repository: String { "models--\(name.owner)--\(name.name)" }
  private var root: String { "\(hub.cache)/\(repository)" }
  /// The model's folder, once it is downloaded.
  public var folder: String { "\(root)/snapshots/\(commit)" }
  var reference: String { "\(root)/refs/\(name.revision)" }
  /// The file that records `files`: the cache itself does not show whether a model is complete.
  var list: String { "\(root)/.comd/\(commit)\(isWhole ? "-whole" : "").json" }

  var missing: [HubFile] { files.filter { size(of: "\(folder)/\($0.path)") != $0.size } }

  /// The bytes that remain to be downloaded.
  public var missingBytes: Int {
    missing.reduce(0) { sum, file in
      sum + max(0, file.size - (size(of: blob(file)) ?? size(of: blob(file) + ".incomplete") ?? 0))
    }
  }

  private func blob(_ file: HubFile) -> String { "\(root)/blobs/\(file.hash)" }

  /// Downloads and verifies the missing files, resuming partial downloads. Blocks.
  ///
  /// - Parameters:
  ///   - weights: if false, downloads only the small metadata files.
  ///   - onWait: called before waiting for a file that another process is downloading.
  ///   - onBytes: called with the number of newly received bytes.
  /// - Throws: `HubError`.
  public func fetch(
    weights: Bool = true, onWait: (String) -> Void, onBytes: @escaping (Int) -> Void = { _ in }
  ) throws {
    do {
      for file in missing where weights || !file.isWeights { try fetch(file, onWait, onBytes) }
    } catch let error where !(error is HubError) {
      throw HubError(name, .unwritable(cache: hub.cache, error.localizedDescription))
    }
    // Other programs keep using the previous commit until this one is complete.
    guard !files.isEmpty, missing.isEmpty else { return }
    // A complete cache may be read-only.
    try? write(JSONEncoder().encode(files), to: list)
    if name.revision != commit { try? write(Data(commit.utf8), to: reference) }
  }

  private func fetch(
    _ file: HubFile, _ onWait: (String) -> Void, _ onBytes: @escaping (Int) -> Void
  ) throws {
    // The same lock as `huggingface_hub` takes.
    let lock = try appending(to: "\(hub.cache)/.locks/\(repository)/\(file.hash).lock")
    defer { try? lock.close() }
    if flock(lock.fileDescriptor, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK {
      onWait("\(file.path) of \(name)")
      flock(lock.fileDescriptor, LOCK_EX)
    }
    let link = "\(folder)/\(file.path)"
    if size(of: link) == file.size { return }
    if size(of: blob(file)) != file.size { try download(file, onBytes) }
    try makeParent(of: link)
    unlink(link)
    try FileManager.default.createSymbolicLink(
      atPath: link, withDestinationPath: "../../blobs/\(file.hash)")
  }

  private func download(_ file: HubFile, _ onBytes: @escaping (Int) -> Void) throws {
    let part = blob(file) + ".incomplete"
    let target = try appending(to: part)
    var furthest = Int(try target.seekToEnd())
    let free = try FileManager.default.attributesOfFileSystem(forPath: part)[.systemFreeSize]
    if let free = free as? NSNumber, free.intValue < file.size - furthest {
      throw POSIXError(.ENOSPC)
    }
    var failures = 0
    while true {
      let trouble = try receive(file, into: target, onBytes)
      let count = Int(try target.seekToEnd())
      if count == file.size, try file.hasContent(of: part) { break }
      if count >= file.size { try target.truncate(atOffset: 0) }
      failures = count < furthest + 1 << 20 ? failures + 1 : 0
      furthest = max(furthest, count)
      guard failures < Self.attemptsMax else {
        throw HubError(name, count >= file.size ? .damaged(file: file.path) : .unreachable(trouble))
      }
      usleep(UInt32(hub.pause / .microseconds(2)) << failures)
    }
    try target.synchronize()
    guard rename(part, blob(file)) == 0 else { throw lastError() }
  }

  /// Makes one attempt to download the rest of a file.
  /// - Returns: the error to report if the file is still incomplete.
  private func receive(_ file: HubFile, into target: FileHandle, _ onBytes: @escaping (Int) -> Void)
    throws -> String
  {
    var count = Int(try target.seekToEnd())
    guard count < file.size else { return "" }
    // A server without range support sends the whole file again.
    var repeated = count
    var status = 0
    var written = Result<Void, any Error> {}
    let address = "\(hub.endpoint)/\(name.repository)/resolve/\(commit)/\(file.path)"
    let ending = Result {
      status = try httpGet(address, key: hub.token, from: count) { code, chunk in
        status = code
        guard code == 200 || code == 206 else { return false }
        let new = chunk.dropFirst(code == 200 ? repeated : 0)
        repeated -= chunk.count - new.count
        written = Result { try target.write(contentsOf: new) }
        count += new.count
        onBytes(new.count)
        return count <= file.size && (try? written.get()) != nil
      }
    }
    try written.get()
    if status == 401 || status == 403 { throw HubError(name, .gated(hasToken: hub.token != nil)) }
    if status >= 300 { return "status \(status) for \(file.path)" }
    if case .failure(let error) = ending { return "\(error)" }
    return "\(file.path) is truncated"
  }
}

/// Follows links; nil if there is no file.
private func size(of path: String) -> Int? {
  var status = stat()
  return stat(path, &status) == 0 ? status.st_size : nil
}

private func makeParent(of path: String) throws {
  try FileManager.default.createDirectory(
    at: URL(filePath: path).deletingLastPathComponent(), withIntermediateDirectories: true)
}

private func write(_ data: Data, to path: String) throws {
  try makeParent(of: path)
  try data.write(to: URL(filePath: path), options: .atomic)
}

private func appending(to path: String) throws -> FileHandle {
  try makeParent(of: path)
  let descriptor = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o666)
  guard descriptor >= 0 else { throw lastError() }
  return FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
}

private func lastError() -> POSIXError { POSIXError(POSIXErrorCode(rawValue: errno) ?? .EIO) }
