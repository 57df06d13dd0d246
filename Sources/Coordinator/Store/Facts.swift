import ComdBlobStore
import ComdMessages
import Foundation

// A fact is a text that a run stores under a key, such as the digest of a setting or the outcome of
// a phase. Most facts are JSON. Storing a fact again replaces it.
extension RunStore {
  /// The text of a fact; nil if there is none.
  public func fact(_ key: String) throws(StoreError) -> String? {
    try read { db in try db.fact(key) }
  }

  public func setFact(_ key: String, _ text: String) throws(StoreError) {
    try write { try $0.setFact(key, text) }
  }

  /// Decodes a fact from JSON; nil if there is none.
  public func value<Value: Decodable>(_ key: String) throws(StoreError) -> Value? {
    try read { db in try db.value(key) as Value? }
  }

  /// Stores a fact as JSON.
  public func setValue(_ key: String, _ value: some Encodable) throws {
    try setFact(key, String(decoding: json(value), as: UTF8.self))
  }

  /// Decodes a large JSON value from the blob whose digest the fact holds.
  public func largeValue<Value: Decodable>(_ key: String) throws -> Value? {
    try blob(key).map { try JSONDecoder().decode(Value.self, from: Data($0)) }
  }

  public func setLargeValue(_ key: String, _ value: some Encodable) throws {
    try setFact(key, blobs.put([UInt8](json(value))).hex)
  }

  /// The blob whose digest the fact holds; nil if there is none.
  public func blob(_ key: String) throws -> [UInt8]? {
    try fact(key).flatMap { Digest(hex: $0) }.map { try blobs.read($0) }
  }

  /// Stores a fact that has megabytes and changes often. Its previous blob is removed, unless the
  /// run is being copied, so no other fact may have the same bytes.
  public func replaceBlob(_ key: String, with bytes: [UInt8]) throws {
    let previous = try fact(key).flatMap { Digest(hex: $0) }
    let digest = try blobs.put(bytes)
    try setFact(key, digest.hex)
    if let previous, previous != digest { try removeUnlessCopying([previous]) }
  }
}

private func json(_ value: some Encodable) throws -> Data {
  let encoder = JSONEncoder()
  encoder.outputFormatting = .sortedKeys
  return try encoder.encode(value)
}

extension Database {
  package func fact(_ key: String) throws -> String? {
    try rows("SELECT value FROM facts WHERE key = ?", [key]) { try $0.text(0) }.first
  }

  package func setFact(_ key: String, _ text: String) throws {
    // Each start sets some facts again, which then needs no sync.
    try run(
      "INSERT INTO facts VALUES (?1, ?2) ON CONFLICT DO UPDATE SET value = ?2 WHERE value <> ?2",
      [key, text])
  }

  package func setValue(_ key: String, _ value: some Encodable) throws {
    try setFact(key, String(decoding: json(value), as: UTF8.self))
  }

  package func value<Value: Decodable>(_ key: String) throws -> Value? {
    guard let text = try fact(key) else { return nil }
    do {
      return .some(try JSONDecoder().decode(Value.self, from: Data(text.utf8)))
    } catch {
      throw StoreError.corrupt(path: path, reason: "the fact `\(key)` is invalid")
    }
  }
}
