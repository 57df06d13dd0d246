import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// Writes new instructions from some of the present ones.
struct Augmentor {
  private let run: RunContext
  private let inputs: RunInputs
  private let plan: InstructionPlan
  private let examples: UserExamples
  private let allowance: IterationAllowance
  private let teacher: InstructionTeacher
  private let overlap: Overlap
  /// Both pools, before the run has written any instruction.
  private let imported: Pools

  private var method: Method { inputs.settings.method }
  private var prompts: PromptSet { inputs.preparation.prompts }

  init(_ run: RunContext, _ inputs: RunInputs, data: InstructionData) {
    self.run = run
    self.inputs = inputs
    plan = data.plan
    examples = data.plan.userExamples
    allowance = data.allowance
    teacher = InstructionTeacher(run, inputs, data: data)
    overlap = Overlap(run, inputs, plan: data.plan)
    imported = data.importedPools
  }

  /// Writes the next iteration's instructions, and filters them: see `admit`.
  ///
  /// - Returns: the admitted instructions, with their ids.
  /// - Source: Li et al. 2023, section 3.3.3.
  func writeInstructions(from pools: Pools, iteration: Int) async throws -> [Instruction] {
    try await run.phase(.augmenting(iteration)) {
      let limit = try allowance.augmentation(in: iteration, pools)
      let lists = try requests(method, from: pools, limit: limit, iteration: iteration)
      let trial = try await testLists(among: lists, pools, iteration: iteration)
      if let trial, trial.isPassed {
        try await writeWithAnswers(
          lists, after: trial, to: pools, limit: limit, iteration: iteration)
      } else {
        // A trial that has just failed has left its requests.
        let limit = try allowance.augmentation(in: iteration, pools)
        try await dealAndWrite(after: pools, limit: limit, iteration: iteration)
      }
    }
    return try run.store.tuningPool(of: iteration + 1, after: pools)
  }

  // MARK: The first iteration

  /// Completes a small validation set and a small first pool, with instructions like the user's
  /// about unused images. This is not in the paper.
  ///
  /// If the teacher can write the answers too, the first pool is left to `addAnsweredInstructions`.
  func completeFirstInstructions() async throws {
    guard plan.completesFirstInstructions else { return }
    let _: [EvaluationQuestion] = try await run.phase(.augmenting(0)) {
      try await overlap.prefetchValidationAnswers()
      try await overlap.encode(
        plan.validation.flatMap(\.images) + plan.validationImages + imported.cache.flatMap(\.images)
      )
      let followUps = try await FollowUps(run, inputs, examples).askForValidation(
        after: plan.newValidation)
      let lists = plan.firstPoolLists(method, imported)
      if try await testLists(among: lists, imported, iteration: 0)?.isPassed == true {
        try await prefetchFirstPool(lists, reserved: VerdictJudge.reserveMax(of: plan, method))
      } else {
        // The plan has counted on lists for the user's own questions.
        let settings = inputs.settings
        let open = plan.unanswered(imported.cache)
        let saved =
          try run.store.listTrial() == nil
          ? 0
          : settings.requests(toAnswer: open, under: method.withoutAnswerLists)
            - settings.requests(toAnswer: open, under: method)
        let limit = try max(0, plan.firstPoolRequests + allowance.unusedListChecks() - saved)
        guard try await dealAndWrite(after: imported, limit: limit, iteration: 0) else {
          return followUps
        }
      }
      return try await followUps + writeValidationQuestions()
    }
  }

  /// Has the teacher write the rest of the first pool with its answers. That is most of a run's
  /// cost, so it follows the validation set: a run whose budget ends here still has a verdict.
  ///
  /// - Returns: both pools before the first iteration.
  func addAnsweredInstructions() async throws -> Pools {
    guard plan.completesFirstInstructions else { return imported }
    let lists = plan.firstPoolLists(method, imported)
    if lists.contains(where: \.includesAnswers), let trial = try run.store.listTrial(),
      trial.isPassed
    {
      try await run.phase(.answering(0)) {
        let reserved = try run.store.verdictReserve().requests
        let limit = plan.listRequests(besides: reserved, method)
        try await prefetchFirstPool(lists, reserved: reserved)
        let sent = lists.within(limit, unansweredFraction: trial.unansweredFraction)
        try await overlap.encode(imported.cache.flatMap(\.images) + sent.flatMap(\.images))
        try await writeWithAnswers(lists, after: trial, to: imported, limit: limit, iteration: 0)
      }
    }
    var pools = Pools()
    pools.refresh(withNumbered: try run.store.tuningPool(of: 1, after: pools))
    return pools
  }

