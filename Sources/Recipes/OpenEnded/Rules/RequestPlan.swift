import ComdMessages
public import ComdSharedRules

// How a limit on requests is divided among the iterations and the roles. The paper has no limit.

extension RequestShares {
  /// Keeps back what the judge needs.
  public init(_ requests: Int, given: Int, method: Method) {
    self.init(requests, given: given, reserved: method.requestsReservedForJudge, method: method)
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
  /// The limit for which the plan was made; nil if 4.0 has made it.
  public var limit: Int?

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

extension Method {
  /// An estimate of how many instructions the augmentor adds to each iteration after the first, if
  /// all of them are admitted.
  ///
  /// - Parameters:
  ///   - first: the instructions of the first iteration.
  ///   - requests: those that they take; nil if each takes one.
  ///   - images: those that new instructions may be about.
  public func laterInstructions(after first: Int, requests: Int?, images: Int) -> [Int] {
    let shares = maxTeacherRequests.map {
      RequestShares($0, given: requests ?? first, method: self)
    }
    var counts: [Int] = []
    var cache = first
    while counts.count + 1 < iterations, shares?.perIteration != 0 {
      var count = addedInstructions(to: cache, first: first, shares)
      if writesAnswers { count = min(count, newInstructionsMax(pool: cache, images: images)) }
      counts.append(count)
      cache += count
    }
    return counts
  }

  private func addedInstructions(to cache: Int, first: Int, _ shares: RequestShares?) -> Int {
    guard let shares else { return min(cache, minNewInstructions ?? first) }
    let forJudge = judgesShortAnswers ? judgeShare(of: shares.perIteration) : 0
    let affordable = newInstructions(forRequests: shares.perIteration - forJudge)
    return instructionsPerRequest > 1 ? affordable : min(cache, affordable)
  }
}
