import ComdClients
import ComdCoordinatorRuntime
import ComdKernels
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import ComdStore
public import ComdTaskRules
import Foundation

/// A teacher that answers where a student is unsure.
public struct Fallback: Hashable, Sendable {
  public var teacher: Teacher
  /// The agreement with the teacher that student and fallback have to reach together, from 0.01 to
  /// 0.9999. It holds at 90 % confidence, on images like those of the validation set. A random
  /// sample of the others goes to the teacher, too, and shows when it no longer does.
  public var agreement: Double
  /// The JSON Lines file to which the teacher's answers are appended, as labels for the next
  /// student. Their ledger is beside it, with the extension `.ledger`. It also keeps the audit,
  /// which a later `Student` with the same file continues.
  public var answersFile: String
  /// Whether images that are not files, such as those of a server's clients, are saved beside
  /// `answersFile` when the teacher has answered them.
  public var keepsImages = false
  /// The most requests that an endpoint gets, together with those that the ledger has.
  public var maxRequests: Int?
  /// Whether a spent budget, or a teacher that fails at every request, is an error. Otherwise the
  /// student's answers are marked.
  public var stopsOnFailure = false

  public init(
    _ teacher: Teacher, agreement: Double = Verdict.fallbackAgreement,
    answersFile: String = "teacher-answers.jsonl"
  ) {
    self.teacher = teacher
    self.agreement = agreement
    self.answersFile = answersFile
  }
}

