import ComdBasics

/// Requests with constrained decoding. Each is split into one request per reachable branch of its
/// token tree. These share the prompt, so each computes only a few tokens of its own.
struct ConstrainedRequests {
  struct Entry {
    var tree: TokenTree
    var temperature: Double
    /// Excludes the tokens of branches.
    var promptTokens: Int
    /// Makes the request for a branch; its id is assigned later.
    var request: (TokenTree.Branch) -> RunningRequest
    /// The result of each finished branch, by its index.
    var known: [Int: TokenTree.BranchResult] = [:]
    /// Branches that are being computed, by request id.
    var asked: [Int: Int] = [:]
    /// The cost of the finished branches.
    var cost = WorkCost()

    /// The temperature of `GeneratedAnswer.choiceLogprobs`.
    fileprivate var reportedTemperature: Double { temperature > 0 ? temperature : 1 }
  }

  /// What to do after a branch has ended.
  enum Outcome {
    /// Run these further branches; empty while others are still running.
    case continues([RunningRequest])
    case ended(Generator.Ended)
  }

  private var entries: [Int: Entry] = [:]
  /// Branch requests have negative ids, which callers never use.
  private var lastID = 0

  /// Whether an id is that of a branch's request, and not one that a caller has chosen.
  static func isBranch(_ id: Int) -> Bool { id < 0 }

  func contains(_ id: Int) -> Bool { entries[id] != nil }

  /// - Returns: the requests for its first branches.
  mutating func begin(_ id: Int, _ entry: Entry) -> [RunningRequest] {
    entries[id] = entry
    return askFurther(id)
  }

  /// - Returns: the branch requests to cancel as well.
  mutating func cancel(_ id: Int) -> [Int] {
    entries.removeValue(forKey: id).map { Array($0.asked.keys) } ?? []
  }

  /// Records the result of a branch; returns nil if its request is no longer active. The caller
  /// must cancel a request that has ended.
  mutating func take(
    _ request: Int, _ result: Result<GeneratedAnswer, any Error>, _ cost: WorkCost
  ) -> Outcome? {
    guard let id = entries.first(where: { $0.value.asked[request] != nil })?.key,
      let branch = entries[id]?.asked.removeValue(forKey: request)
    else { return nil }
    guard case .success(let answer) = result else {
      return .ended(Generator.Ended(id: id, result: result, cost: cost))
    }
    entries[id]?.cost += cost
    entries[id]?.known[branch] = .computed(answer.probabilities)
    let further = askFurther(id)
    guard let entry = entries[id] else { return nil }
    if !entry.asked.isEmpty { return .continues(further) }
    var whole = GeneratedAnswer(tokens: [], stop: .stopToken, promptTokens: entry.promptTokens)
    let known = entry.tree.branches.indices.map { entry.known[$0]?.logProbabilities }
    whole.probabilities = entry.tree.probabilities(known, temperature: entry.temperature)
    let reported = entry.tree.probabilities(known, temperature: entry.reportedTemperature)
    whole.choiceLogprobs = reported.map { PortableMath.log($0) }
    return .ended(Generator.Ended(id: id, result: .success(whole), cost: entry.cost))
  }

  /// Requests for new branches, once it is known that the model may reach them.
  private mutating func askFurther(_ id: Int) -> [RunningRequest] {
    guard var entry = entries[id] else { return [] }
    var new: [RunningRequest] = []
    let underWay = Set(entry.asked.values)
    for (index, branch) in entry.tree.branches.enumerated()
    where entry.known[index] == nil && !underWay.contains(index) {
      guard let chance = entry.tree.chance(of: index, entry.known, entry.temperature),
        let reported = entry.tree.chance(of: index, entry.known, entry.reportedTemperature)
      else { continue }
      guard max(chance, reported) >= TokenTree.chanceMin else {
        entry.known[index] = .pruned
        continue
      }
      lastID -= 1
      var request = entry.request(branch)
      request.id = lastID
      request.candidates = branch.next
      // Only the first branch prefills the prompt; the others' few tokens are not worth caching.
      request.sharesPrompt = entry.known.isEmpty && entry.asked.isEmpty
      entry.asked[lastID] = index
      new.append(request)
    }
    entries[id] = entry
    return new
  }
}
