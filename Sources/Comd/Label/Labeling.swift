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
/// `FolderCertification`.
///
/// Each step is deterministic and keeps what it has paid for, so the same call resumes it.
package struct Labeling: Sendable {
  package let run: Run
  private let teacher: Teacher
  private let recall: [String: Double]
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
    (self.out, self.recall) = (try LabelFile(out), recall)
    var options = options
    options.agreement = agreement
    run = try Run(.options(options), folder: folder, resultsFrom: resultsFrom, reporter)
    options.teacher.servedModel = run.settings.endpoints[.teacher]?.model
    teacher = options.teacher
    if hasStudent {
      // Like a run that resumes, this refuses labels that have been edited.
      let (settings, log) = (run.settings, reporter.serviceLog("coordinator"))
      try Preparation(settings, io: settings.recipeIO, runFolder: folder, log: log).store.close()
    }
  }

  /// Whether step 1 is done.
  package var hasStudent: Bool {
    (try? RunAnswers.read(from: RunStore(reading: run.folder))) != nil
      && FileManager.default.fileExists(atPath: student + "/" + TaskCard.fileName)
  }

  private var student: String { run.folder + "/student" }

  /// Steps 2 and 3.
  package func label(on placement: PredictionPlan.Placement, threads: Int) async throws
    -> LabelSummary
  {
    let (settings, reporter, options) = (
      run.settings, run.reporter, InferenceOptions(threads: threads)
    )
    let (images, predictions) = (settings.data.images, run.folder + "/label/student.jsonl")
    var plan = try PredictionPlan(student: student, options: options, fallback: nil, reporter)
    plan.keepsInvalid = true
    plan.onRemovedLines = { try FolderCertification.remove(lines: $0, in: run.folder) }
    try await plan.predict(folder: images, to: predictions, on: placement)

    let store = try RunStore(folder: run.folder)
    defer { store.close() }
    guard let (card, task) = try TaskCard.read(inModel: student),
      let answers = try RunAnswers.read(from: store), let asked = settings.task
    else { throw ComdError.failed("\(run.folder) has no student; rerun the command") }
    let budget = Budget(settings, store: store)
    let folder = try FolderCertification(
      task, card, images: images, predictions: predictions, answers,
      targets: (asked.agreement ?? Verdict.fallbackAgreement, recall), store: store,
      limit: (asked.maxTeacherRequests, budget.outlook().answers), reporter)
    let certified: [FolderCertification.Batch]
    do {
      // After a finished call, the teacher need not even be up.
      certified = try await folder.certify(asking: nil)
    } catch is FolderCertification.TeacherNeeded {
      let connection = try TeacherConnection(
        teacher, for: task, card, budget, on: options.compute(), reporter)
      certified = try await connection.watching(reporter) {
        try await folder.certify(asking: connection.model)
      }
    }
    var summary = LabelSummary(certificates: certified.map(\.certificate), student: student)
    try out.replace(images: images) { try folder.write(certified, into: &summary, $0) }
    if let total = try store.ledger.totals()[.teacher] {
      summary.requests = total.usage.requests
      summary.cost = settings.endpoints[.teacher]?.price?.cost(of: total.usage)
      summary.costOfAll = try budget.outlook().cost.map { $0 * Double(summary.images) }
    }
    try write(RunReport.encoder().encode(summary), toFile: run.folder + "/label/summary.json")
    return summary
  }
}