/// Asks the teacher of a `Fallback`, but does not wait for one that is away.
///
/// An endpoint that is away at the start is asked for the name of its model when it is back. That
/// request blocks, so the actor has its own thread.
actor FallbackTeacher {
  /// How sure the student is of its reply.
  enum StudentConfidence {
    /// From 0 to 1, before Platt scaling.
    case unscaled(Double)
    /// The reply is not of the task's type.
    case invalid

    /// The audit ranks replies by one number, and an invalid one is below every threshold.
    fileprivate var rank: Double {
      switch self {
      case .unscaled(let confidence): confidence
      case .invalid: -1
      }
    }
  }

  /// A time in which requests do not wait for a teacher that was unreachable.
  private struct Backoff {
    private static let firstPause = Duration.seconds(15)
    private static let longestPause = Duration.seconds(240)

    let pause: Duration
    let end: ContinuousClock.Instant

    /// Each pause is twice as long as the one before.
    init(after previous: Backoff?) {
      let doubled = previous.map { $0.pause * 2 } ?? Self.firstPause
      pause = min(Self.longestPause, doubled)
      end = .now + pause
    }
  }

  private let executor = ThreadExecutor(label: "fallback")
  nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

  private var stored: StoredAudit
  private var audit: FallbackAudit { stored.audit }
  /// The images that wait for the teacher.
  private var waiting = 0
  private let options: Fallback
  private let connect: () throws -> TeacherConnection
  private var connection: TeacherConnection?
  private let kept: FallbackLabelFile
  private let reporter: Reporter
  /// Nil unless the last request has failed.
  private var backoff: Backoff?
  private var isOverBudget = false
  /// The images of the audit's sample that the teacher has not answered.
  private var unchecked = 0

  /// - Parameter compute: the student's, so that a local teacher takes turns with it.
  /// - Throws: for a problem that waiting does not solve.
  init(
    _ fallback: Fallback, for task: ImageTask, _ card: TaskCard, on compute: Compute,
    _ device: Device, _ reporter: Reporter
  ) throws {
    let record = card.validation
    let agreement = fallback.agreement
    guard TaskSettings.agreementRange.contains(agreement) else {
      throw ComdError.invalidInput("--agreement takes a fraction from 0.01 to 0.9999, such as 0.95")
    }
    guard record.count > 0 else {
      throw ComdError.invalidInput(
        "the student has no threshold for --fallback. \(VerdictWording.noValidationSet)")
    }
    guard let initial = FallbackAudit(record, agreement: agreement) else {
      let needed = ConfidenceRecord.imagesNeeded(for: agreement, students: record.students)
      let count = record.effective.map { "\(Int($0)) independent" } ?? "\(record.count)"
      throw ComdError.invalidInput(
        "an agreement of \(percent(agreement)) cannot be shown on the student's \(count) "
          + "validation images; it needs \(needed). Lower --agreement, or raise --validation-size"
      )
    }
    guard !fallback.answersFile.hasSuffix(".ledger") else {
      throw ComdError.invalidInput("--teacher-answers: `.ledger` is for their ledger; use `.jsonl`")
    }
    let teacher = fallback.teacher
    kept = try FallbackLabelFile(fallback.answersFile, keepsImages: fallback.keepsImages, reporter)
    let budget = Budget(
      try Ledger(beside: fallback.answersFile), amount: teacher.budget, price: teacher.price,
      requestsMax: fallback.maxRequests)
    var stored = try StoredAudit(
      initial, of: card, agreement: agreement, in: budget.ledger, reporter)
    reporter.info(
      """
      for \(percent(agreement)) agreement, about \
      \(percent(record.share(below: initial.threshold))) of the images go to the teacher. It also \
      gets 3 to 10 % of the others as spot checks
      """)
    // The task's file may be a stranger's.
    reporter.info(
      """
      the teacher's prompt is \(shortened(task.prompt).debugDescription). Its answers, of up to \
      \(task.maxTokens) tokens, are saved in \(fallback.answersFile)
      """)
    func connect() throws -> TeacherConnection {
      try TeacherConnection(
        teacher, for: task, card, budget, on: compute, device, mayBeAway: true, reporter)
    }
    do {
      let connected = try connect()
      stored.use(teacher: connected.digest)
      connection = connected
    } catch let reason as EndpointAway {
      reporter.warning("starting without the teacher: \(reason)")
    }
    if stored.audit.isAlerted {
      reporter.warning(
        "in earlier calls, the student was confident but often disagreed with the teacher, which "
          + "therefore gets more images. To start over, use another --teacher-answers")
    } else if stored.earlierImages > 0 {
      reporter.info("the audit continues after \(stored.earlierImages) images of earlier calls")
    }
    self.stored = stored
    options = fallback
    self.connect = connect
    self.reporter = reporter
  }

  /// The teacher's prediction if it gets the image and answers; otherwise the student's, which is
  /// marked if it was unsure.
  func prediction(
    for image: InputImage, at position: Int, _ own: Prediction, _ ownConfidence: StudentConfidence
  ) async throws -> Prediction {
    let confidence = ownConfidence.rank
    defer { stored.saveNowAndThen() }
    guard let reason = stored.reason(forAskingAt: position, confidence: confidence) else {
      stored.audit.addKept()
      return own
    }
    var marked = own
    marked.fallback = .unavailable
    do {
      if !isBackingOff { return try await ask(image, reason, own, confidence) }
    } catch ComdError.unanswered(let problem) {
      reporter.warning("the teacher gave no answer about \(problem)")
      marked.fallback = .failed
    } catch let end as Budget.End where !options.stopsOnFailure {
      if !isOverBudget {
        reporter.warning(
          """
          \(end). Until then, the student's low-confidence answers are kept, and marked with \
          `fallback`
          """)
      }
      isOverBudget = true
      marked.fallback = .overBudget
    } catch {
      let endsPredictions = options.stopsOnFailure || error is CancellationError
      if endsPredictions, !(error is EndpointAway) { throw error }
      backOff(after: error)
    }
    guard reason == .audit, confidence >= audit.threshold else { return marked }
    unchecked += 1
    return own
  }

  private var isBackingOff: Bool {
    guard let backoff else { return false }
    return .now < backoff.end
  }

  private func backOff(after error: any Error) {
    if backoff == nil {
      reporter.warning(
        """
        the teacher is unreachable (\(error)), so the student's low-confidence answers are kept, \
        and marked with `fallback`
        """)
    }
    if error is EndpointFailing { connection = nil }
    // Requests that fail together lengthen the pause only once.
    if !isBackingOff { backoff = Backoff(after: backoff) }
  }

  private func ask(
    _ image: InputImage, _ reason: FallbackAudit.Reason, _ own: Prediction, _ confidence: Double
  ) async throws -> Prediction {
    let teacher = try connected()
    waiting += 1
    defer {
      waiting -= 1
      // A library's caller may exit at any time. Answers that overlap share one write.
      if waiting == 0 { stored.save() }
    }
    let (answer, reply) =
      if let client = teacher.client {
        try await race(
          { try await teacher.model.answer(image) }, { throw try await client.outage() })
      } else {
        try await teacher.model.answer(image)
      }
    if backoff != nil { reporter.info("the teacher is responding again") }
    backoff = nil
    let task = teacher.model.task
    if answer.isTruncated {
      kept.skipTruncated()
    } else {
      kept.add(task.value(of: answer.text), about: image, isCorrected: answer.isCorrected)
    }
    let agrees = task.agree(own.answer, answer.text)
    if let finding = stored.audit.add(reason, confidence: confidence, agrees: agrees) {
      report(finding)
    }
    return Prediction(answer, reply, from: .teacher, to: task)
  }

  private func report(_ finding: FallbackAudit.Finding) {
    switch finding {
    case .fallen(let errors, let count):
      reporter.warning(
        """
        the student was confident but disagreed with the teacher on \(errors) of the last \(count) \
        images that were checked. They may differ from its training images, and its recent answers \
        may not reach --agreement. The teacher now gets \(audit.measurementSize) images in a row, \
        to choose a new threshold
        """)
    case .measured(let share):
      reporter.warning("from now on, the teacher gets about \(percent(share)) of the images")
    case .worse(let corrected, let usual):
      reporter.warning(
        """
        the teacher has corrected \(percent(corrected)) of the images, but only \(percent(usual)) \
        of the validation set. They may differ from the student's training images: train the next \
        one with \(kept.path) as --labels
        """)
    }
  }

  func finish() async {
    stored.save()
    if stored.earlierImages == 0, stored.images < 300 {
      reporter.info(
        "\(stored.images) images are too few to verify the agreement. To continue the spot checks "
          + "on other images, pass --teacher-answers \(shellWord(kept.path))")
    }
    if unchecked > 0 {
      reporter.warning(
        "--agreement is not fully checked: the teacher missed \(unchecked) sampled images")
    }
    await connection?.ledger.reportCost(at: options.teacher.price, reporter)
  }

  private func connected() throws(EndpointAway) -> TeacherConnection {
    do {
      let connected = try connection ?? connect()
      stored.use(teacher: connected.digest)
      connection = connected
      return connected
    } catch {
      throw EndpointAway("\(error)")
    }
  }
}

extension Ledger {
  /// The ledger of a file of answers.
  init(beside file: String) throws {
    let path = (file as NSString).deletingPathExtension + ".ledger"
    try requireNoLink(path)
    try self.init(file: path)
  }
}

extension LedgerBackend {
  /// Says how many answers were reused, and what the endpoint has cost.
  func reportCost(of role: ModelRole = .teacher, at price: TokenPrice?, _ reporter: Reporter) {
    let name = role.rawValue
    if hits > 0 {
      reporter.info(
        "\(hits) of the \(name)'s answers were in \(ledger.path) already; to ask again, delete it")
    }
    guard let usage = try? ledger.totals()[role]?.usage else { return }
    let tokens = grouped(usage.promptTokens + usage.replyTokens)
    let cost = price?.cost(of: usage).map { String(format: ", which cost %.2f", $0) } ?? ""
    reporter.info(
      "over all reruns, the \(name) got \(usage.requests) requests with \(tokens) tokens\(cost)")
  }
}
