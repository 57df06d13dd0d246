import CoordinatorCore
import Domain
package import Settings
package import Store

/// What a run's endpoints have cost according to its ledger, and whether they may be sent more.
package struct Budget: Sendable {
  /// Why the budget stops the run.
  enum End: Error, CustomStringConvertible {
    case spent(Double, of: Double)
    /// The cost is unknown, because an endpoint reports no usage.
    case uncounted(ModelRole)

    var description: String {
      switch self {
      case .spent(let cost, let budget):
        "API usage has cost \(rounded(cost, 2)), and the budget is \(rounded(budget, 2)): "
          + "raise `budget` in the config file and rerun the command to resume"
      case .uncounted(let role):
        "the \(role.rawValue)'s endpoint does not report token usage (`usage`), so `budget` cannot "
          + "be enforced: remove `budget` or this model's `price` from the config file"
      }
    }
  }

  let ledger: Ledger
  private let settings: ClusterSettings

  package init(_ settings: ClusterSettings, store: RunStore) {
    (self.settings, ledger) = (settings, store.ledger)
  }

  /// How many requests may still repeat an invalid answer within the limit on requests.
  package func retriesLeft() throws -> Int {
    let total = try ledger.totals()[.teacher] ?? Ledger.Total()
    // Each start also sends up to four probes.
    return max(0, settings.spareTeacherRequests - max(0, total.usage.requests - total.answers) - 4)
  }

  /// For the run's status and report; nil if no endpoint was called.
  func servers() throws -> [ServerTokens]? {
    let totals = try ledger.totals()
    let servers = ModelRole.allCases.compactMap { role in
      (totals[role]?.usage).map { used in
        ServerTokens(
          role: role.rawValue, requests: used.requests, promptTokens: used.promptTokens,
          replyTokens: used.replyTokens, cost: price(of: role)?.cost(of: used))
      }
    }
    return servers.isEmpty ? nil : servers
  }

  /// Nil unless the budget stops the run.
  func end() throws -> End? {
    guard let budget = settings.budget else { return nil }
    let totals = try ledger.totals()
    var cost = 0.0
    for role in ModelRole.allCases {
      guard let price = price(of: role), let used = totals[role]?.usage else { continue }
      guard let own = price.cost(of: used) else { return .uncounted(role) }
      cost += own
    }
    return cost >= budget ? .spent(cost, of: budget) : nil
  }

  /// The judge and the augmentor have the teacher's price, unless they are separate models.
  private func price(of role: ModelRole) -> TokenPrice? {
    settings.endpoints[settings.model(of: role) == nil ? .teacher : role]?.price
  }
}
