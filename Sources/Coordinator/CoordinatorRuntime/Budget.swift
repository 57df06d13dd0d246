import ComdBlobStore
package import ComdClients
package import ComdCoordinatorCore
package import ComdMessages
import ComdPlatform
package import ComdStore
import Foundation

/// What endpoints have cost according to a ledger, and whether they may be sent more.
package struct Budget: Sendable {
  /// Why no further request is sent.
  package enum End: Error, CustomStringConvertible {
    case limit(ReachedLimit)
    /// The cost is unknown, because an endpoint reports no usage.
    case uncounted(ModelRole)

    package var description: String {
      switch self {
      case .limit(let limit): limit.description
      case .uncounted(let role):
        "the \(role.rawValue)'s endpoint does not report token usage (`usage`), so `budget` cannot "
          + "be enforced: remove the budget, or this model's price"
      }
    }
  }

  package let ledger: Ledger
  private let amount: Double?
  private let prices: [ModelRole: TokenPrice]
  /// The limit on requests, and the roles whose requests go to the teacher.
  private let requests: (limit: Int?, roles: [ModelRole])
  private var spareRequests = Int.max

  /// The budget of a run.
  package init(_ settings: ServiceSettings, store: RunStore) {
    let teacherRoles = settings.teacherRoles
    func owner(_ role: ModelRole) -> ModelRole { teacherRoles.contains(role) ? .teacher : role }
    ledger = store.ledger
    amount = settings.budget
    prices = ModelRole.allCases.reduce(into: [:]) { $0[$1] = settings.endpoints[owner($1)]?.price }
    requests = (settings.requestLimit, teacherRoles)
    spareRequests = settings.spareRequests
  }

  /// The budget of one model, outside of a run.
  package init(
    _ ledger: Ledger, for role: ModelRole = .teacher, amount: Double?, price: TokenPrice?,
    requestsMax: Int?
  ) {
    self.ledger = ledger
    self.amount = amount
    requests = (requestsMax, [role])
    prices = price.map { [role: $0] } ?? [:]
  }

  /// - Throws: `KeyError` if the URL or the API key cannot be read.
  package func client(
    of endpoint: EndpointSettings, as role: ModelRole = .teacher,
    onNotice: @escaping @Sendable (String) -> Void
  ) throws -> ChatClient {
    let (url, key) = try endpoint.readCredentials()
    var address = ChatEndpoint(url: url, model: endpoint.model, key: key, options: endpoint.options)
    address.imageSide = endpoint.imageSide ?? .max
    address.pixelMapping = endpoint.pixelMapping
    let total = try ledger.totals()[role] ?? Ledger.Total()
    var options = ChatClient.Options()
    options.requestsMax = endpoint.requestsMax
    options.onNotice = onNotice
    options.stopsEarly = true
    options.hasAnswered = total.answers > 0
    // Each start also sends up to four checks.
    options.retriesMax = max(0, spareRequests - max(0, total.usage.requests - total.answers) - 4)
    // Another server of the same model may take other parameters.
    let server = Digest(hashing: "\(RedactedURL(url)) \(endpoint.model)".utf8)
    options.refused = try ledger.refusals(of: server)
    // If that fails, so does counting the next request.
    options.onRefusal = { [ledger] in try? ledger.keep(refusal: $0, of: server) }
    // Not by server: the ledger mixes the answers of all URLs that have this model's name.
    let modelFact = Ledger.reportedModelPrefix + endpoint.digest.hex
    options.requiresOneModel = ProcessInfo.processInfo.environment["COMD_ALLOW_MODEL_CHANGE"] != "1"
    options.reportedModel = try ledger.fact(modelFact)
    options.onReportedModel = { [ledger] in try? ledger.setFact(modelFact, $0) }
    return ChatClient(address, options)
  }

  /// A backend behind the ledger, which throws `End` instead of exceeding a limit.
  package func backend(_ backend: any Backend, as role: ModelRole) -> LedgerBackend {
    LedgerBackend(backend, as: role, ledger: ledger) { try check($0, for: role) }
  }

  /// About how many more answers the teacher's endpoint may be asked for, and the mean cost of one
  /// so far. Each is nil if nothing limits or prices them.
  package func outlook() throws -> (answers: Int?, cost: Double?) {
    guard let total = try ledger.totals()[.teacher] else { return (nil, nil) }
    let spent = prices[.teacher]?.cost(of: total.usage)
    let each = spent.map { $0 / Double(max(1, total.answers)) }
    var left = requests.limit.map { Double($0 - total.usage.requests) } ?? 1e12
    if let amount, let spent, let each, each > 0 { left = min(left, (amount - spent) / each) }
    return (left < 1e12 ? max(0, Int(0.97 * left) - 4) : nil, each)
  }

  /// For the run's status and report; nil if no endpoint was called.
  package func servers() throws -> [ServerTokens]? {
    let totals = try ledger.totals()
    let servers = ModelRole.allCases.compactMap { role in
      (totals[role]?.usage).map { used in
        ServerTokens(
          role: role.rawValue, requests: used.requests, promptTokens: used.promptTokens,
          replyTokens: used.replyTokens, cost: prices[role]?.cost(of: used))
      }
    }
    return servers.isEmpty ? nil : servers
  }

  /// Requests in flight, and the one to be sent, cost as much as the most expensive one so far.
  private func check(_ totals: [ModelRole: Ledger.Total], for asking: ModelRole) throws(End) {
    if let limit = requests.limit, requests.roles.contains(asking) {
      // The totals include the request that is to be sent.
      let sent = requests.roles.reduce(0) { $0 + (totals[$1]?.usage.requests ?? 0) } - 1
      if sent >= limit { throw .limit(.requests(sent: sent, limit: limit)) }
    }
    guard let amount else { return }
    let all = totals.values.reduce(into: TokenUsage()) { $0 += $1.usage }
    var cost = 0.0
    var before = 0.0
    for role in ModelRole.allCases {
      guard let price = prices[role], var used = totals[role]?.usage else { continue }
      // Until an answer has arrived, only requests that were killed lack their usage.
      if used.isUnknown, totals[role]?.answers != 0 { throw .uncounted(role) }
      // A role has no usage of its own before its first reply, but its requests are not free.
      if used.promptTokensMost == 0 {
        used += TokenUsage(most: (all.promptTokensMost, all.replyTokensMost))
      }
      let own = price.cost(of: used) ?? 0
      if role == asking { used.release() }
      cost = cost + own
      before = before + (price.cost(of: used) ?? 0)
    }
    if cost > amount { throw .limit(.budget(spent: before, limit: amount)) }
  }
}
