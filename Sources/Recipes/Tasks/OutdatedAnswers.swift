import ComdBlobStore
import ComdDistillation
import ComdDomain
import ComdSchemas
import ComdSettings
import ComdStore
import ComdTasks

/// What the teacher answered in earlier runs, before classes were added to the task.
///
/// The teacher could not choose the new classes then. The classifier of `comd label` may be trained
/// on these answers, but neither a certificate nor the output counts them as the teacher's.
struct OutdatedAnswers {
  struct Answer {
    var text: String
    /// For each head, the classes that the teacher was not offered.
    var missingClasses: [[Int]]
  }

  private struct Version {
    var task: ImageTask
    var prompt: TaskPrompt
    var missingClasses: [[Int]]
    /// The teacher's bias among that version's choices.
    var prior: [Double]?
  }

  /// The fact with a run's own task. It is set at the start, since a missing class is often noticed
  /// in mid-run.
  static let presentTaskFact = "task_definition"
  /// The fact with the earlier versions of the task, the latest first.
  private static let fact = "earlier_tasks"
  private static let versionsMax = 20

  private var versions: [Version] = []
  private let teacher: Digest
  private let ledger: Ledger

  /// Notes the tasks of an earlier run, and of the runs before it, that `task` adds classes to.
  static func inherit(from earlier: RunStore, for task: ImageTask, into store: RunStore) throws {
    let older: [ImageTask] = try earlier.value(fact) ?? []
    let latest: ImageTask? = try earlier.value(presentTaskFact)
    let tasks = [latest].compactMap(\.self) + older
    try store.setValue(fact, tasks.filter { task.classesAdded(to: $0) != nil })
  }

  /// - Parameter priorImages: see `TaskPlan`. Without them, the answers are not calibrated.
  /// - Returns: nil unless the run labels a folder with a classifier, after classes were added.
  init?(of teacher: Digest, _ settings: RunSettings, _ store: RunStore, priorImages: [Digest] = [])
    throws
  {
    guard let present = settings.task, settings.isLabeling, settings.selectsBeforeTraining,
      let tasks: [ImageTask] = try store.value(Self.fact)
    else { return nil }
    self.teacher = teacher
    ledger = store.ledger
    for task in tasks.prefix(Self.versionsMax) {
      guard let added = present.definition.classesAdded(to: task) else { continue }
      let prompt = TaskSettings(task).teacherPrompt(in: settings)
      let logprobs = try priorImages.map { try reply(to: prompt, about: $0)?.choiceLogprobs ?? [] }
      let prior = logprobs.isEmpty ? nil : task.choices?.prior(from: logprobs)
      versions.append(Version(task: task, prompt: prompt, missingClasses: added, prior: prior))
    }
    if versions.isEmpty { return nil }
  }

  /// For each head, the classes that were added last.
  var newestClasses: [[Int]] { versions[0].missingClasses }

  /// The latest valid answer about an image; nil if there is none.
  func answer(about image: Digest) throws -> Answer? {
    for version in versions {
      guard let reply = try reply(to: version.prompt, about: image),
        let answer = version.task.answer(in: reply, prior: version.prior)
      else { continue }
      return Answer(text: answer.text, missingClasses: version.missingClasses)
    }
    return nil
  }

  private func reply(to prompt: TaskPrompt, about image: Digest) throws -> GenerationResult? {
    try ledger.results(for: [Digest(of: prompt.request(about: image, to: teacher))]).values.first
  }
}

extension ImageTask {
  /// Nil unless this is the earlier task with more classes. Another prompt may ask another question
  /// with the same answers, such as yes and no.
  fileprivate func classesAdded(to earlier: ImageTask) -> [[Int]]? {
    guard prompt == earlier.prompt, let earlierHeads = earlier.heads else { return nil }
    return heads?.classesAdded(to: earlierHeads)
  }
}
