import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// Selects which of the user's instructions the teacher answers, if the request limit does not
/// cover all of them.
struct InstructionSelector {
  /// The fact of a phase `selecting`.
  private struct Outcome: Codable {
    /// How many instructions at the start of the next tuning pool were drawn at random.
    var randomInstructions: Int
  }

  private let run: RunContext
  private let inputs: RunInputs
  private let plan: RequestPlan?
  private let allowance: IterationAllowance

  private var method: Method { inputs.settings.method }

  init(_ run: RunContext, _ inputs: RunInputs, data: InstructionData) {
    self.run = run
    self.inputs = inputs
    plan = data.plan.requests
    allowance = data.allowance
  }

  /// Selects the next iteration's instructions: a random share, and those on which the student has
  /// the smallest margins. With `method.selection: random`, the student is not asked.
  ///
  /// - Returns: the selected instructions, with their ids; none if no candidate or request is left.
  func selectInstructions(for student: Digest, after pools: Pools, iteration: Int) async throws
    -> [Instruction]
  {
    guard let plan, !plan.candidates.isEmpty else { return [] }
    let _: Outcome = try await run.phase(.selecting(iteration)) {
      // The teacher would answer none of them.
      if try run.store.fact(Fact.reachedLimit) != nil { return Outcome(randomInstructions: 0) }
      let hasFailedLists = try run.store.listTrial()?.isPassed == false
      let draw = (hasFailedLists ? method.withoutAnswerLists : method).drawCandidates(
        forRequests: try allowance.selection(in: iteration, pools), from: plan,
        used: Set(pools.cache.map(InstructionDraft.init)), iteration: iteration)
      let random = Array(draw.random.joined())
      let chosen = try await choose(from: draw, by: student, iteration: iteration)
      var next = pools
      next.refresh(with: random + chosen.joined())
      try run.record([.instructions(Array(next.tuning), iteration: iteration + 1)])
      return Outcome(randomInstructions: random.count)
    }
    return try run.store.tuningPool(of: iteration + 1, after: pools)
  }

  /// The instructions of the tuning pool that the student has not chosen, in random order. The
  /// first pool is all random, so a sample of it takes their place.
  func randomShare(of pools: Pools, iteration: Int) throws -> [Instruction] {
    var random = SeededRandom(seed: Seeds(run: method.seed).lastAssessed)
    let outcome: Outcome? = try run.store.value(RunPhase.selecting(iteration - 1).name)
    if let outcome {
      return random.shuffled(Array(pools.tuning.prefix(max(0, outcome.randomInstructions))))
    }
    let requests = random.shuffled(method.answerGroups(of: pools.cache))
    let sample = requests.prefix(plan?.randomRequests ?? 0).joined()
    return random.shuffled(sample.map { pools.cache[$0] })
  }

  /// The requests on which the student is least certain. It never chooses one that it has failed to
  /// answer.
  private func choose(from draw: CandidateDraw, by student: Digest, iteration: Int) async throws
    -> [[InstructionDraft]]
  {
    guard draw.toChoose < draw.scored.count else { return draw.scored }
    // The questions about an image follow each other, so that they share its KV cache.
    let questions = draw.scored.joined().map(\.instruction)
    let margins = try await run.margins(of: questions, iteration: iteration, record: \.record) {
      [inputs] in inputs.requests.scoring(of: $0, by: student)
    }
    var answered: [AnsweredRequest] = []
    var position = 0
    for request in draw.scored {
      let answers = (position..<position + request.count).compactMap { index in
        margins[index].map { (question: questions[index], margin: $0) }
      }
      position += request.count
      if !answers.isEmpty { answered.append((request, answers)) }
    }

    // Comparing images takes quadratic time. The candidates are in random order, so each block of
    // them is a fair sample, and gets its share of the requests.
    let blockSize = Preparation.comparedImagesMax
    let blocks = (answered.count + blockSize - 1) / blockSize
    return (0..<blocks).flatMap { block in
      func part(of count: Int) -> Range<Int> {
        count * block / blocks..<count * (block + 1) / blocks
      }
      let requests = Array(answered[part(of: answered.count)])
      return choose(part(of: draw.toChoose).count, among: requests)
    }
  }

  private typealias AnsweredRequest = (
    instructions: [InstructionDraft], answers: [(question: Instruction, margin: Float)]
  )

  private func choose(_ count: Int, among requests: [AnsweredRequest]) -> [[InstructionDraft]] {
    let images = requests.map { $0.instructions[0].images.last }
    let groups = inputs.preparation.groupsOfLookalikes(among: Set(images.compactMap(\.self)))
    let candidates = zip(requests, images).map { request, image in
      ScoredCandidate(request.answers, imageGroup: image.map { groups[$0] ?? $0.hex })
    }
    return leastCertain(count, among: candidates).map { requests[$0].instructions }
  }
}
