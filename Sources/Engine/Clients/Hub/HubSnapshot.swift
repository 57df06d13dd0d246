import CComdOpenSSL
import ComdBlobStore
import ComdFormats
public import ComdMessages
import Foundation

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
    path == "model.safetensors" || path == AdapterConfig.weightsName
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
    unsafe co_sha1(&digest, bytes, bytes.count)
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

  /// A download attempt that advances by fewer bytes counts as a failure.
  private static let progressBytesMin = 1_000

  private var repository: String { "models--\(name.owner)--\(name.name)" }
  private var root: String { "\(hub.cache)/\(repository)" }
  /// The model's folder, once it is downloaded.
  public var folder: String { "\(root)/snapshots/\(commit)" }
  var reference: String { "\(root)/refs/\(name.revision)" }
  /// The file that records `files`: the cache itself does not show whether a model is complete.
  var list: String { "\(root)/.comd/\(commit)\(isWhole ? "-whole" : "").json" }

  /// The files of this commit, if comd has downloaded it before.
  var recordedFiles: [HubFile]? {
    let files = try? JSONDecoder().decode(
      [HubFile].self, from: Data(contentsOf: URL(filePath: list)))
    return files?.isEmpty == false && files?.allSatisfy(\.isValid) == true ? files : nil
  }

  var missing: [HubFile] { files.filter(isMissing) }

  /// Whether the cache has all weights, for example from another program.
  var isUsable: Bool {
    guard files.isEmpty else { return missing.isEmpty }
    let names = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
    let weights = names.filter { HubFile.isWeights($0) && size(of: "\(folder)/\($0)") != nil }
    let shardCounts = weights.map { $0.firstMatch(of: /-of-([0-9]+)/).flatMap { Int($0.1) } }
    return shardCounts.contains { $0 == nil || $0 == shardCounts.count }
  }

  /// A listed file that the cache has with other content, or that it knows the commit to lack.
  var contradictedFile: String? {
    files.first { file in
      guard size(of: link(file)) != nil else {
        return size(of: "\(root)/.no_exist/\(commit)/\(file.path)") != nil
      }
      if isLinkedToBlob(file) { return false }
      return size(of: link(file)) != file.size || (try? file.hasContent(of: link(file))) != true
    }?.path
  }

  /// Warns of cached files that the user has edited. They are used as they are.
  func reportingEdits() -> HubSnapshot {
    for file in files where !isMissing(file) && size(of: link(file)) != file.size {
      hub.connection.onNotice(
        "\(link(file)) has changed since it was downloaded, and is used as it is; to restore it, "
          + "delete it")
    }
    return self
  }

  /// A file that exists is never replaced, except for a truncated blob: its name is the hash that
  /// the new download must have.
  private func isMissing(_ file: HubFile) -> Bool {
    guard let bytes = size(of: link(file)) else { return true }
    return bytes < file.size && (file.isWeights || bytes == 0) && isLinkedToBlob(file)
  }

  private func isLinkedToBlob(_ file: HubFile) -> Bool {
    let target = try? FileManager.default.destinationOfSymbolicLink(atPath: link(file))
    return target?.hasSuffix("/blobs/\(file.hash)") == true
  }

  private func link(_ file: HubFile) -> String { "\(folder)/\(file.path)" }

  /// The bytes that remain to be downloaded.
  public var missingBytes: Int {
    missing.reduce(0) { sum, file in
      let paths = [blob(file)] + PartialDownload.abandoned(for: blob(file))
      return sum + max(0, file.size - (paths.compactMap { size(of: $0) }.first ?? 0))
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
    if recordedFiles == nil { try? write(JSONEncoder().encode(files), to: list) }
    if name.revision != commit, FileManager.default.contents(atPath: reference) != Data(commit.utf8)
    {
      try? write(Data(commit.utf8), to: reference)
    }
  }

  private func fetch(
    _ file: HubFile, _ onWait: (String) -> Void, _ onBytes: @escaping (Int) -> Void
  ) throws {
    // The same lock as `huggingface_hub` takes.
    let lockPath = "\(hub.cache)/.locks/\(repository)/\(file.hash).lock"
    // NFS locks only files that are open for writing, but another user's lock may be read-only.
    let lock = try (try? openCacheFile(lockPath, O_RDWR)) ?? openCacheFile(lockPath, O_RDONLY)
    defer { try? lock.close() }
    if flock(lock.fileDescriptor, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK {
      onWait("\(file.path) of \(name)")
      flock(lock.fileDescriptor, LOCK_EX)
    }
    guard isMissing(file) else { return }
    if size(of: blob(file)) != file.size { try download(file, onBytes) }
    // Another program may have created the file in the meantime.
    guard size(of: link(file)) == nil else { return }
    try makeParent(of: link(file))
    unsafe unlink(link(file))
    try FileManager.default.createSymbolicLink(
      atPath: link(file), withDestinationPath: "../../blobs/\(file.hash)")
  }

  private func download(_ file: HubFile, _ onBytes: @escaping (Int) -> Void) throws {
    let partial = PartialDownload(claiming: blob(file))
    defer { partial.abandon() }
    let part = partial.path
    let target = try openCacheFile(part, O_WRONLY | O_APPEND)
    var count = Int(try target.seekToEnd())
    let free = try FileManager.default.attributesOfFileSystem(forPath: part)[.systemFreeSize]
    if let free = free as? NSNumber, free.intValue < file.size - count {
      throw POSIXError(.ENOSPC)
    }
    var failures = 0
    var wasDamaged = false
    while true {
      while count < file.size {
        let before = count
        let result = try receive(file, into: target, onBytes)
        count = Int(try target.seekToEnd())
        if count >= file.size { break }
        let status = (try? result.get())?.status
        if status == 401 || status == 403 { throw HubError(name, hub.connection.denial) }
        let isTruncated = status == 200 || status == 206
        let trouble = "\(file.path): \(isTruncated ? "truncated" : result.summary)"
        failures = count - before < Self.progressBytesMin ? failures + 1 : 0
        guard isTruncated || result.isTransient, failures <= HubConnection.retriesMax else {
          throw HubError(name, .unreachable(trouble))
        }
        hub.connection.wait(after: result, failures: failures, "\(name): \(trouble)")
      }
      if count == file.size, try file.hasContent(of: part) { break }
      try target.truncate(atOffset: 0)
      count = 0
      // The first failure may be due to a damaged partial download.
      if wasDamaged { throw HubError(name, .damaged(file: file.path)) }
      wasDamaged = true
      hub.connection.onNotice("\(name): \(file.path) has a wrong checksum; downloading it again")
    }
    try target.synchronize()
    guard unsafe rename(part, blob(file)) == 0 else { throw lastError() }
  }

  /// Makes one attempt to download the rest of a file.
  ///
  /// - Throws: if the file cannot be written.
  private func receive(_ file: HubFile, into target: FileHandle, _ onBytes: @escaping (Int) -> Void)
    throws -> Result<HTTPReply, HTTPFailure>
  {
    var count = Int(try target.seekToEnd())
    // A server without range support sends the whole file again.
    var repeated = count
    var written = Result<Void, any Error> {}
    let route = "/\(name.repository)/resolve/\(commit)/\(file.path)"
    let result = hub.connection.attempt(route) { url, token throws(HTTPFailure) in
      try httpGet(url, key: token, from: count, stalledFor: hub.timeouts.download) { code, chunk in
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
    return result
  }
}
