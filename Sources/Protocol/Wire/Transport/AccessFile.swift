import Foundation

/// What a worker needs to join: its name and keys, and the coordinator's addresses and public key.
///
/// It contains a secret key, so only its owner may read the file (mode 0600).
public struct AccessFile: Hashable, Sendable, Codable {
  public var worker: String
  public var keys: CurveKeyPair
  public var coordinatorPublicKey: String
  /// Endpoints of the coordinator's two sockets, like `tcp://host:7700`.
  public var control: String
  public var bulk: String

  public init(
    worker: String, keys: CurveKeyPair, coordinatorPublicKey: String, control: String, bulk: String
  ) {
    self.worker = worker
    self.keys = keys
    self.coordinatorPublicKey = coordinatorPublicKey
    self.control = control
    self.bulk = bulk
  }

  public init(reading path: String) throws(TransportError) {
    self = try readSecret(AccessFile.self, path, "an access file")
    do throws(TransportError) {
      try check(key: coordinatorPublicKey, "coordinator's public key")
    } catch {
      throw .accessFile(path: path, reason: error.description)
    }
    guard !worker.isEmpty else { throw .accessFile(path: path, reason: "the worker has no name") }
  }

  /// Creates or replaces the file atomically.
  public func write(to path: String) throws(TransportError) { try writeSecret(self, path) }
}

extension CurveKeyPair {
  /// Reads a key file, such as the coordinator's.
  public init(reading path: String) throws(TransportError) {
    self = try readSecret(CurveKeyPair.self, path, "a key file")
  }

  /// Creates or replaces the file atomically, with mode 0600.
  public func write(to path: String) throws(TransportError) { try writeSecret(self, path) }
}

private func readSecret<Value: Decodable>(
  _ type: Value.Type, _ path: String, _ what: String
) throws(TransportError) -> Value {
  do {
    // Kubernetes secrets are symlinks.
    let file = URL(fileURLWithPath: path).resolvingSymlinksInPath().path
    let attributes = try FileManager.default.attributesOfItem(atPath: file)
    let mode = (attributes[.posixPermissions] as? NSNumber)?.intValue ?? 0
    // Permissions are not checked on another user's file; OpenSSH has the same rule.
    let isOurs = (attributes[.ownerAccountID] as? NSNumber)?.uint32Value == geteuid()
    guard mode & 0o077 == 0 || !isOurs else {
      throw TransportError.accessFile(
        path: path,
        reason:
          "others may read it (mode \(String(mode, radix: 8))); chmod 600 it, and create new keys")
    }
    return try JSONDecoder().decode(type, from: Data(contentsOf: URL(fileURLWithPath: path)))
  } catch let error as TransportError {
    throw error
  } catch let error as DecodingError {
    throw .accessFile(path: path, reason: "not \(what): \(words(error))")
  } catch {
    throw .accessFile(path: path, reason: error.localizedDescription)
  }
}

private func words(_ error: DecodingError) -> String {
  switch error {
  case .keyNotFound(let key, _): "`\(key.stringValue)` is missing"
  case .typeMismatch(_, let context), .valueNotFound(_, let context):
    "`\(context.codingPath.map(\.stringValue).joined(separator: "."))`: \(context.debugDescription)"
  case .dataCorrupted(let context): context.debugDescription
  @unknown default: "\(error)"
  }
}

private func writeSecret(_ value: some Encodable, _ path: String) throws(TransportError) {
  let temporary = path + ".new"
  do {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
    let data = try encoder.encode(value) + Data("\n".utf8)
    try? FileManager.default.removeItem(atPath: temporary)
    // The mode is set at creation, so the file is never readable by others.
    guard
      FileManager.default.createFile(
        atPath: temporary, contents: nil, attributes: [.posixPermissions: 0o600])
    else {
      throw TransportError.accessFile(path: path, reason: "cannot be created; check the folder")
    }
    let handle = try FileHandle(forWritingTo: URL(fileURLWithPath: temporary))
    try handle.write(contentsOf: data)
    try handle.synchronize()
    try handle.close()
  } catch let error as TransportError {
    throw error
  } catch {
    throw .accessFile(path: path, reason: error.localizedDescription)
  }
  guard unsafe rename(temporary, path) == 0 else {
    throw .accessFile(path: path, reason: "cannot be moved into place")
  }
}
