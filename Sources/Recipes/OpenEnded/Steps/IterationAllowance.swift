import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// What a limit on requests leaves for the judge and the augmentor in each iteration.
///
/// The remaining iterations share equally what has not been used. A request counts even if its
/// result was in the ledger, and only finished phases count, so that a resumed run or one with
/// `--results-from` decides the same. Each allowance is nil if the run has no limit.
struct IterationAllowance {
  let inputs: RunInputs
  let plan: RequestPlan?

  private var method: Method { inputs.settings.method }

  /// Whether the judge's trial takes at most a quarter of the requests that the first iteration
  /// has left. For a judge that the user has asked for, the requests are reserved.
  func coversJudgeTrial(after pools: Pools) throws -> Bool {
    guard let total = try totalForTraining(), !method.judgesShortAnswers else { return true }
    let used = try answers(upTo: pools.cache.count, iteration: 1) + writing(in: 0)
    return total - used >= 4 * method.requestsForJudgeTrial
  }

  /// How many instructions the judge may assess.
  func assessments(in iteration: Int, _ pools: Pools) throws -> Int? {
    guard let share = try share(after: iteration, pools) else { return nil }
    let requests = iteration == method.iterations ? share : method.judgeShare(of: share)
    return requests / method.requestsPerAssessment
  }

  /// The requests for writing an iteration's new instructions, and for answering them.
  func augmentation(in iteration: Int, _ pools: Pools) throws -> Int? {
    try share(after: iteration, pools).map { max(0, try $0 - judgments(in: iteration)) }
  }

  /// How many instructions of an iteration's random share the judge may compare. That only informs
  /// the user, so it gets at most a tenth of an iteration's requests.
  func comparisons(in iteration: Int, _ pools: Pools) throws -> Int {
    let left = try unplanned(after: iteration, pools) ?? 0
    return min(left, (plan?.perIteration ?? 0) / 10) / method.requestsPerAssessment
  }

  /// The requests for the instructions that an iteration selects. As many are kept back for each
  /// later comparison as this iteration's has taken.
  func selection(in iteration: Int, _ pools: Pools) throws -> Int {
    let laterIterations = method.iterations - iteration
    let forJudge = try judgments(in: iteration) * (1 + laterIterations)
    return max(0, try (unplanned(after: iteration, pools) ?? 0) - forJudge) / laterIterations
  }

  /// The requests that judge and augmentor have got before an iteration's fine-tuning.
  func judgeAndAugmentorRequests(before iteration: Int) throws -> Int {
    let trial = iteration > 1 ? try jobs(.judgeTrial) : 0
    return try (0..<iteration).reduce(trial) { sum, earlier in
      try sum + judgments(in: earlier) + writing(in: earlier)
    }
  }

  /// How many of an iteration's instructions may have a request to themselves, once its lists are
  /// answered. The verdict's judge takes at most half of those requests.
  func singleAnswers(in iteration: Int, _ pools: Pools) throws -> Int? {
    guard let total = try total() else { return nil }
    let earlier = pools.cache.count - pools.tuning.count
    let used =
      try answers(upTo: earlier, iteration: iteration)
      + judgeAndAugmentorRequests(before: iteration)
    let left = max(0, total - used)
    // The first pool was drawn for lists. Without them, it would take the later iterations' shares.
    let hasCandidates = plan?.candidates.isEmpty == false
    if iteration == 1, hasCandidates, try inputs.store.listTrial()?.isPassed == false {
      return try max(0, left - inputs.store.verdictReserve().requests) / method.iterations
    }
    return try max(left - inputs.store.verdictReserve().requests, left - left / 2)
  }

  /// The requests for training data that are left after an iteration's fine-tuning.
  func unplanned(after iteration: Int, _ pools: Pools) throws -> Int? {
    guard let total = try totalForTraining() else { return nil }
    var used = try answers(upTo: pools.cache.count, iteration: iteration)
    used += try judgeAndAugmentorRequests(before: iteration)
    if iteration == 1 { used += try jobs(.judgeTrial) }
    return max(0, total - used)
  }

  /// The requests that the limit has left once an iteration is over, including the spare ones.
  func remaining(after iteration: Int) throws -> Int? {
    guard let total = try total(), let limit = method.maxTeacherRequests else { return nil }
    let trial = try jobs(.validationJudgeTrial) + (iteration <= 1 ? jobs(.judgeTrial) : 0)
    let others = try judgeAndAugmentorRequests(before: max(1, iteration)) + judgments(in: iteration)
    let used =
      try trial + others + answers(upTo: .max, iteration: iteration)
      + (iteration > 0 ? writing(in: iteration) : 0)
    // Only the ledger knows of retries, and of a limit that was lowered.
    let sent = try inputs.store.ledger.totals().values.reduce(0) { $0 + $1.usage.requests }
    return max(0, min(total + inputs.settings.spareTeacherRequests - used, limit - sent))
  }

  /// The requests that were kept for checking lists, once it is known that the teacher writes none.
  func unusedListChecks() throws -> Int {
    try inputs.store.listTrial()?.hasPairs == false ? plan?.listChecks ?? 0 : 0
  }

  private func total() throws -> Int? { try plan.map { try $0.total + unusedListChecks() } }

  /// The total, without the requests that are kept for the verdict.
  private func totalForTraining() throws -> Int? {
    try total().map { try $0 - inputs.store.verdictReserve().requests }
  }

  /// The requests between this iteration's fine-tuning and the next one, or the end of the run.
  private func share(after iteration: Int, _ pools: Pools) throws -> Int? {
    guard let unplanned = try unplanned(after: iteration, pools) else { return nil }
    if iteration == method.iterations { return unplanned }
    let unreserved = unplanned - method.requestsForLastAssessment
    return max(0, unreserved / (method.iterations - iteration))
  }

  /// The teacher's requests for the first `count` instructions, which are those up to an iteration.
  func answers(upTo count: Int, iteration: Int) throws -> Int {
    let singles = try inputs.store.jobCount(of: .teacherAnswers, upToIndex: count)
    return try (0...iteration).reduce(singles) { try $0 + jobs(.listedAnswers(iteration: $1)) }
  }

  private func writing(in iteration: Int) throws -> Int {
    try jobs(.newInstructions(iteration: iteration))
      + jobs(.answeredInstructions(iteration: iteration))
  }

  /// Whether a judgment is retried can depend on the order of replies, so all attempts count.
  private func judgments(in iteration: Int) throws -> Int {
    let assessed = try jobs(.judgments(iteration: iteration, order: .teacherFirst, attempt: 1))
    return assessed
      * (plan == nil ? PresentationOrder.allCases.count : method.requestsPerAssessment)
  }

  private func jobs(_ array: JobArray) throws -> Int { try inputs.store.jobCount(of: array) }
}

extension RunSettings {
  /// False if the student is trained on the instruction's own answer.
  func asksTeacher(about instruction: Instruction) -> Bool {
    answers == .teacher || instruction.reference == nil
  }

  /// The teacher's requests for the answers to these instructions, if its lists are complete.
  func requests(toAnswer instructions: [Instruction], under method: Method) -> Int {
    method.answerGroups(of: instructions.lazy.filter(asksTeacher)).count
  }
}
