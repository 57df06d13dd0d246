import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// The teacher's answers to instructions. With `method.answers: references`, an instruction's own
/// answer takes the teacher's place, both for training and for the judge.
struct InstructionTeacher {
  private let run: RunContext
  private let inputs: RunInputs
  private let allowance: IterationAllowance
  private let examples: UserExamples
  private let plan: InstructionPlan
  private let overlap: Overlap

  private var method: Method { inputs.settings.method }

  init(_ run: RunContext, _ inputs: RunInputs, data: InstructionData) {
    self.run = run
    self.inputs = inputs
    allowance = data.allowance
    examples = data.plan.userExamples
    plan = data.plan
    overlap = Overlap(run, inputs, plan: data.plan)
  }

  /// Answers the tuning pool. Questions about the same image share a request, and what is still
  /// without an answer after that has one to itself.
  ///
  /// - Returns: the pools with the follow-ups that these answers have made it possible to ask.
  /// - Source: Li et al. 2023, section 3.3.1.
  func answer(_ pools: Pools, iteration: Int) async throws -> Pools {
    try await run.phase(.answering(iteration)) {
      let asked = asked(in: pools)
      try await overlap.encode(pools.tuning.flatMap(\.images))
      try await answerInLists(asked, iteration: iteration)

      let listed = try run.store.listedAnswers()
      let open = asked.filter { listed[$0.id] == nil }
      // A conversation that the teacher has written has its follow-ups already.
      let continued = asked.filter {
        listed[$0.id] != nil && ($0.record != nil || !method.writesAnswers)
      }
      let allowed = try allowance.singleAnswers(in: iteration, pools)
      let singles = await affordable(
        open, within: allowed.map { max(0, $0 - examples.followUpCount(of: continued)) }, in: pools)
      let requests = Requests(.teacherAnswers, about: singles[...], inputs.requests.teacherAnswer)
      try await run.askTeacher(requests, given: pools.tuning.count - open.count)
      try await FollowUps(run, inputs, examples).askForTraining(
        after: continued + singles, in: pools, iteration: iteration,
        limit: allowed.map { $0 - singles.count }, answer: storedAnswer)
      if iteration == method.iterations { try await tellOfUncoveredImages(in: pools) }
    }
    guard let first: Int64 = try run.store.value(Fact.firstFollowUp(iteration: iteration)) else {
      return pools
    }
    let followUps = try run.store.instructions(iteration: iteration).filter {
      $0.id.number >= first
    }
    var extended = pools
    extended.extend(with: followUps.map(InstructionDraft.init))
    return extended
  }

  private func asked(in pools: Pools) -> [Instruction] {
    plan.unanswered(pools.tuning.filter(inputs.settings.asksTeacher))
  }

  /// Prefetches the answers to the user's instructions, in a run that completes them with lists.
  ///
  /// - Parameter givingUp: the most single answers that the limit may turn out not to cover.
  func prefetchAnswers(to imported: Pools, givingUp: Int) async throws {
    let asked = asked(in: imported)
    let lists = questionLists(of: asked)
    try await overlap.prefetch(requests(for: lists, iteration: 1))
    let singles = firstSingles(among: asked).dropLast(givingUp)
    try await overlap.prefetch(
      Requests(.teacherAnswers, about: singles, inputs.requests.teacherAnswer))
  }

  /// The user's instructions that get a request to themselves before any other does, in random
  /// order. There are such only if the plan covers all of them, and none has follow-ups.
  private func firstSingles(among asked: [Instruction]) -> [Instruction] {
    let given = asked.filter { $0.record != nil }
    guard plan.firstPoolRequests > 0, examples.general.isEmpty,
      examples.followUpCount(of: given) == 0
    else { return [] }
    let singles = method.answerGroups(of: given).filter { $0.count == 1 }.map { given[$0[0]] }
    var random = SeededRandom(seed: method.seed, "first single answers")
    return random.shuffled(singles)
  }

  private func tellOfUncoveredImages(in pools: Pools) async throws {
    let asked = pools.cache.filter(examples.isForEveryImage)
    guard let example = asked.first else { return }
    let covered = try Set(asked.filter { try storedAnswer(to: $0) != nil }.map(\.images)).count
    let shown = pools.cache.filter { $0.images.count == 1 }.flatMap(\.images)
    let images = Set(shown + plan.freshImages)
    guard covered < images.count else { return }
    await run.show(
      .notice(
        "\(excerpt(example.text).debugDescription) is for every image, but has an answer for only "
          + "\(covered) of \(images.count): a new run with a higher --max-teacher-requests "
          + "covers more"
      ))
  }

  /// The answer that the student's is compared with; nil if its job has no result, or if the
  /// reply has nothing but reasoning.
  func storedAnswer(to instruction: Instruction) throws -> String? {
    if let reference = reference(of: instruction) { return reference }
    if let listed = try run.store.listedAnswer(to: instruction.id) { return listed }
    let reply = try run.store.result(of: JobArray.teacherAnswers[instruction.id.jobIndex])
    return reply.flatMap { withoutReasoning($0.text) }
  }

