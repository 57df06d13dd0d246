import ComdStore

/// The workers whose keys were revoked, kept in the run's store to survive a restart.
struct RevokedWorkers: Sendable {
  let store: RunStore

  func names() throws -> Set<String> { try store.value(revokedWorkersFact) ?? [] }

  func add(_ worker: String) throws { try store.setRevoked(worker, true) }

  func remove(_ worker: String) throws { try store.setRevoked(worker, false) }
}
