import ComdBlobStore
import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdSettings
import ComdStore
import ComdTasks
import Foundation

/// What has happened before a task is planned. There are three sources, which are independent:
///
/// - The **previous run** is the one that `--results-from` names. Its answers cost this run
///   nothing, and its validation set is kept if possible.
/// - The **student's runs** have trained the student that this run continues. Their training images
///   must not be validated on.
/// - A **preview** has asked about some images in this run's own folder. Its answers are reused,
///   but count toward this run's limit.
struct TaskHistory {
  /// The plan of the previous run, as `TaskRecipe.inherit` has completed it.
  let previous: TaskPlan?
  /// The splits of the student's runs; nil if one of those runs cannot be found.
  let studentSplits: [TaskSplit]?
  /// The images that the student has been trained on, in any kind of run.
  let trainedBefore: Set<Digest>
  /// The names of the images that a preview has paid for. If the folder has changed since, they are
  /// no longer first in the random order.
  let previewed: Set<String>

  private let answers: StoredAnswers
  private let outdated: OutdatedAnswers?
  /// The images that the previous run has asked about.
  private let previouslyAsked: Set<Digest>

  init(_ task: TaskSettings, _ preparation: Preparation) throws {
    let answers = try StoredAnswers(task, preparation)
    self.answers = answers
    outdated = try OutdatedAnswers(of: answers.teacher, preparation.settings, preparation.store)

    previous = try preparation.store.previousTaskPlan()
    let asked = previous.map { plan in
      plan.validation(of: task.definition).images + plan.split.training.map(\.digest)
    }
    previouslyAsked = Set(asked ?? [])

    let splits = try splitsOfStudent(in: preparation.settings)
    studentSplits = splits
    trainedBefore = try preparation.settings.imagesKnownToStudent()
      .union((splits ?? []).flatMap(\.training).map(\.digest))

    let preview = try preparation.store.taskPlan()?.split
    let previewImages = preview.map { $0.evaluation + $0.training } ?? []
    previewed = try Set(previewImages.filter { try answers.has($0.digest) }.map(\.name))
  }

  /// A digest that changes with the teacher and the prompt.
  var teacherAndPrompt: Digest { answers.fingerprint }

  private var studentTrainingImages: [TaskSplit.Item] { (studentSplits ?? []).flatMap(\.training) }

  /// See `RunAnswers.seenBefore`.
  var seenBefore: [RunAnswers.Image] {
    let trained = studentTrainingImages.map { RunAnswers.Image(name: $0.name, digest: $0.digest) }
    return (previous?.seenBefore ?? []) + trained
  }

  /// The images that earlier runs and reviews have drawn. A label on one of them does not mean that
  /// a person has selected the image.
  var sampledImages: Set<Digest> {
    previouslyAsked.union((previous?.seenBefore ?? []).map(\.digest))
  }

  /// Whether the previous run has paid for the teacher's answer about an image. Answers from a
  /// preview are paid for by this run, so they must not make its sample larger.
  func isInherited(_ image: Digest) throws -> Bool {
    try previouslyAsked.contains(image) && answers.has(image)
  }

  /// Whether this run labels a folder with more classes than an earlier one had.
  var hasAddedClasses: Bool { outdated != nil }

  /// Whether the teacher has got an image before classes were added, even if it refused to answer.
  func wasAskedWithFewerClasses(about image: Digest) throws -> Bool {
    guard hasAddedClasses else { return false }
    return try previouslyAsked.contains(image) || hasOutdatedAnswer(about: image)
  }

  private func hasOutdatedAnswer(about image: Digest) throws -> Bool {
    try outdated?.answer(about: image) != nil
  }

  /// Whether there is a previous run, and none of its answers is of any use to this one.
  func losesAllAnswers() throws -> Bool {
    if previouslyAsked.isEmpty { return false }
    return try !previouslyAsked.contains { try answers.has($0) || hasOutdatedAnswer(about: $0) }
  }

  /// The speed that the previous run has measured, if it had the same teacher and prompt.
  func teacherSpeed() throws -> Verdict.Speed? {
    try previouslyAsked.contains(where: answers.has) ? previous?.teacherSpeed : nil
  }

  /// How many earlier students were measured on a validation set; nil if all its images are new.
  func studentsMeasured(on validation: [TaskSplit.Item]) -> Int? {
    guard let previous else { return nil }
    let earlier = Set(previous.split.validation.map(\.digest))
    return earlier.isDisjoint(with: validation.map(\.digest)) ? nil : previous.earlierStudents
  }
}

/// The splits of the runs that the student comes from, if it is a task's student already; nil if
/// one of them is unknown.
private func splitsOfStudent(in settings: RunSettings) throws -> [TaskSplit]? {
  let paths = settings.classifier?.encoders.map(\.model) ?? [settings.models.student.path]
  var splits: [TaskSplit] = []
  for path in paths where FileManager.default.fileExists(atPath: path + "/" + TaskCard.fileName) {
    guard let run = try? RunStore(reusing: path + "/.."), let plan = try run.taskPlan() else {
      return nil
    }
    splits.append(try run.split(of: plan))
  }
  return splits
}

/// The ledger's answers of this run's teacher to this run's prompt.
private struct StoredAnswers {
  let teacher: Digest
  private let prompt: TaskPrompt
  private let ledger: Ledger

  init(_ task: TaskSettings, _ preparation: Preparation) throws {
    let settings = preparation.settings
    teacher =
      try settings.endpoints[.teacher]?.digest
      ?? preparation.model(settings.models.teacher, .teacher).1
    prompt = task.teacherPrompt(in: settings)
    ledger = preparation.store.ledger
  }

  /// The address of a request about a placeholder. Any digest that is no image's would do, and the
  /// teacher's own is at hand.
  var fingerprint: Digest { address(about: teacher) }

  func has(_ image: Digest) throws -> Bool { try !ledger.known([address(about: image)]).isEmpty }

  private func address(about image: Digest) -> Digest {
    Digest(of: prompt.request(about: image, to: teacher))
  }
}
