import ComdDomain

// Active learning, which is not in the paper: the student answers more candidates than the run can
// afford, and the teacher answers those on which the student is least sure.

/// How candidates are chosen for the teacher: `method.selection` in `cluster.yaml`.
public enum SelectionRule: String, Hashable, Codable, Sendable, CaseIterable {
  /// The student is not asked.
  case random
  /// The smallest `GenerationResult.margin` first.
  case margin

  /// Chooses `count` candidates, or all if there are fewer.
  ///
  /// - Parameters:
  ///   - margins: by the candidate's index. An unknown margin is `.infinity`.
  ///   - seed: breaks ties.
  /// - Returns: indices, in ascending order.
  public func select(_ count: Int, margins: [Int: Float], seed: UInt64) -> [Int] {
    var random = SeededRandom(seed: seed, "ties")
    let order = random.shuffled(margins.sorted { $0.key < $1.key })
    let ranked = self == .random ? order : order.sorted { $0.value < $1.value }
    return ranked.prefix(count).map(\.key).sorted()
  }
}

/// How a limit on requests is divided among the iterations.
///
/// If it covers the user's instructions, the first iteration takes them all, and the others share
/// the rest for augmentation, unless a share is below a tenth of the first: that is not worth
/// another round of fine-tuning. Otherwise every iteration takes an equal number of them.
///
/// With a judge, the first iteration takes as many as leave enough to judge them, and to augment as
/// many in each later one. There are no candidates.
public struct RequestShares: Hashable, Sendable {
  /// The user's instructions that the teacher answers in the first iteration.
  public var first: Int
  /// The requests of each later iteration.
  public var perIteration: Int
  /// How many of the user's other instructions are kept as candidates.
  public var candidates: Int

  /// - Parameters:
  ///   - requests: those that are left for training data.
  ///   - given: the user's instructions that have no answer yet.
  public init(_ requests: Int, given: Int, method: Method) {
    let requests = max(0, requests)
    let later = max(0, method.iterations - 1)
    if method.paysJudge {
      var fits = 0
      var exceeds = min(given, requests) + 1
      while exceeds - fits > 1 {
        let count = (fits + exceeds) / 2
        if method.requestsWithJudge(first: count) <= requests {
          fits = count
        } else {
          exceeds = count
        }
      }
      first = fits
      perIteration = 2 * fits
      candidates = 0
    } else if given <= requests {
      let share = (requests - given) / max(1, later)
      first = given
      perIteration = 10 * share < given ? 0 : share
      candidates = 0
    } else {
      perIteration = requests / (later + 1)
      first = requests - later * perIteration
      candidates = min(given - first, method.candidateCount(for: later * perIteration))
    }
  }
}

/// What the later iterations of a run with a limit on requests may ask. It is fixed at the start.
public struct RequestPlan: Hashable, Codable, Sendable {
  /// See `RequestShares`.
  public var perIteration: Int
  /// The user's instructions that are neither in the first iteration nor in the validation set.
  public var candidates: [InstructionDraft]

  public init(perIteration: Int, candidates: [InstructionDraft]) {
    self.perIteration = perIteration
    self.candidates = candidates
  }
}

extension Method {
  public static let defaultCandidatesPerAnswer = 8
  public static let candidatesPerAnswerRange = 1...100_000

  /// How many candidates the student scores to select this many.
  fileprivate func candidateCount(for answers: Int) -> Int {
    answers * (candidatesPerAnswer ?? Self.defaultCandidatesPerAnswer)
  }

  /// The most requests of a run that starts with this many instructions, and adds as many in each
  /// later iteration. Every judgement takes one in each order.
  public func requestsWithJudge(first: Int) -> Int {
    let trial = checksJudge ? 2 * min(first, JudgeTrial.pairsRange.upperBound) : 0
    return (0..<iterations).reduce(2 * trial) { sum, earlier in
      sum + (earlier == 0 ? first : 2 * first)
        + 2 * judgeAttempts * assessedCount(in: earlier + 1, cache: (earlier + 1) * first)
    }
  }

  /// The augmentor's half of an iteration's requests; the teacher's answers need the other.
  public func sourcesMax(requests: Int?) -> Int { requests.map { $0 / 2 } ?? .max }

  /// Draws the first iteration's instructions at random, and the candidates for the others.
  ///
  /// - Parameters:
  ///   - requests: those that are left for training data.
  ///   - isFree: whether an instruction needs no request. The first iteration has all of those.
  /// - Returns: both in the order of `given`.
  public func plan(
    _ requests: Int, for given: [InstructionDraft], isFree: (InstructionDraft) -> Bool
  ) -> (first: [InstructionDraft], plan: RequestPlan) {
    var random = SeededRandom(seed: Seeds(run: seed).selection(iteration: 0))
    let paid = random.shuffled(given.indices.filter { !isFree(given[$0]) })
    let shares = RequestShares(requests, given: paid.count, method: self)
    let rest = paid.dropFirst(shares.first)
    let later = Set(rest)
    let candidates = rest.prefix(shares.candidates).sorted()
    return (
      given.indices.filter { !later.contains($0) }.map { given[$0] },
      RequestPlan(perIteration: shares.perIteration, candidates: candidates.map { given[$0] })
    )
  }

  /// Draws the candidates that the student answers in an iteration.
  ///
  /// - Parameters:
  ///   - unused: the candidates that no earlier iteration has selected.
  ///   - selected: how many of them this iteration will select.
  /// - Returns: a random sample of `unused`, in its order.
  public func candidates<Candidate>(
    among unused: [Candidate], toSelect selected: Int, iteration: Int
  )
    -> [Candidate]
  {
    var random = SeededRandom(seed: Seeds(run: seed).selection(iteration: iteration))
    let sample = random.shuffled(Array(unused.indices)).prefix(candidateCount(for: selected))
    return sample.sorted().map { unused[$0] }
  }
}
