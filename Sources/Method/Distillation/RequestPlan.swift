import ComdDomain

// How a limit on requests is divided among the iterations and the roles. The paper has no limit.

/// The first division of a limit, which depends only on the number of the user's instructions.
///
/// If the limit covers those, the first iteration takes them all, and the others share the rest for
/// augmentation, unless a share is below a tenth of the first: that is not worth another round of
/// fine-tuning. Otherwise every iteration takes an equal number of them.
///
/// If the user has asked for a judge, the first iteration takes at most an equal share, so that
/// requests are left for judging and augmenting. There are then no candidates.
public struct RequestShares: Hashable, Sendable {
  /// The requests for the user's instructions in the first iteration.
  public var first: Int
  /// The requests of each later iteration.
  public var perIteration: Int
  /// The requests for those of the user's other instructions that are kept as candidates.
  public var candidates: Int

  /// - Parameters:
  ///   - requests: those that are left for training data.
  ///   - given: the requests that it would take to answer all of the user's instructions.
  public init(_ requests: Int, given: Int, method: Method) {
    let requests = max(0, requests - method.requestsReservedForJudge)
    let later = max(0, method.iterations - 1)
    if method.judgesShortAnswers {
      first = min(given, requests / (later + 1))
      perIteration = (requests - first) / max(1, later)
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

/// What a run with a limit on requests may ask. It is fixed at the start.
public struct RequestPlan: Hashable, Codable, Sendable {
  /// The requests to teacher, judge and augmentor, apart from those for validation and benchmarks.
  public var total: Int
  /// See `RequestShares`. A run that augments also gets what earlier iterations have not used.
  public var perIteration: Int
  /// The user's instructions that are neither in the first iteration nor in the validation set.
  public var candidates: [InstructionDraft]
  /// The requests, beside `total`, with which a `ListTrial` asks questions again. They are left for
  /// training data if the teacher writes no lists.
  public var listChecks = 0

  public init(total: Int, perIteration: Int, candidates: [InstructionDraft]) {
    self.total = total
    self.perIteration = perIteration
    self.candidates = candidates
  }

  /// Whether requests are left to write a new instruction, and to answer it.
  public var augments: Bool { candidates.isEmpty && perIteration >= 2 }
}

extension Method {
  /// The most requests for assessing one instruction.
  public var requestsPerAssessment: Int { PresentationOrder.allCases.count * judgeAttempts }

  /// The most requests of the judge's trial.
  public var requestsForJudgeTrial: Int { checksJudge ? JudgeTrial.requestsMax : 0 }

  /// What the last iteration keeps for a judge that the user has asked for.
  public var requestsForLastAssessment: Int {
    judgesShortAnswers ? requestsPerAssessment * Self.reportedAssessments.lowerBound : 0
  }

  /// What a limit keeps back at the start, for a judge that the user has asked for.
  public var requestsReservedForJudge: Int {
    judgesShortAnswers ? requestsForJudgeTrial + requestsForLastAssessment : 0
  }

  /// The most that the judge gets of an iteration's requests. The paper's rule needs more, because
  /// it writes at most one instruction for each one that is judged.
  public func judgeShare(of requests: Int) -> Int { requests / (minNewInstructions == nil ? 4 : 2) }

  /// How many instructions can be both written and answered with these requests.
  public func newInstructions(forRequests requests: Int) -> Int {
    if writesAnswers { return requests * answersPerRequest }
    return requests * instructionsPerRequest / (instructionsPerRequest + 1)
  }

  /// Draws the first iteration's instructions at random, and the candidates for the others. Those
  /// that share a request are drawn together.
  ///
  /// - Parameters:
  ///   - requests: those that are left for training data.
  ///   - isFree: whether an instruction needs no request. The first iteration has all of those.
  /// - Returns: both in the order of `given`.
  public func plan(
    _ requests: Int, for given: [InstructionDraft], isFree: (InstructionDraft) -> Bool
  ) -> (first: [InstructionDraft], plan: RequestPlan) {
    var random = SeededRandom(seed: Seeds(run: seed).selection(iteration: 0))
    let paid = given.indices.filter { !isFree(given[$0]) }
    let groups = random.shuffled(answerGroups(of: paid.lazy.map { given[$0].instruction }))
    let shares = RequestShares(requests, given: groups.count, method: self)
    let rest = groups.dropFirst(shares.first)
    let later = Set(rest.joined().map { paid[$0] })
    let candidates = rest.prefix(shares.candidates).joined().sorted().map { given[paid[$0]] }
    return (
      given.indices.filter { !later.contains($0) }.map { given[$0] },
      RequestPlan(total: requests, perIteration: shares.perIteration, candidates: candidates)
    )
  }
}
