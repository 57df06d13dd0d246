public import ComdMessages
public import ComdSharedRules

// Which of the user's instructions the teacher answers, if the request limit does not cover all of
// them. This is not in the paper. The unit of selection is a request, which may have several
// questions about one image: see `Method.answerGroups`.

/// The candidates for one iteration's requests. Each element is the instructions of one request.
public struct CandidateDraw: Hashable, Sendable {
  /// The teacher answers these whatever the student thinks of them.
  public var random: [[InstructionDraft]]
  /// The student answers these, and the teacher gets the `toChoose` least certain ones. They are in
  /// random order.
  public var scored: [[InstructionDraft]]
  public var toChoose: Int
}

extension RequestPlan {
  /// The requests of each iteration that stay random under selection by margin: an eighth.
  public var randomRequests: Int { (perIteration + 7) / 8 }
}

extension Method {
  /// Draws the candidates from which an iteration selects the next one's instructions.
  ///
  /// The random shares of all iterations are set apart before the student chooses anything. Drawn
  /// from what it has left over, they would be easier than the user's instructions as a whole.
  ///
  /// - Parameters:
  ///   - count: the requests of the next iteration.
  ///   - used: the instructions that earlier iterations have taken.
  public func drawCandidates(
    forRequests count: Int, from plan: RequestPlan, used: Set<InstructionDraft>, iteration: Int
  ) -> CandidateDraw {
    var random = SeededRandom(seed: seed, "random shares")
    let requests = random.shuffled(answerGroups(of: plan.candidates.lazy.map(\.instruction)))
    func unused(_ requests: ArraySlice<[Int]>) -> [[InstructionDraft]] {
      requests.map { $0.map { plan.candidates[$0] }.filter { !used.contains($0) } }
        .filter { !$0.isEmpty }
    }
    guard selection == .margin else {
      let drawn = Array(unused(requests[...]).prefix(count))
      return CandidateDraw(random: drawn, scored: [], toChoose: 0)
    }

    let earlierShares = (iteration - 1) * plan.randomRequests
    let share = unused(requests.dropFirst(earlierShares).prefix(min(count, plan.randomRequests)))
    let others = unused(requests.dropFirst((iterations - 1) * plan.randomRequests))
    let toChoose = min(count - share.count, others.count)
    let sample = candidates(among: others, toSelect: toChoose, iteration: iteration)
    return CandidateDraw(random: share, scored: sample, toChoose: toChoose)
  }
}

/// A candidate request, once the student has answered its questions.
public struct ScoredCandidate: Hashable, Sendable {
  /// The mean `GenerationResult.margin` of its questions, in nats; infinite if none is known.
  public var margin: Float
  /// The skill of its least certain question.
  public var skill: String
  /// Names the near-duplicates of its image; nil without an image.
  public var imageGroup: String?

  public init(margin: Float, skill: String, imageGroup: String? = nil) {
    self.margin = margin
    self.skill = skill
    self.imageGroup = imageGroup
  }

  /// - Parameter answered: the questions that the student has answered, each with its margin, which
  ///   is infinite if it is unknown.
  /// - Precondition: there is at least one.
  public init(_ answered: [(question: Instruction, margin: Float)], imageGroup: String?) {
    guard let leastCertain = answered.min(by: { $0.margin < $1.margin }) else {
      preconditionFailure("a scored candidate has an answer")
    }
    let known = answered.map(\.margin).filter(\.isFinite)
    self.init(
      margin: known.isEmpty ? .infinity : known.reduce(0, +) / Float(known.count),
      skill: EvaluationQuestion(leastCertain.question).skill, imageGroup: imageGroup)
  }
}

/// Chooses the candidates with the smallest margins, but lets no skill and no group of similar
/// images take all requests.
///
/// A skill or a group that has the fraction p of the candidates gets at most √p of the requests: a
/// tenth of the candidates may take a third. These quotas give way if too few others are left.
///
/// - Parameter candidates: of two with the same margin, the earlier one is preferred.
/// - Returns: the indices of `count` candidates, or of all if there are fewer, in ascending order.
/// - Source: margin sampling, Scheffer et al. 2001.
public func leastCertain(_ count: Int, among candidates: [ScoredCandidate]) -> [Int] {
  func quotas(_ names: [String?]) -> [String?: Int] {
    Dictionary(grouping: names, by: \.self).mapValues { members in
      let fraction = Double(members.count) / Double(candidates.count)
      return Int((Double(count) * fraction.squareRoot()).rounded(.up))
    }
  }
  var skillQuotas = quotas(candidates.map(\.skill))
  var groupQuotas = quotas(candidates.map(\.imageGroup))
  var withinQuotas: [Int] = []
  var beyondQuotas: [Int] = []
  for index in candidates.indices.sorted(by: { candidates[$0].margin < candidates[$1].margin }) {
    let skill = candidates[index].skill
    let group = candidates[index].imageGroup
    if skillQuotas[skill] == 0 || groupQuotas[group] == 0 {
      beyondQuotas.append(index)
      continue
    }
    skillQuotas[skill]? -= 1
    groupQuotas[group]? -= 1
    withinQuotas.append(index)
  }
  return (withinQuotas + beyondQuotas).prefix(count).sorted()
}
