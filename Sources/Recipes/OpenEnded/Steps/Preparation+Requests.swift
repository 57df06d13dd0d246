import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Logging

extension Preparation {
  /// With fewer requests for each iteration, a run is refused.
  private static let perIterationMin = 4

  /// Divides a limit on requests among the iterations.
  ///
  /// - Parameters:
  ///   - pool: all of the user's instructions; afterwards, those of the first iteration.
  ///   - images: how many the examples for every image have yet to be asked about.
  ///   - evaluated: the items of the validation set and the evaluation sets.
  ///   - earlier: its requests count toward the limit, and its answers take no others.
  /// - Returns: nil if there is no limit.
  /// - Throws: `PreparationError` if the limit leaves too little for training.
  func requestPlan(
    for pool: inout [Instruction], _ plan: InstructionPlan, images: Int, firstInstructions: Int?,
    evaluated: Int, earlier: EarlierRun?
  ) throws -> RequestPlan? {
    guard let limit = settings.method.maxTeacherRequests else { return nil }
    var available = try requestsForTraining(
      of: limit, firstInstructions: firstInstructions, evaluated: evaluated,
      earlier: earlier?.requests ?? 0)
    var checks = 0
    let examples = plan.userExamples
    let answers = earlier?.answersByPrompt ?? [:]
    let open = earlier == nil ? pool : pool.filter { answers[$0.messages] == nil }
    if plan.allowsLists, asksForLists(about: open, like: pool, plan, within: available) {
      available -= try min(available / 2, previewedAnswers(listedIn: open))
      let isTested = plan.growth?.lists != nil
      checks = isTested ? 0 : min(available / 4, settings.method.requestsForListTrial)
    }
    let perImage = examples.requests(of: .everyImage).reduce(0, +)
    let shown = images + Set(pool.lazy.flatMap(\.images)).count
    let forEveryImage = min((available - checks) / 2, perImage * shown)
    var (first, later) = divide(available - checks - forEveryImage, among: pool, open, examples)
    later.limit = limit
    later.total = available - checks
    later.listChecks = checks
    if first.count < pool.count {
      log.notice(
        """
        the request limit does not cover all instructions, so the first iteration takes \
        \(first.count) at random
        """)
    } else if later.perIteration == 0, settings.method.iterations > 1 {
      log.notice("the request limit is too low for a second iteration")
    }
    pool = Pools(imported: first).cache
    return later
  }

  /// Says so in a notice if the settings allow lists, but the instructions do not.
  private func asksForLists(
    about open: [Instruction], like pool: [Instruction], _ plan: InstructionPlan,
    within requests: Int
  ) -> Bool {
    let method = settings.method
    guard method.usesAnswerLists else { return false }
    let lists = method.listCount(of: open.lazy.filter(settings.asksTeacher), upTo: 1)
    let writesLists =
      open.count(where: settings.asksTeacher) < requests
      && (plan.writesConversations == true || pool.contains(where: \.suitsAnswerList))
    guard lists > 0 || writesLists else {
      log.notice(
        """
        none of the instructions can be answered in a list, so each takes a request. \
        `--set method.answers_per_request=1` gives the defaults that suit that
        """)
      return false
    }
    return true
  }

  /// The single answers that a preview or the choice of the resolution has paid for, and that a
  /// list will give again.
  private func previewedAnswers(listedIn pool: [Instruction]) throws -> Int {
    // A run with only images has kept requests back for a preview.
    if settings.previewAnswers > 0 { return 0 }
    let answered = try store.ledger.totals()[.teacher]?.answers ?? 0
    return settings.method.listCount(
      of: pool.lazy.filter(settings.asksTeacher), upTo: min(answered, InputTrial.images))
  }

  /// The instructions of the first iteration, and the plan for the others.
  ///
  /// - Parameter open: those of the pool that no earlier run has answered.
  private func divide(
    _ requests: Int, among pool: [Instruction], _ open: [Instruction], _ examples: UserExamples
  ) -> (first: [InstructionDraft], plan: RequestPlan) {
    // Follow-ups take their part of the requests.
    let followUps = examples.followUpCount(of: open)
    let turns =
      followUps == 0 ? 1 : followUps + settings.requests(toAnswer: open, under: settings.method)
    let share = requests * (turns - followUps) / turns
    let paid = open.count == pool.count ? nil : Set(open.map(\.messages))
    return settings.method.plan(share, for: pool.map(InstructionDraft.init)) {
      !settings.asksTeacher(about: $0.instruction) || examples.isForEveryImage($0.instruction)
        || paid?.contains($0.instruction.messages) == false
    }
  }

  /// The part of a limit that is left for training data.
  ///
  /// - Parameters:
  ///   - firstInstructions: the requests for them; nil if they are sent already, or not needed.
  ///   - evaluated: the items of the validation set and the evaluation sets.
  ///   - earlier: the requests for the answers of the run from which this one grows.
  /// - Throws: `PreparationError` if that is too little.
  func requestsForTraining(of limit: Int, firstInstructions: Int?, evaluated: Int, earlier: Int = 0)
    throws -> Int
  {
    let generated: RunReport.FirstInstructions? = try store.value(Fact.firstInstructions)
    let first = firstInstructions ?? generated?.asked ?? 0
    // One preview is planned for. Those with other options have used requests for nothing.
    let answered = try store.ledger.totals()[.teacher]?.answers ?? 0
    let previewed = InputTrial.images + (settings.method.writesAnswers ? 1 : 0)
    let wasted = try store.hasFixedInputs() ? 0 : max(0, answered - first - previewed)
    let reserved = settings.spareTeacherRequests + settings.previewAnswers
    let left = limit - reserved - wasted - first - evaluated - earlier
    let method = settings.method
    let least = Self.perIterationMin * method.iterations + method.requestsReservedForJudge
    let missing = least - left
    if missing <= 0 { return left }
    if earlier > 0 {
      throw PreparationError.model(
        path: "method.max_teacher_requests",
        what: "\(limit) leaves no requests for new answers, because it includes \(earlier) for the "
          + "earlier run's answers, and \(evaluated) for validation and evaluation: raise it to at "
          + "least \(max(limit + 2 * missing, limit + limit / 2))")
    }
    throw PreparationError.model(
      path: "method.max_teacher_requests",
      what: "\(limit) leaves too few requests for \(settings.method.iterations) iterations, after "
        + "\(evaluated) for validation and evaluation: raise it to at least \(limit + 2 * missing)"
        + ", or lower the number of iterations")
  }

  /// A random sample of the images, in their order, whose first instructions and answers take one
  /// iteration's share of the limit. They take at most a third if the augmentor can write the
  /// others in lists, which needs fewer requests, and a fifth if those include the answers.
  ///
  /// - Parameter evaluated: the items of the evaluation sets.
  func imagesWithinLimit(_ names: [String], perImage: Int, evaluated: Int) -> [String] {
    guard let limit = settings.method.maxTeacherRequests else { return names }
    let reserved =
      settings.spareTeacherRequests + settings.previewAnswers
      + settings.method.requestsReservedForJudge
    let left = limit - reserved - evaluated
    let method = settings.method
    let sharesMin = method.writesAnswers ? 5 : method.instructionsPerRequest > 1 ? 3 : 1
    let share = left / max(sharesMin, settings.method.iterations)
    let count = max(1, share / (2 * perImage))
    if count >= names.count { return names }
    log.notice("the request limit allows first instructions for \(count) of \(names.count) images")
    var random = SeededRandom(seed: settings.method.seed, "images within the limit")
    return random.shuffled(Array(names.indices)).prefix(count).sorted().map { names[$0] }
  }
}