  /// Prefetches the lists and the answers that the first iteration has if the verdict takes no more
  /// than `reserved` requests. The teacher has passed its trial.
  private func prefetchFirstPool(_ lists: [AugmentorRequest], reserved: Int) async throws {
    guard let trial = try run.store.listTrial() else { return }
    let limit = plan.listRequests(besides: reserved, method)
    let certain = lists.within(limit, unansweredFraction: trial.unansweredFraction)
    try await overlap.prefetch(jobs(for: certain, as: .answeredInstructions(iteration: 0), 0))
    // What the lists do not give up for the verdict, the single answers may have to.
    try await teacher.prefetchAnswers(
      to: imported, givingUp: reserved - (plan.firstPoolRequests - limit))
  }

  // MARK: Writing

  private func requests(_ method: Method, from pools: Pools, limit: Int?, iteration: Int) throws
    -> [AugmentorRequest]
  {
    try plan.augmentorRequests(
      method, from: pools, assessments: run.store.assessments(iteration: iteration),
      unanswered: run.store.unansweredInstructions(), limit: limit, iteration: iteration)
  }

  /// The teacher's trial; nil if none of the requests includes answers.
  private func testLists(among requests: [AugmentorRequest], _ pools: Pools, iteration: Int)
    async throws -> ListTrial?
  {
    let lists = requests.filter(\.includesAnswers)
    if lists.isEmpty { return nil }
    let tester = ListTester(run, inputs, hasLongAnswers: plan.writesConversations == true)
    return try await tester.trial(on: lists.count) { count, stage in
      let array = JobArray.answeredInstructions(iteration: iteration)
      let sent = Array(lists.prefix(count))
      // More lists than the pilot's are sent only if the augmentor can write questions.
      if iteration == 0, count > ListTrial.pilotLists {
        try await overlap.prefetch(jobs(for: validationRequests, as: .validationInstructions, 0))
      }
      var reader = ProposalReader(sent)
      try await run.ask(
        jobs(for: sent, as: array, iteration), as: stage, toleratesFailures: true, maxMissing: 0
      ) { reader.receive($1, at: $0) }
      var scratch = pools
      let proposals = Array(try self.proposals(of: sent, in: array, reader).joined())
      let decisions = admit(
        proposals, to: &scratch, iteration: iteration, method: method, prompts: prompts)
      return listedAnswers(proposals, decisions, in: scratch)
    }
  }

  /// Records the admitted instructions as the tuning pool of the next iteration, with the answers
  /// that have come with them.
  ///
  /// - Parameter limit: the most requests for writing and answering them.
  private func writeWithAnswers(
    _ planned: [AugmentorRequest], after trial: ListTrial, to pools: Pools, limit: Int?,
    iteration: Int
  ) async throws {
    let array = JobArray.answeredInstructions(iteration: iteration)
    let requests = planned.within(limit, unansweredFraction: trial.unansweredFraction)
    var reader = ProposalReader(requests)
    // The lists that a limit allows are worth training on.
    let reached = try await run.ask(
      jobs(for: requests, as: array, iteration), as: Stage("Asking the teacher", unit: "lists"),
      maxMissing: max(0, requests.count - 1)
    ) { reader.receive($1, at: $0) }
    if let reached { try run.store.setFact(Fact.reachedLimit, reached.name) }

    let replies = try run.store.results(of: array)
    let ended = reached == nil ? requests : requests.filter { replies[$0.index] != nil }
    try await record(
      proposals(of: ended, in: array, reader), of: ended, in: array, after: pools, limit: limit,
      iteration: iteration)
  }

