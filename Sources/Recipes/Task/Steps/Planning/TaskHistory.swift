import ComdBlobStore
import ComdClients
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation

/// What has happened before a task is planned. There are three sources, which are independent:
///
/// - **Imported answers** are those that `--results-from` has copied into the ledger. They count
///   toward this run's limit, but need no request.
/// - A **preview** has asked about some images in this run's own folder. Its answers count toward
///   the limit, too.
/// - The **student's runs** have trained the student that this run continues. Their training images
///   must not be validated on.
struct TaskHistory {
  let hasImportedResults: Bool
  /// The splits of the student's runs, as far as those can be found. They tell how the training
  /// images were chosen, which the student's own list does not.
  let studentSplits: [TaskSplit]
  /// Whether the student has been trained on a task, but has neither its list nor its run.
  let hasUnknownTrainingImages: Bool
  /// The images that the student has been trained on, in any kind of run.
  let trainedBefore: Set<Digest>
  /// The names of the images that a preview has paid for. If the folder has changed since, they are
  /// no longer first in the random order.
  let previewed: Set<String>

  private let answers: TeacherAnswerLookup
  private let progress: PreparationProgress

  init(_ task: TaskSettings, _ preparation: Preparation) throws {
    let answers = try TeacherAnswerLookup(task, preparation)
    self.answers = answers
    progress = preparation.progress
    hasImportedResults = try preparation.store.value(Fact.hasImportedResults) == true

    var splits: [TaskSplit] = []
    var hasUnknownTrainingImages = false
    for student in preparation.settings.taskStudents {
      if let run = try? RunStore(reading: student + "/.."), let plan = try run.taskPlan() {
        splits.append(try run.split(of: plan))
      } else if try TrainedImages.read(ofModelAt: student).isEmpty {
        hasUnknownTrainingImages = true
      }
    }
    studentSplits = splits
    self.hasUnknownTrainingImages = hasUnknownTrainingImages
    // A student of 3.0 has no list.
    trainedBefore = try preparation.settings.imagesKnownToStudent()
      .union(splits.flatMap(\.training).map(\.digest))

    let preview = try preparation.store.taskPlan()?.split
    let previewImages = preview.map { $0.evaluation + $0.training } ?? []
    previewed = try Set(previewImages.filter { try answers.has($0.digest) }.map(\.name))
  }

  /// A digest that changes with the teacher and the prompt.
  var teacherAndPrompt: Digest { answers.fingerprint }

  /// See `AnsweredImages.seenBefore`.
  var seenBefore: [AnsweredImages.Image] {
    let trained = studentSplits.flatMap(\.training)
    return trained.map { AnsweredImages.Image(name: $0.name, digest: $0.digest) }
  }

  /// Whether the teacher's answer about an image is there without a request.
  func isImported(_ image: Digest) throws -> Bool { try hasImportedResults && answers.has(image) }

  /// See `SplitRequest.answered`. The ledger knows an image only by its content, so this hashes
  /// every file, which also finds those that were moved or renamed.
  func importedAnswers(about names: [String], in folder: ImageFolder) throws -> [String: Digest] {
    guard hasImportedResults else { return [:] }
    progress.begin("finding the imported answers", unit: "images")
    defer { progress.end() }
    let digests = concurrentMap(names) { [progress] name -> Digest? in
      defer { progress.add(1) }
      return try? Digest(ofFile: folder.file(name))
    }
    var answered: [String: Digest] = [:]
    for case (let name, let digest?) in zip(names, digests) where try answers.has(digest) {
      answered[name] = digest
    }
    return answered
  }
}

extension RunSettings {
  /// The folders of the models that this run starts from, and that are a task's student already.
  fileprivate var taskStudents: [String] {
    let paths = classifier?.encoders.map(\.model) ?? [models.student.path]
    return paths.filter { FileManager.default.fileExists(atPath: $0 + "/" + TaskCard.fileName) }
  }
}

/// The ledger's answers of this run's teacher to this run's prompt.
private struct TeacherAnswerLookup {
  private let teacher: Digest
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