  /// The answers for an iteration's fine-tuning, before the filters.
  struct Answers {
    /// The teacher's, without the reasoning that a worker may have left in them.
    var taught: [AnsweredInstruction]
    /// The user's own.
    var given: [AnsweredInstruction]

    var all: [AnsweredInstruction] { taught + given }
  }

  func answers(to pools: Pools) throws -> Answers {
    let instructions = method.trainsOnAllInstructions ? pools.cache[...] : pools.tuning
    let given = instructions.compactMap { instruction in
      reference(of: instruction).map { AnsweredInstruction(instruction, answer: $0) }
    }
    return Answers(taught: try run.store.teacherAnswers(to: instructions), given: given)
  }

  /// The answers that an iteration trains on. Only the teacher's have to pass the filters.
  func accepted(of answers: Answers, noting skips: inout SkipReport) throws -> [AnsweredInstruction]
  {
    skips.total = answers.taught.count + answers.given.count
    try run.store.setFact(Fact.answered(iteration: skips.training.iteration), "\(skips.total)")
    let filtering = AnswerFiltering(inputs.preparation)
    return try filtering.accepted(of: answers.taught, noting: &skips) + answers.given
  }

  private func reference(of instruction: Instruction) -> String? {
    inputs.settings.answers == .references ? instruction.reference : nil
  }

  /// What the teacher has written has had its chance of an answer in a list.
  private func questionLists(of instructions: [Instruction]) -> [QuestionList] {
    method.questionLists(of: instructions.filter { $0.record != nil || !method.writesAnswers })
  }

  private func requests(for lists: [QuestionList], iteration: Int) -> Requests {
    Requests(
      .listedAnswers(iteration: iteration), for: lists, index: \.index,
      record: \.questions[0].record
    ) { [inputs] in inputs.requests.teacherAnswers(to: $0) }
  }

  /// Records the answers that lists give. The questions of a failed list are asked singly.
  private func answerInLists(_ instructions: [Instruction], iteration: Int) async throws {
    let lists = questionLists(of: instructions)
    if lists.isEmpty { return }
    func ask(_ count: Int, as stage: Stage, maxMissing: Int) async throws -> [ListedAnswer] {
      let sent = Array(lists.prefix(count))
      let requests = requests(for: sent, iteration: iteration)
      let limit = try await run.ask(
        requests, as: stage, toleratesFailures: true, maxMissing: maxMissing)
      if let limit { try run.store.setFact(Fact.reachedLimit, limit.name) }
      let replies = try run.store.results(of: requests.array)
      return sent.flatMap { $0.answers(in: replies[$0.index]) }
    }

    // A limit says nothing about the teacher.
    let trial = try await ListTester(run, inputs).trial(on: lists.count) { count, stage in
      try await ask(count, as: stage, maxMissing: 0)
    }
    guard trial.isPassed else { return }
    let stage = Stage("Asking the teacher", unit: "lists")
    let listed = try await ask(lists.count, as: stage, maxMissing: lists.count)
    try run.record(
      listed.compactMap { entry in entry.answer.map { .listedAnswer(to: entry.instruction.id, $0) }
      })
  }

  /// A random sample, if the limit on requests does not cover all of these and their follow-ups.
  /// It begins with `firstSingles`. Examples that name no image are in their order of priority, so
  /// the first ones are taken.
  private func affordable(_ instructions: [Instruction], within allowed: Int?, in pools: Pools)
    async -> [Instruction]
  {
    guard var remaining = allowed,
      remaining < instructions.count + examples.followUpCount(of: instructions)
    else { return instructions }
    var random = SeededRandom(seed: method.seed, "unanswered for the verdict")
    let open = Set(instructions.map(\.id))
    let first = firstSingles(among: asked(in: pools)).filter { open.contains($0.id) }
    let rest = open.subtracting(first.map(\.id))
    let others = instructions.filter { rest.contains($0.id) }
    let order = first + (examples.general.isEmpty ? random.shuffled(others).reversed() : others)
    let sample = order.prefix { instruction in
      remaining -= 1 + examples.followUpCount(of: [instruction])
      return remaining >= 0
    }
    await run.show(
      .notice(
        "the request limit leaves \(instructions.count - sample.count) of \(pools.tuning.count) "
          + "instructions without an answer"))
    return sample.sorted { $0.id < $1.id }
  }
}

extension Requests {
  /// One request for each instruction, indexed by its number.
  init(
    _ array: JobArray, about instructions: ArraySlice<Instruction>,
    _ request: @escaping (Instruction) -> GenerationRequest
  ) {
    self.init(array, for: instructions, index: \.id.jobIndex, record: \.record, request: request)
  }
}

extension RunStore {
  /// The instructions for which the teacher could not give an answer.
  func unansweredInstructions() throws -> Set<InstructionID> {
    try Set(quarantinedIndices(of: .teacherAnswers).map { InstructionID(Int64($0)) })
  }
}
