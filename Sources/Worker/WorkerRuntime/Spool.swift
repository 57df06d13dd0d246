import ComdBlobStore
import ComdMessages
import Foundation

/// Why the spool could not store a result. A worker that cannot spool must stop.
struct SpoolError: Error, CustomStringConvertible {
  var path: String
  var what: String
  var description: String {
    "\(path): \(what); free up disk space or choose another --dir, then restart the worker"
  }
}

/// Results that the coordinator has not acknowledged yet, safe from SIGKILL and power loss.
///
/// An append-only file of records, each `length, checksum, kind, job, attempt, payload`. If a crash
/// leaves a torn last record, it is truncated when the file is opened. Acknowledged results are
/// marked by a tombstone record and removed when the file is compacted.
struct Spool {
  private enum Kind: UInt8 {
    case kept = 1
    case forgotten = 2
  }
  private static let headBytes = 8
  /// The file is compacted when it is larger than this and less than half of it is live.
  static let compactionBytes = 4 << 20

  let path: String
  private var folder: String { URL(filePath: path).deletingLastPathComponent().path }
  private var file: FileHandle
  private var fileBytes = 0
  private var pendingBytes = 0
  private var payloads: [JobAttempt: [UInt8]] = [:]

  /// Opens the spool at `path`, or creates it.
  ///
  /// - Throws: on I/O errors, and if the file is not a spool.
  init(path: String) throws {
    self.path = path
    if !FileManager.default.fileExists(atPath: path) {
      guard FileManager.default.createFile(atPath: path, contents: nil) else {
        throw SpoolError(path: path, what: "cannot be created")
      }
    }
    do {
      file = try FileHandle(forUpdating: URL(filePath: path))
      let bytes = [UInt8](try file.readToEnd() ?? Data())
      // This is the first record's length field; a user's text file would have a letter here.
      if let first = bytes.first, first >= 0x20 { throw BlobError.taken(path: path) }
      fileBytes = replay(bytes)
      try file.truncate(atOffset: UInt64(fileBytes))
      try file.seekToEnd()
      try synchronizeFolder(folder)
    } catch let error as BlobError {
      throw error
    } catch {
      throw SpoolError(path: path, what: "\(error)")
    }
  }

  /// Unacknowledged results, in the order of jobs and attempts.
  var pending: [(of: JobAttempt, payload: [UInt8])] {
    payloads.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
  }

  /// Adds results; they are durable when this returns.
  mutating func keep(_ results: [(of: JobAttempt, payload: [UInt8])]) throws {
    var records: [UInt8] = []
    for (attempt, payload) in results {
      records += Self.record(.kept, attempt, payload)
      insert(attempt, payload)
    }
    if records.isEmpty { return }
    try append(records)
    do {
      try file.synchronize()
    } catch {
      throw SpoolError(path: path, what: "cannot flush a result to disk: \(error)")
    }
  }

  /// Removes acknowledged results; unknown ones are ignored. This does not wait for the disk: a
  /// result that reappears after a power cut is sent once more.
  mutating func forget(_ attempts: [JobAttempt]) throws {
    var records: [UInt8] = []
    for attempt in attempts where payloads[attempt] != nil {
      records += Self.record(.forgotten, attempt, [])
      remove(attempt)
    }
    if records.isEmpty { return }
    try append(records)
    if fileBytes > Self.compactionBytes, pendingBytes * 2 < fileBytes { try compact() }
  }

  private mutating func insert(_ attempt: JobAttempt, _ payload: [UInt8]) {
    remove(attempt)
    payloads[attempt] = payload
    pendingBytes += payload.count
  }

  private mutating func remove(_ attempt: JobAttempt) {
    if let old = payloads.removeValue(forKey: attempt) { pendingBytes -= old.count }
  }

  private mutating func append(_ records: [UInt8]) throws {
    do {
      try file.write(contentsOf: records)
    } catch {
      throw SpoolError(path: path, what: "cannot write a result: \(error)")
    }
    fileBytes += records.count
  }

  /// Writes the pending results to a new file, which then replaces the old one.
  private mutating func compact() throws {
    let temporary = path + ".new"
    var records: [UInt8] = []
    for (attempt, payload) in pending { records += Self.record(.kept, attempt, payload) }
    do {
      try Data(records).write(to: URL(filePath: temporary))
      let fresh = try FileHandle(forUpdating: URL(filePath: temporary))
      try fresh.synchronize()
      try fresh.seekToEnd()
      guard rename(temporary, path) == 0 else { throw CocoaError(.fileWriteUnknown) }
      try synchronizeFolder(folder)
      try file.close()
      file = fresh
    } catch {
      throw SpoolError(path: path, what: "cannot compact the spool: \(error)")
    }
    fileBytes = records.count
  }

  /// Applies the whole records at the front of `bytes`; returns how many bytes they take.
  private mutating func replay(_ bytes: [UInt8]) -> Int {
    var file = ByteReader(bytes)
    var offset = 0
    while let length = try? Int(file.bigEndian(4)), let sum = try? file.bigEndian(4),
      let body = try? file.raw(length), Self.checksum(body) == sum
    {
      var fields = ByteReader(body)
      guard let kind = try? Kind(rawValue: fields.byte()),
        let attempt = try? JobAttempt(fields.job(), attempt: fields.count(in: .counts)),
        let payload = try? fields.block()
      else { break }
      if kind == .kept { insert(attempt, payload) } else { remove(attempt) }
      offset += Self.headBytes + length
    }
    return offset
  }

  private static func record(_ kind: Kind, _ attempt: JobAttempt, _ payload: [UInt8]) -> [UInt8] {
    var head = ByteWriter()
    var body = ByteWriter()
    body.byte(kind.rawValue)
    body.job(attempt.job)
    body.count(attempt.attempt)
    body.block(payload)
    head.bigEndian(UInt64(body.bytes.count), 4)
    head.bigEndian(checksum(body.bytes), 4)
    return head.bytes + body.bytes
  }

  /// The first four bytes of the SHA-256: enough to detect a torn record.
  private static func checksum(_ body: [UInt8]) -> UInt64 { Digest(hashing: body).words.0 >> 32 }
}