  /// Asks the examples that name no image about further images. The augmentor gets the rest.
  ///
  /// - Parameter limit: nil only after the first pool, which then has covered all images.
  /// - Returns: false if the augmentor has failed its pilot.
  @discardableResult
  private func dealAndWrite(after earlier: Pools, limit: Int?, iteration: Int) async throws -> Bool
  {
    let failedLists = try run.store.jobCount(of: .answeredInstructions(iteration: iteration))
    let dealt = try method.dealtInstructions(
      examples, to: earlier, assessments: run.store.assessments(iteration: iteration),
      fresh: plan.freshImages, limit: max(0, (limit ?? 0) - failedLists), iteration: iteration)
    var pools = earlier
    pools.refresh(with: dealt)
    try run.record([.instructions(Array(pools.tuning), iteration: iteration + 1)])
    let rest = limit.map { $0 - dealt.count - examples.followUpCount(of: pools.tuning) }
    return try await writeWithoutAnswers(from: pools, limit: rest, iteration: iteration)
  }

  /// Records the admitted instructions as the tuning pool of the next iteration.
  ///
  /// - Parameter limit: the most requests for writing and answering them.
  /// - Returns: false if the augmentor has failed its pilot.
  private func writeWithoutAnswers(from pools: Pools, limit: Int?, iteration: Int) async throws
    -> Bool
  {
    let failedLists = try run.store.jobCount(of: .answeredInstructions(iteration: iteration))
    let limit = limit.map { max(0, $0 - failedLists) }
    let requests = try requests(
      method.withoutAnswerLists, from: pools, limit: limit, iteration: iteration)
    guard try await passesPilot(requests, pools, iteration: iteration) else { return false }
    let array = JobArray.newInstructions(iteration: iteration)
    let replies = try await ask(requests, as: array, iteration)
    try await record(
      replies, of: requests, in: array, after: pools, limit: limit, iteration: iteration)
    return true
  }

  /// Filters the replies to these requests, and records the outcome.
  private func record(
    _ replies: [[Proposal]], of requests: [AugmentorRequest], in array: JobArray,
    after pools: Pools, limit: Int?, iteration: Int
  ) async throws {
    let proposals = Array(replies.joined())
    var next = pools
    let decisions = admit(
      proposals, to: &next, iteration: iteration, method: method, prompts: prompts)
    let answers = listedAnswers(proposals, decisions, in: next).compactMap { entry in
      entry.answer.map { Record.listedAnswer(to: entry.instruction.id, $0) }
    }
    try run.record(
      records(of: decisions, iteration: iteration)
        + [.instructions(Array(next.tuning), iteration: iteration + 1)] + answers)
    try await warn(about: decisions, to: requests, in: array)
    if let limit, method.iterations == 1 {
      let singles = next.tuning.count - answers.count
      await report(unused: limit - requests.count - singles, of: limit)
    }
  }

  /// The admitted instructions, each with the answer that its proposal has.
  private func listedAnswers(_ proposals: [Proposal], _ decisions: [Decision], in pools: Pools)
    -> [ListedAnswer]
  {
    zip(proposals, decisions).compactMap { proposal, decision in
      guard case .admitted(let id) = decision.outcome else { return nil }
      return pools[id].map { ListedAnswer($0, answer: proposal.answer) }
    }
  }

  private var validationRequests: [AugmentorRequest] {
    method.validationRequests(
      about: plan.validationImages, like: imported.imported.filter { !examples.isForEveryImage($0) }
    )
  }

  private func writeValidationQuestions() async throws -> [EvaluationQuestion] {
    let requests = validationRequests
    let replies = try await ask(requests, as: .validationInstructions, 0)
    var scratch = imported
    let decisions = admit(
      Array(replies.joined()), to: &scratch, iteration: 0, method: method, prompts: prompts)
    try await warn(about: decisions, to: requests, in: .validationInstructions)
    return scratch.tuning.map(EvaluationQuestion.init)
  }

  /// Sends a few requests ahead of the others: see `Pilot`. After a failed pilot no instruction is
  /// admitted, because so few are not worth an iteration.
  private func passesPilot(_ requests: [AugmentorRequest], _ pools: Pools, iteration: Int)
    async throws -> Bool
  {
    guard let pilot = method.pilot(of: requests) else { return true }
    let replies = try await ask(
      pilot, as: .newInstructions(iteration: iteration), iteration,
      followedBy: requests.count - pilot.count)
    let proposals = replies.compactMap(\.first)
    let rejected = rejections(
      of: proposals, in: pools, iteration: iteration, method: method, prompts: prompts)
    if Pilot.passes(usable: proposals.count - rejected.count) { return true }
    try run.record(records(of: rejected, iteration: iteration))
    let stored = try run.store.results(of: .newInstructions(iteration: iteration))
    await warn(
      unusable: rejected.count, of: proposals.count, ", so it gets no more requests in this phase",
      replies: pilot.compactMap { stored[$0.index] })
    return false
  }

