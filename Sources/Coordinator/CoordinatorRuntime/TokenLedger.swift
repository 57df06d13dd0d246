import Locks
import CoordinatorCore
import Domain
import Endpoints
import Foundation
import Settings
import Store

/// What the tokens of all servers have cost, by role; kept in the run's store.
final class TokenLedger: Sendable {
  /// Why a run may not go on.
  enum BudgetEnd: Error, CustomStringConvertible {
    /// It has cost as much as it may.
    case spent(Double, of: Double)
    /// Nobody knows what it costs.
    case uncounted(ModelRole)

    var description: String {
      switch self {
      case .spent(let cost, let budget):
        "the servers' tokens have cost \(rounded(cost, 2)), and the budget is "
          + "\(rounded(budget, 2)): to go on, raise `budget` in the settings and give the same "
          + "command"
      case .uncounted(let role):
        "the \(role.rawValue)'s server does not tell how many tokens its replies take (`usage`), "
          + "so `budget` cannot be kept: take `budget` or this model's `price` out of the settings"
      }
    }
  }

  private let store: RunStore
  private let prices: [ModelRole: TokenPrice]
  private let budget: Double?
  private let counts: Mutex<[ModelRole: TokenUsage]>
  var usage: [ModelRole: TokenUsage] { counts.withLock { $0 } }

  init(_ settings: ClusterSettings, store: RunStore) throws {
    self.store = store
    // Judge and augmentor cost what the teacher costs, unless they are models of their own.
    prices = ModelRole.allCases.reduce(into: [:]) { prices, role in
      prices[role] = settings.endpoints[settings.model(of: role) == nil ? .teacher : role]?.price
    }
    budget = settings.budget
    counts = Mutex(try store.value(Fact.tokens) ?? [:])
  }

  /// Adds what a server has counted for some answers.
  func add(_ counted: [(role: ModelRole, usage: TokenUsage)]) throws {
    try counts.withLock { usage in
      for (role, its) in counted { usage[role, default: TokenUsage()] += its }
      try store.setValue(Fact.tokens, usage)
    }
  }

  /// For the run's status and report; nil if no server was asked.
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

  /// Nil while the run may go on.
  var end: BudgetEnd? {
    guard let budget else { return nil }
    let uncounted = ModelRole.allCases.first { role in
      prices[role] != nil && usage[role]?.isUnknown == true
    }
    if let uncounted { return .uncounted(uncounted) }
    let cost = ModelRole.allCases.compactMap(cost(of:)).reduce(0, +)
    return cost >= budget ? .spent(cost, of: budget) : nil
  }

  /// Nil if the role's model has no price, or its server has counted nothing.
  private func cost(of role: ModelRole) -> Double? {
    guard let price = prices[role], let used = usage[role], !used.isUnknown else { return nil }
    let most = price.cost(promptTokens: used.promptTokensMost, replyTokens: used.replyTokensMost)
    return price.cost(promptTokens: used.promptTokens, replyTokens: used.replyTokens)
      + Double(used.uncounted) * most
  }
}
