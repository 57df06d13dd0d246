import ComdBlobStore
package import ComdWire
import Foundation

/// Why the cluster's keys could not be read or created.
public struct KeyRingError: Error, CustomStringConvertible {
  public var path: String
  public var what: String
  public var description: String { "\(path): \(what)" }
}

/// The keys of a cluster, in a folder that only its owner can read.
///
/// - `coordinator.json`: the coordinator's key pair.
/// - `allowed.json`: the public keys that may connect.
/// - `revoked.json`: the names whose keys are revoked in all runs.
/// - `workers/<name>.access`: a worker's credentials.
/// - `admin.access`: the operator's credentials, used by `comd status`.
public struct KeyRing: Sendable {
  /// The name of the operator's key on the allow-list; no worker may have it.
  static let admin = "@admin"

  public let folder: String
  package private(set) var keys: CurveKeyPair
  /// Name → public key, including the operator's.
  private(set) var allowed: [String: String]
  public private(set) var revoked: Set<String>

  static func coordinatorPath(_ folder: String) -> String { folder + "/coordinator.json" }
  private static func allowedPath(_ folder: String) -> String { folder + "/allowed.json" }
  private static func revokedPath(_ folder: String) -> String { folder + "/revoked.json" }
  /// The files that change while a coordinator runs.
  var changing: [String] { [Self.allowedPath(folder), Self.revokedPath(folder)] }

  public func accessPath(worker: String) -> String { "\(folder)/workers/\(worker).access" }
  public var adminAccessPath: String { folder + "/admin.access" }

  /// Creates the folder and all missing keys; existing keys stay as they are.
  ///
  /// - Parameters:
  ///   - control: endpoint of the control socket as workers reach it, like `tcp://node0:7700`.
  ///   - bulk: the same for the bulk socket.
  /// - Throws: `KeyRingError`; `BlobError.taken` when the folder has other keys.
  public static func make(
    folder: String, workers: [String], control: String, bulk: String
  ) throws -> KeyRing {
    let files = FileManager.default
    if !files.fileExists(atPath: coordinatorPath(folder)) {
      try requireFree(folder, ["allowed.json", "revoked.json", "admin.access", "workers"])
    }
    do {
      try makeFolder(folder + "/workers")
      var ring: KeyRing
      if files.fileExists(atPath: coordinatorPath(folder)) {
        ring = try KeyRing(reading: folder)
      } else {
        ring = KeyRing(
          folder: folder, keys: try CurveKeyPair.generate(), allowed: [:], revoked: [])
        try write(StoredPair(ring.keys), to: coordinatorPath(folder))
      }
      for name in workers + [admin] where !ring.revoked.contains(name) {
        try ring.admit(name, control: control, bulk: bulk)
      }
      try write(ring.allowed, to: allowedPath(folder))
      return ring
    } catch let error as KeyRingError {
      throw error
    } catch {
      throw KeyRingError(path: folder, what: "cannot create the keys: \(error)")
    }
  }

  /// The endpoint of the control socket in the existing access files; nil if there are none.
  public static func knownControl(folder: String) -> String? {
    try? AccessFile(reading: folder + "/admin.access").control
  }
}

extension KeyRing {
  /// Reads the keys that `make` wrote.
  public init(reading folder: String) throws(KeyRingError) {
    do {
      let pair: StoredPair = try Self.read(Self.coordinatorPath(folder))
      let keys = try CurveKeyPair(publicKey: pair.publicKey, secretKey: pair.secretKey)
      let files = FileManager.default
      let allowed = Self.allowedPath(folder)
      let revoked = Self.revokedPath(folder)
      self.init(
        folder: folder, keys: keys,
        allowed: files.fileExists(atPath: allowed) ? try Self.read(allowed) : [:],
        revoked: files.fileExists(atPath: revoked) ? try Self.read(revoked) : [])
    } catch CocoaError.fileReadNoPermission {
      throw KeyRingError(
        path: folder, what: "the keys belong to another user; run comd as that user")
    } catch {
      throw KeyRingError(
        path: folder, what: "cannot read the cluster's keys: \(error); run `comd init`")
    }
  }

  /// - Throws: unless there is a key for this worker.
  func require(_ worker: String) throws(KeyRingError) {
    guard allowed[worker] != nil, worker != Self.admin else {
      let names = allowed.keys.filter { $0 != Self.admin }.sorted()
      throw KeyRingError(
        path: folder,
        what: "no key for worker \(worker); known workers: \(names.joined(separator: ", "))")
    }
  }

  /// Revokes a worker's key in all runs of the cluster, including one in progress.
  public mutating func revoke(_ worker: String) throws(KeyRingError) {
    try require(worker)
    revoked.insert(worker)
    do {
      try Self.write(revoked.sorted(), to: Self.revokedPath(folder))
    } catch {
      throw KeyRingError(path: folder, what: "cannot revoke \(worker): \(error)")
    }
  }

  /// Replaces every key, so that no earlier access file is accepted. Revoked names stay revoked.
  mutating func replaceKeys(control: String, bulk: String) throws {
    let files = (try? FileManager.default.contentsOfDirectory(atPath: folder + "/workers")) ?? []
    let workers = files.compactMap { $0.wholeMatch(of: /(.+)\.access/).map { String($0.1) } }
    for path in workers.map(accessPath) + [adminAccessPath] where fileSize(path) != nil {
      try FileManager.default.removeItem(atPath: path)
    }
    keys = try CurveKeyPair.generate()
    allowed = [:]
    for name in workers + [Self.admin] { try admit(name, control: control, bulk: bulk) }
    try Self.write(allowed, to: Self.allowedPath(folder))
    try Self.write(StoredPair(keys), to: Self.coordinatorPath(folder))
  }

  /// Adds a key and an access file for `name`. In an existing file only the endpoints are updated.
  /// An unreadable file is an error, because replacing it would invalidate the worker's copy.
  private mutating func admit(_ name: String, control: String, bulk: String) throws {
    let path = name == Self.admin ? adminAccessPath : accessPath(worker: name)
    let old = FileManager.default.fileExists(atPath: path) ? try AccessFile(reading: path) : nil
    let access = AccessFile(
      worker: name, keys: try old?.keys ?? CurveKeyPair.generate(),
      coordinatorPublicKey: keys.publicKey, control: control, bulk: bulk)
    if old != access { try access.write(to: path) }
    allowed[name] = access.keys.publicKey
  }

  /// Public key → name, for socket authentication; excludes revoked workers.
  ///
  /// - Parameter others: workers that are revoked in this run only.
  package func allowList(without others: Set<String>) -> [String: String] {
    var names: [String: String] = [:]
    for (name, key) in allowed where !revoked.contains(name) && !others.contains(name) {
      names[key] = name
    }
    return names
  }

  private struct StoredPair: Codable {
    var publicKey: String
    var secretKey: String
    init(_ keys: CurveKeyPair) {
      publicKey = keys.publicKey
      secretKey = keys.secretKey
    }
  }

  private static func write(_ value: some Encodable, to path: String) throws {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
    let written = FileManager.default.createFile(
      atPath: path, contents: try encoder.encode(value), attributes: [.posixPermissions: 0o600])
    if !written { throw KeyRingError(path: path, what: "cannot be written") }
  }

  private static func read<Value: Decodable>(_ path: String) throws -> Value {
    // Opening a pipe would block.
    if FileManager.default.fileExists(atPath: path), fileSize(path) == nil {
      throw KeyRingError(path: path, what: "it is not a regular file")
    }
    return try JSONDecoder().decode(Value.self, from: Data(contentsOf: URL(filePath: path)))
  }
}
