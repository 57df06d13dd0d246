import Locks
import CoordinatorCore
package import Domain
package import Endpoints
import Foundation
package import Settings
package import Store

/// Token usage and cost of all endpoints, by role; kept in the run's store.
package final class TokenLedger: Sendable {
  /// Why the budget stops the run.
  enum BudgetEnd: Error, CustomStringConvertible {
    /// The budget is spent.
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

  private let store: RunStore
  private let prices: [ModelRole: TokenPrice]
  private let budget: Double?
  private let counts: Mutex<[ModelRole: TokenUsage]>
  var usage: [ModelRole: TokenUsage] { counts.withLock { $0 } }

  package init(_ settings: ClusterSettings, store: RunStore) throws {
    self.store = store
    // The judge and the augmentor have the teacher's price, unless they are separate models.
    prices = ModelRole.allCases.reduce(into: [:]) { prices, role in
      prices[role] = settings.endpoints[settings.model(of: role) == nil ? .teacher : role]?.price
    }
    budget = settings.budget
    counts = Mutex(try store.value(Fact.tokens) ?? [:])
  }

  /// Adds the usage that an endpoint has reported.
  package func add(_ counted: [(role: ModelRole, usage: TokenUsage)]) throws {
    try counts.withLock { usage in
      for (role, its) in counted { usage[role, default: TokenUsage()] += its }
      try store.setValue(Fact.tokens, usage)
    }
  }

  /// How many requests may still repeat an invalid answer within a task's limit on requests.
  package func retriesLeft(_ settings: ClusterSettings) throws -> Int {
    guard settings.task != nil else { return .max }
    let answers = try store.endpointWork().results + store.previewAnswers()
    let unanswered = (usage[.teacher]?.requests ?? 0) - answers
    // Each start also sends up to four probes.
    return max(0, settings.spareTeacherRequests - max(0, unanswered) - 4)
  }

  /// For the run's status and report; nil if no endpoint was called.
  var servers: [ServerTokens]? {
    let servers = ModelRole.allCases.compactMap { role in
      usage[role].map { used in
        ServerTokens(
          role: role.rawValue, requests: used.requests, promptTokens: used.promptTokens,
          replyTokens: used.replyTokens, cost: cost(of: role))
      }
    }
    return servers.isEmpty ? nil : servers
  }

  /// Nil unless the budget stops the run.
  var end: BudgetEnd? {
    guard let budget else { return nil }
    let uncounted = ModelRole.allCases.first { role in
      prices[role] != nil && usage[role]?.isUnknown == true
    }
    if let uncounted { return .uncounted(uncounted) }
    let cost = ModelRole.allCases.compactMap(cost(of:)).reduce(0, +)
    return cost >= budget ? .spent(cost, of: budget) : nil
  }

  /// Nil if the role's model has no price, or its endpoint has reported no usage.
  private func cost(of role: ModelRole) -> Double? {
    guard let price = prices[role], let used = usage[role], !used.isUnknown else { return nil }
    let most = price.cost(promptTokens: used.promptTokensMost, replyTokens: used.replyTokensMost)
    return price.cost(promptTokens: used.promptTokens, replyTokens: used.replyTokens)
      + Double(used.uncounted) * most
  }
}