  /// - Returns: the proposals of each request.
  private func ask(
    _ requests: [AugmentorRequest], as array: JobArray, _ iteration: Int, followedBy others: Int = 0
  ) async throws -> [[Proposal]] {
    if requests.isEmpty { return [] }
    let subject = array == .validationInstructions ? "validation questions" : "new instructions"
    let stage = Stage(others > 0 ? "Testing the augmentor" : "Writing " + subject)
    var reader = ProposalReader(requests)
    try await run.ask(jobs(for: requests, as: array, iteration), as: stage, followedBy: others) {
      reader.receive($1, at: $0)
    }
    return try proposals(of: requests, in: array, reader)
  }

  private func jobs(for requests: [AugmentorRequest], as array: JobArray, _ iteration: Int)
    -> Requests
  {
    Requests(array, for: requests, index: \.index, record: \.sources.first?.record) { [inputs] in
      inputs.requests.newInstructions($0, iteration: iteration)
    }
  }

  /// Replies from before a restart have not reached the reader, so they are read on all cores.
  private func proposals(
    of requests: [AugmentorRequest], in array: JobArray, _ reader: ProposalReader
  ) throws -> [[Proposal]] {
    let replies = try run.store.results(of: array)
    return concurrentMap(requests, chunk: 4) { reader.proposals(of: $0, in: replies[$0.index]) }
  }

  private func records(of decisions: [Decision], iteration: Int) -> [Record] {
    decisions.enumerated().map { number, decision in
      .proposal(from: decision.from, iteration: iteration, number: number, decision.outcome)
    }
  }

  /// A run with several iterations passes unused requests on to the next one instead.
  private func report(unused: Int, of limit: Int) async {
    guard 4 * unused > limit, unused >= 10 else { return }
    await run.show(
      .notice(
        "\(unused) requests of the limit stay unused, because there are too few new instructions: "
          + "more images, or more --iterations, would use them"))
  }

  /// - Parameter decisions: one for each source of the requests, in their order.
  private func warn(
    about decisions: [Decision], to requests: [AugmentorRequest], in array: JobArray
  )
    async throws
  {
    let indices = requests.flatMap { request in request.sources.map { _ in request.index } }
    let rejected = zip(indices, decisions).compactMap { index, decision -> Int? in
      if case .rejected = decision.outcome { index } else { nil }
    }
    if rejected.isEmpty { return }
    let stored = try run.store.results(of: array)
    await warn(
      unusable: rejected.count, of: decisions.count, replies: rejected.compactMap { stored[$0] })
  }

  /// - Parameter replies: those with unusable instructions, of which the first is shown.
  private func warn(
    unusable: Int, of proposals: Int, _ consequence: String = "", replies: [GenerationResult]
  ) async {
    guard unusable >= 10, 2 * unusable > proposals else { return }
    var remedies = ["a stronger `models.augmentor`"]
    if 2 * replies.count(where: \.stop.isTruncated) > replies.count {
      remedies.insert("a higher --max-new-tokens for these truncated replies", at: 0)
    } else if method.duplicates == .rougeL {
      remedies.insert("`method.duplicates: content-words` for short questions", at: 0)
    } else if inputs.settings.method.preset == .standard {
      remedies.insert("`--preset small-teacher` for a very small model", at: 0)
    }
    let example = replies.first.map {
      " One reply was \(String($0.text.prefix(300)).debugDescription)."
    }
    await run.show(
      .warning(
        "\(unusable) of the augmentor's \(proposals) instructions are missing, malformed or "
          + "near-duplicates\(consequence).\(example ?? "") In a new run, try "
          + "\(remedies.joined(separator: ", ")), or your own augmentor.txt in the `prompts` folder"
      ))
  }
}
