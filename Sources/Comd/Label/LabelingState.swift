import ComdCoordinatorRuntime
import ComdDomain
import ComdRecipes
import ComdSettings
import ComdStore
import ComdTasks

/// What a run's folder holds once its student has predicted the images.
struct LabelingState: Sendable {
  let card: TaskCard
  let task: ImageTask
  let studentLines: StudentLines
  let review: ReviewState
  let asked: AskedImages
  let budget: Budget
  private let trainingAnswers: RunAnswers
  private let settings: RunSettings
  private let files: LabelFolder

  /// - Parameter student: the student's folder.
  init(of run: Run, student: String, store: RunStore) throws {
    guard let (card, task) = try TaskCard.read(inModel: student),
      let trainingAnswers = try RunAnswers.read(from: store)
    else { throw ComdError.failed("\(run.folder) has no student; rerun the command") }
    self.card = card
    self.task = task
    self.trainingAnswers = trainingAnswers
    settings = run.settings
    files = LabelFolder(ofRun: run.folder)
    review = try ReviewState(of: store, trainingAnswers, task)
    studentLines = try StudentLines(files.studentAnswers, isDocument: task.schema != nil)
    asked = try AskedImages(in: files.path, task: task, ledger: store.ledger)
    budget = Budget(run.settings, store: store)
  }

  /// The certification, at the point where the previous call has left it.
  func certification(for targets: CertificateTargets, _ reporter: Reporter) throws
    -> FolderCertification
  {
    let answers = try knownAnswers(reporter)
    // The student's confidences are Platt-scaled on the validation set. A frozen classifier was
    // already calibrated by cross-validation, on more images, so its scaling is undone.
    let scaling = card.isFrozenClassifier ? PlattScaling(card.validation) : nil
    let folder = try studentLines.predictions(
      recallClasses: targets.recallClasses, undoing: scaling)
    return try FolderCertification(
      folder, task: task, answers: answers, history: files.readHistory(), targets: targets,
      limits: limits, requestsLeft: requestsLeft(after: answers), seed: trainingAnswers.seed)
  }

  /// Adds the requests and the cost of all commands on the run.
  func addCosts(to summary: inout LabelSummary) throws {
    // The ledger counts no requests to a local model.
    guard let usage = try budget.ledger.totals()[.teacher]?.usage else { return }
    let images = Double(summary.images)
    summary.requests = usage.requests
    summary.cost = teacherPrice?.cost(of: usage)
    summary.costOfAll = try budget.outlook().cost.map { costPerAnswer in costPerAnswer * images }
  }

  /// Collects the answers from earlier certifications, from the training, and from the review.
  private func knownAnswers(_ reporter: Reporter) throws -> KnownAnswers {
    var known = KnownAnswers()
    known.teacher = try asked.replies(reporter)
    for image in trainingAnswers.all + review.drawn {
      let content = image.digest.contentID
      if let answer = image.teacher {
        known.teacher[content] = .answer(answer, isCorrected: image.isCorrected == true)
      }
      if let label = image.label { known.labels[content] = label }
      if image.isIncomplete == true { known.incomplete.insert(content) }
    }
    for decision in review.decisions {
      if let label = decision.label { known.labels[decision.image.digest.contentID] = label }
    }
    return known
  }

  private var teacherPrice: TokenPrice? { settings.endpoints[.teacher]?.price }

  private var limits: SpendingLimits {
    SpendingLimits(
      maxRequests: settings.teacherRequestLimit, budget: settings.budget,
      inputPrice: teacherPrice?.input, outputPrice: teacherPrice?.output)
  }

  /// About how many requests the limits leave, after all commands on the run.
  private func requestsLeft(after answers: KnownAnswers) throws -> Int? {
    let byReplies = settings.teacherRequestLimit.map { $0 - answers.teacher.count }
    let byLedger = try budget.outlook().answers
    return [byReplies, byLedger].compactMap(\.self).min()
  }
}
