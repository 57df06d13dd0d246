import ComdClients
import ComdCoordinatorCore
import ComdMessages
package import ComdStore

/// The request limit of a teacher that is a local model or a person. The ledger counts no requests
/// to such a teacher, so its jobs are counted instead.
///
/// A recipe plans its requests within the limit. This matters once the user has lowered it.
package struct JobLimit: Sendable {
  private let limit: Int
  private let roles: [ModelRole]
  /// The addresses of the requests that count. One that is retried counts once.
  private var admitted: Set<Digest>

  /// Nil if the ledger enforces the limit, or if the run has none. A run with a limit of 0 plans no
  /// requests about its images, but may still have to calibrate its teacher.
  package init?(_ settings: ServiceSettings, store: RunStore) throws {
    guard settings.endpoints[.teacher]?.isHuman != false, let limit = settings.requestLimit,
      limit > 0
    else { return nil }
    self.limit = limit
    roles = settings.teacherRoles
    admitted = try store.attemptedRequests(of: settings.teacherRoles)
  }

  /// How many more requests the limit allows.
  package var requestsLeft: Int { max(0, limit - admitted.count) }

  var reached: ReachedLimit { .requests(sent: admitted.count, limit: limit) }

  /// Counts a request that has no stored result.
  ///
  /// - Returns: false if the limit does not allow it.
  mutating func admit(_ address: Digest, of role: ModelRole) -> Bool {
    if !roles.contains(role) || admitted.contains(address) { return true }
    guard admitted.count < limit else { return false }
    admitted.insert(address)
    return true
  }
}
