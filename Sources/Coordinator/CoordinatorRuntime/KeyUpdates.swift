import ComdCoordinatorCore
import ComdWire
import Foundation
import Logging

/// Applies changes of the cluster's keys to a running coordinator: new workers may connect, and
/// revoked ones are disconnected.
actor KeyUpdates {
  private let allowList: AllowList
  private let revoked: RevokedWorkers
  private let control: MessageServer
  private let loop: ClusterLoop
  private let blobs: BlobServer
  private let log: Logger
  private var ring: KeyRing
  private var stamps: [Date?] = []
  /// Names of the workers that are disconnected.
  private var disconnected: Set<String> = []
  /// Rejected public keys that have already been reported.
  private var reported: Set<String> = []

  /// - Parameter ring: the keys from which `allowList` was built.
  init(
    _ ring: KeyRing, allowList: AllowList, revoked: RevokedWorkers, control: MessageServer,
    loop: ClusterLoop, blobs: BlobServer, log: Logger
  ) {
    self.ring = ring
    self.allowList = allowList
    self.revoked = revoked
    self.control = control
    self.loop = loop
    self.blobs = blobs
    self.log = log
    stamps = Self.stamps(ring)
  }

  /// Polls the key files every second.
  func watch() async throws {
    while !Task.isCancelled {
      try await Task.sleep(for: .seconds(1))
      if Self.stamps(ring) != stamps {
        do {
          try await apply(KeyRing(reading: ring.folder))
        } catch let error as KeyRingError {
          // The file may be partially written.
          log.warning("failed to reload the keys: \(error)")
        }
      }
      try await disconnectFaultyWorkers()
      try await reportRefusals()
    }
  }

  func revoke(_ worker: String) async throws {
    var ring = try KeyRing(reading: ring.folder)
    try ring.revoke(worker)
    try await apply(ring)
  }

  /// Readmits a worker that was revoked as faulty.
  func admit(_ worker: String) async throws {
    try require(worker)
    if ring.revoked.contains(worker) {
      throw AdminError.failed(
        "the key of \(worker) is revoked in all runs; add workers with `comd init` for new keys")
    }
    try revoked.remove(worker)
    allowList.replace(with: ring.allowList(without: try revoked.names()))
    try await loop.perform(.unrevoke(worker: worker))
    log.notice("\(worker) is readmitted")
  }

  /// The state machine has already excluded these workers, and the store has their names.
  private func disconnectFaultyWorkers() async throws {
    let names = try revoked.names()
    if names == disconnected { return }
    allowList.replace(with: ring.allowList(without: names))
    for worker in names.subtracting(disconnected).sorted() { await blobs.revokePeer(worker) }
    disconnected = names
  }

  func require(_ worker: String) throws { try KeyRing(reading: ring.folder).require(worker) }

  private func apply(_ new: KeyRing) async throws {
    stamps = Self.stamps(new)
    let admitted = new.allowed.keys.filter { ring.allowed[$0] == nil }.sorted()
    let before = try revoked.names()
    ring = new
    // Persist the revocation first, so that it survives a crash.
    for worker in new.revoked.subtracting(before).sorted() { try revoked.add(worker) }
    allowList.replace(with: new.allowList(without: try revoked.names()))
    for worker in new.revoked.subtracting(before).sorted() {
      log.notice("\(worker) is revoked")
      await blobs.revokePeer(worker)
      try await loop.perform(.revoke(worker: worker))
    }
    if !admitted.isEmpty { log.notice("new keys: \(admitted.joined(separator: ", "))") }
  }

  /// A worker may have connected just before its key was loaded.
  private func reportRefusals() async throws {
    let allowed = ring.allowList(without: try revoked.names())
    for key in control.refusedKeys.subtracting(reported).sorted()
    where allowed[key] == nil {
      reported.insert(key)
      let name = ring.allowed.first { $0.value == key }?.key
      await loop.warn(
        name.map { "\($0) was refused: its key is revoked" }
          ?? "a worker with the unknown key \(key) was refused; check its access file"
      )
    }
  }

  private static func stamps(_ ring: KeyRing) -> [Date?] {
    ring.changing.map { path in
      let file = URL(fileURLWithPath: path).resolvingSymlinksInPath().path
      return try? FileManager.default.attributesOfItem(atPath: file)[.modificationDate] as? Date
    }
  }
}
