import CoordinatorRuntime
import Domain
import Foundation
import Locations
import RecipeFiles
import Settings
import Store
import Tasks

/// `comd label`: answers a task for every image of a folder, at a certified agreement with the
/// teacher and with few requests to it.
///
/// 1. A task's run trains a student; a classifier selects its own training images.
/// 2. The frozen student predicts the folder, as in `comd predict`.
/// 3. The teacher replaces its most likely errors and checks a random sample: see
///    `FolderCertification`.
///
/// Each step is deterministic and keeps what it has paid for, so the same call resumes it.
package struct Labeling: Sendable {
  package let run: Run
  private let teacher: Teacher
  private let targets: CertificateTargets
  private let out: LabelFile

  /// - Parameters:
  ///   - recall: targets, by class.
  ///   - named: the run's folder; nil for one beside `out`.
  package init(
    _ options: RunOptions, agreement: Double, recall: [String: Double], folder named: String?,
    resultsFrom: String?, out: String, _ reporter: Reporter
  ) throws {
    if let unknown = recall.keys.sorted().first(where: { options.choices?.contains($0) != true }) {
      throw ComdError.invalidInput("--recall: '\(unknown)' is not one of --choices")
    }
    // A run has images of its own, which a listing skips only in a hidden folder.
    func isListed(_ folder: String) -> Bool {
      let parent = resolved((folder as NSString).deletingLastPathComponent + "/.")
      let (path, root) = (parent + "/" + lastPart(of: folder), resolved(options.images))
      return path.hasPrefix(root + "/") && !path.dropFirst(root.count).contains("/.")
    }
    let usual = (absolutePath(out) as NSString).deletingPathExtension + ".run"
    let hidden = (usual as NSString).deletingLastPathComponent + "/." + lastPart(of: usual)
    let folder =
      named ?? (isListed(usual) ? hidden : (out as NSString).deletingPathExtension + ".run")
    if isListed(absolutePath(folder)) {
      throw ComdError.invalidInput("--dir is inside of --images: name another folder")
    }
    self.out = try LabelFile(out)
    targets = CertificateTargets(agreement: agreement, recall: recall)
    var options = options
    options.agreement = agreement
    run = try Run(.options(options), folder: folder, resultsFrom: resultsFrom, reporter)
    options.teacher.servedModel = run.settings.endpoints[.teacher]?.model
    teacher = options.teacher
    if hasStudent {
      // Like a run that resumes, this refuses labels that have been edited.
      let (settings, log) = (run.settings, reporter.serviceLog("coordinator"))
      let inputs = try Preparation(settings, io: settings.recipeIO, runFolder: folder, log: log)
      defer { inputs.store.close() }
      try inputs.requireSameTeacher()
    }
  }

  /// Whether step 1 is done.
  package var hasStudent: Bool {
    (try? RunAnswers.read(from: RunStore(reading: run.folder))) != nil
      && FileManager.default.fileExists(atPath: student + "/" + TaskCard.fileName)
  }

  private var student: String { run.folder + "/student" }

  private func file(_ name: String) -> String { run.folder + "/label/" + name }

  /// Steps 2 and 3.
  package func label(on placement: PredictionPlan.Placement, threads: Int) async throws
    -> LabelSummary
  {
    let images = run.settings.data.images
    let options = InferenceOptions(threads: threads)
    var plan = try PredictionPlan(student: student, options: options, fallback: nil, run.reporter)
    plan.keepsInvalid = true
    plan.deletedImages = .removeLines
    // Images that were added since the last call get their own certificate, so they are checked by
    // themselves.
    plan.refusesBlankImages = run.settings.task?.imageOptions.allowsBlankImages != true
    let skipped = try await plan.predict(folder: images, to: file("student.jsonl"), on: placement)

    let store = try RunStore(folder: run.folder)
    defer { store.close() }
    defer { refreshReport(of: store, run.reporter) }
    guard let (card, task) = try TaskCard.read(inModel: student),
      let runAnswers = try RunAnswers.read(from: store)
    else { throw ComdError.failed("\(run.folder) has no student; rerun the command") }
    let review = try ReviewState(run: run.folder)
    let lines = try StudentLines(file("student.jsonl"), isDocument: task.schema != nil)
    let replies = try TeacherReplyFile(
      file("teacher.jsonl"), task: task, teacher: store.ledger.pinnedTeacher(), run.reporter)
    let answers = KnownAnswers(runAnswers, review, replies: replies.replies)
    let budget = Budget(run.settings, store: store)

    // Cross-validation has calibrated a frozen classifier on more images than the validation set
    // has, so its Platt scaling is undone.
    let scaling = card.features == nil ? nil : PlattScaling(card.validation)
    var certification = try FolderCertification(
      lines.predictions(recallClasses: targets.recallClasses, undoing: scaling), task: task,
      answers: answers, history: history(), targets: targets,
      requestLimit: requestsLeft(after: answers, budget), seed: runAnswers.seed)
    do {
      // After a finished call, the teacher need not even be up.
      try await certification.certify(ask: { _ in throw TeacherNeeded() }, save: save)
    } catch is TeacherNeeded {
      let connection = try TeacherConnection(
        teacher, for: task, card, budget, on: options.compute(), run.reporter)
      let teacher = CertifyingTeacher(
        model: connection.model, images: images, lines: lines, file: replies, reporter: run.reporter
      )
      certification = try await connection.watching(run.reporter) { [certification] in
        try await resume(certification, asking: teacher)
      }
    }

    var summary = LabelSummary(
      certificates: certification.certificates, skipped: skipped, student: student)
    let output = LabelOutput(
      certification: certification, lines: lines, task: task, rejected: review.rejectedImages)
    try out.replace(images: images) { try output.write(counting: &summary, $0) }
    if let total = try store.ledger.totals()[.teacher] {
      summary.requests = total.usage.requests
      summary.cost = run.settings.endpoints[.teacher]?.price?.cost(of: total.usage)
      summary.costOfAll = try budget.outlook().cost.map { $0 * Double(summary.images) }
    }
    try write(RunReport.encoder().encode(summary), toFile: file("summary.json"))
    return summary
  }

  private struct TeacherNeeded: Error {}

  private func resume(_ paused: FolderCertification, asking teacher: CertifyingTeacher) async throws
    -> FolderCertification
  {
    let progress = run.reporter.progress("certifying", unit: "requests", total: nil)
    var certification = paused
    var sent = 0
    try await certification.certify(
      ask: { questions in
        let before = sent
        let total = before + questions.forecast
        progress.update(before, of: total)
        return try await teacher.replies(to: questions) { done in
          sent = before + done
          progress.update(sent, of: total)
        }
      }, save: save)
    progress.update(sent, of: sent, isFinal: true)
    return certification
  }

  /// What --max-teacher-requests and an endpoint's budget leave, after all commands on the run.
  private func requestsLeft(after answers: KnownAnswers, _ budget: Budget) throws -> Int? {
    let byCount = run.settings.task.map { $0.maxTeacherRequests - answers.teacher.count }
    return try [byCount, budget.outlook().answers].compactMap(\.self).min()
  }

  private func history() throws -> CertificationHistory {
    let path = file("history.plist")
    try requireRegularOrAbsent("the run", path)
    guard FileManager.default.fileExists(atPath: path) else { return CertificationHistory() }
    do {
      return try CertificationHistory(decoding: Data(contentsOf: URL(filePath: path)))
    } catch {
      throw ComdError.failed(
        "\(path) is damaged. Delete it to draw a new random sample, whose certificates have a risk "
          + "of their own, like those of a new run")
    }
  }

  private func save(_ history: CertificationHistory) throws {
    try write(history.encoded(), toFile: file("history.plist"))
  }
}

extension KnownAnswers {
  /// Collects the answers from the run, from its review, and from earlier certifications.
  init(_ run: RunAnswers, _ review: ReviewState, replies: [ContentID: TeacherReply]) {
    self.init()
    teacher = replies
    for image in run.all + review.drawn {
      let content = image.digest.contentID
      if let answer = image.teacher { teacher[content] = .answer(answer) }
      if let label = image.label { labels[content] = label }
      if image.isIncomplete == true { incomplete.insert(content) }
    }
    for decision in review.decisions {
      if let label = decision.label { labels[decision.image.digest.contentID] = label }
    }
  }
}
