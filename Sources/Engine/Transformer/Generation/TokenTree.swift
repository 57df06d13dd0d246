import ComdBasics

/// The replies that constrained decoding allows, as a tree of their tokens.
///
/// The model runs only at branches, where more than one continuation is allowed. All others
/// have probability 0, so the probabilities at a branch are normalised. Where a reply may either
/// end or continue (`7 1` and `7 10`), each continuing token has its probability among all tokens,
/// and the end has the rest, whatever text the model would write after it.
public struct TokenTree: Sendable {
  public enum Scoring: Sendable {
    /// The probability that constrained decoding writes a reply, as described above.
    case branches
    /// The probability of all tokens of a reply, normalized over the replies. The model runs after
    /// every prefix, so a reply gets no credit for other words that begin with its first token.
    /// Needs a temperature above 0.
    case sequences
  }

  /// A point at which more than one continuation is allowed.
  struct Branch: Hashable, Sendable {
    /// The tokens of the reply so far.
    var prefix: [Int32]
    /// The tokens that may follow, ascending.
    var next: [Int32]
    /// Whether a whole reply ends here.
    var mayEnd: Bool
  }

  let branches: [Branch]
  private let replies: [[Int32]]
  private let scoring: Scoring

  /// - Parameter replies: the tokens of each.
  /// - Returns: nil if there are no replies, or if one is empty.
  public init?(_ replies: [[Int32]], scoring: Scoring = .branches) {
    guard let first = replies.first?.first, replies.allSatisfy({ !$0.isEmpty }) else { return nil }
    self.replies = replies
    self.scoring = scoring
    var next: [[Int32]: Set<Int32>] = [:]
    for reply in replies {
      for place in reply.indices { next[Array(reply[..<place]), default: []].insert(reply[place]) }
    }
    let whole = Set(replies)
    let branches = next.compactMap { prefix, tokens -> Branch? in
      let mayEnd = whole.contains(prefix)
      guard tokens.count > 1 || mayEnd || scoring == .sequences else { return nil }
      return Branch(prefix: prefix, next: tokens.sorted(), mayEnd: mayEnd)
    }.sorted { $0.prefix.lexicographicallyPrecedes($1.prefix) }
    // A single reply is certain, but is run anyway, so that every request ends in the same way.
    let root = Branch(prefix: [], next: [first], mayEnd: false)
    self.branches = branches.isEmpty ? [root] : branches
  }

  /// Branches below this probability are pruned: they barely affect the expected value.
  static let chanceMin = 0.001

  /// The probability that the model reaches a branch.
  ///
  /// What has become of a branch that needs no more computation.
  enum BranchResult {
    /// The log probability of each of the branch's `next` tokens.
    case computed([Double])
    /// The model is so unlikely to reach the branch that it was not computed.
    case pruned

    var logProbabilities: [Double]? {
      switch self {
      case .computed(let values): values
      case .pruned: nil
      }
    }
  }

  /// The probability that the model reaches a branch.
  ///
  /// - Parameter known: the results of earlier branches, by their index.
  /// - Returns: nil if an earlier branch on the path is not known yet.
  func chance(of branch: Int, _ known: [Int: BranchResult], _ temperature: Double) -> Double? {
    // Nothing is pruned; all branches wait for the first, which prefills the prompt.
    if scoring == .sequences { return branch == 0 || known[0] != nil ? 1 : nil }
    let prefix = branches[branch].prefix
    var chance = 1.0
    for (index, earlier) in branches.enumerated()
    where earlier.prefix.count < prefix.count && prefix.starts(with: earlier.prefix) {
      guard let result = known[index] else { return nil }
      guard case .computed(let values) = result,
        let place = earlier.next.firstIndex(of: prefix[earlier.prefix.count])
      else { return 0 }
      chance *= weights(values, mayEnd: earlier.mayEnd, temperature).next[place]
    }
    return chance
  }

  /// The probability of each reply; two with the same tokens share theirs.
  ///
  /// - Parameters:
  ///   - logProbabilities: of each branch's `next`, among all tokens; nil for a branch that is
  ///     practically never reached, where all continuations count as equally likely.
  ///   - temperature: 1 keeps the model's probabilities, 0 takes the argmax at each branch.
  /// - Returns: in the order of the replies; the sum is 1.
  func probabilities(_ logProbabilities: [[Double]?], temperature: Double = 1) -> [Double] {
    precondition(logProbabilities.count == branches.count, "\(branches.count) branches expected")
    var following: [[Int32]: [Int32: Double]] = [:]
    var ending: [[Int32]: Double] = [:]
    for (branch, values) in zip(branches, logProbabilities) {
      let alike = 1 / Double(branch.next.count + (branch.mayEnd ? 1 : 0))
      let found =
        values.map { weights($0, mayEnd: branch.mayEnd, temperature) }
        ?? (next: branch.next.map { _ in alike }, end: branch.mayEnd ? alike : 0)
      following[branch.prefix] = Dictionary(uniqueKeysWithValues: zip(branch.next, found.next))
      ending[branch.prefix] = found.end
    }
    let shared = replies.reduce(into: [:]) { $0[$1, default: 0.0] += 1 }
    let all = replies.map { reply in
      let steps = reply.indices.reduce(1.0) { product, place in
        product * (following[Array(reply[..<place])]?[reply[place]] ?? 1)
      }
      return steps * (ending[reply] ?? 1) / (shared[reply] ?? 1)
    }
    guard scoring == .sequences else { return all }
    let positive = all.map { max($0, .leastNormalMagnitude) }
    let sum = positive.reduce(0, +)
    return positive.map { $0 / sum }
  }

  /// The probability of each reply, for an engine that has scored all tokens of all replies.
  ///
  /// - Parameter logprobs: for each reply, the logprob of each of its tokens, among all tokens.
  public func probabilities(fromTokenLogprobs logprobs: [[Double]], temperature: Double) -> [Double]
  {
    var known: [[Int32]: Double] = [:]
    for (reply, values) in zip(replies, logprobs) {
      for (place, value) in zip(reply.indices, values) { known[Array(reply[...place])] = value }
    }
    let atBranches = branches.map { branch in
      branch.next.map { known[branch.prefix + [$0]] ?? -.infinity }
    }
    return probabilities(atBranches, temperature: temperature)
  }

  /// The probabilities of each next token and of the end at this temperature.
  private func weights(
    _ values: [Double], mayEnd: Bool, _ temperature: Double
  ) -> (next: [Double], end: Double) {
    let others = 1 - values.reduce(0) { $0 + PortableMath.exp($1) }
    let all = values + (mayEnd ? [PortableMath.log(max(others, .leastNormalMagnitude))] : [])
    if scoring == .sequences {
      return (
        values.map { PortableMath.exp($0 / temperature) },
        mayEnd ? PortableMath.exp(all[values.count] / temperature) : 0
      )
    }
    // Relative to the largest, so that tokens that are all unlikely do not underflow.
    let largest = all.max() ?? 0
    let weights = all.map { value in
      temperature == 0
        ? (value == largest ? 1 : 0) : PortableMath.exp((value - largest) / temperature)
    }
    let sum = weights.reduce(0, +)
    let shares = weights.map { $0 / sum }
    return mayEnd ? (shares.dropLast(), shares[shares.count - 1]) : (shares, 0)
  }
}
