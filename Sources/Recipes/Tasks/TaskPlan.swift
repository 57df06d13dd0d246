import ComdDomain
import ComdStore
import ComdTasks

/// What a task's run decides when it starts.
struct TaskPlan: Codable, Sendable {
  var split: TaskSplit
  /// The generated images that measure a model's prior; empty if choices are not corrected.
  var priorImages: [Digest]
  /// From an earlier run, for the case that this one has only stored answers.
  var teacherSpeed: Verdict.Speed?
  var appearance: Appearance?
  /// Why the validation set may not be new to the student, as sentences of the verdict.
  var leaks: [String]?
  /// How many students of earlier runs were measured on the validation set.
  var earlierStudents: Int?
  /// See `DrawnSplit.findNeighbored()`.
  var neighbored: [Digest]?
  /// See `RunAnswers.seenBefore`.
  var seenBefore: [RunAnswers.Image]?
  /// See `DrawnSplit.unusedLabels`. `comd label` still writes these labels.
  var unusedLabels: [TaskSplit.Item]?

  /// The facts with the plan of this run, and of the run that it follows.
  static let fact = "task"
  static let previousFact = "previous_task"

  func validation(of task: ImageTask) -> TaskValidation {
    TaskValidation(task, split: split, priorImages: priorImages)
  }

  private enum CodingKeys: String, CodingKey {
    case split, appearance, leaks, neighbored
    case unusedLabels = "unused_labels"
    case seenBefore = "seen_before"
    case earlierStudents = "earlier_students"
    case priorImages = "prior_images"
    case teacherSpeed = "teacher_speed"
  }
}

extension TaskPlan {
  /// A run's folder is untrusted, and the verdict computes with these numbers. The split checks its
  /// own, and those of the appearance are only compared.
  init(from decoder: any Decoder) throws {
    let container = try decoder.container(keyedBy: CodingKeys.self)
    split = try container.decode(TaskSplit.self, forKey: .split)
    priorImages = try container.decode([Digest].self, forKey: .priorImages)
    teacherSpeed = try container.decodeIfPresent(Verdict.Speed.self, forKey: .teacherSpeed)
    appearance = try container.decodeIfPresent(Appearance.self, forKey: .appearance)
    leaks = try container.decodeIfPresent([String].self, forKey: .leaks)
    earlierStudents = try container.decodeIfPresent(Int.self, forKey: .earlierStudents)
    neighbored = try container.decodeIfPresent([Digest].self, forKey: .neighbored)
    seenBefore = try container.decodeIfPresent([RunAnswers.Image].self, forKey: .seenBefore)
    unusedLabels = try container.decodeIfPresent([TaskSplit.Item].self, forKey: .unusedLabels)

    try decoder.require(earlierStudents, named: "earlier_students", in: 0...1_000_000)
    try decoder.require(teacherSpeed?.imagesPerSecond, named: "the teacher's speed", in: 0...1e15)
    try decoder.require(teacherSpeed?.costPerImage, named: "the teacher's cost", in: 0...1e15)
    try decoder.require(teacherSpeed?.peakBytes, named: "the teacher's memory", in: 0...(1 << 60))
  }
}

extension RunStore {
  /// Nil until the run is planned.
  func taskPlan() throws -> TaskPlan? { try storedPlan(TaskPlan.fact, "its plan") }

  /// Nil unless `--results-from` names the run of a task.
  func previousTaskPlan() throws -> TaskPlan? {
    try storedPlan(TaskPlan.previousFact, "the plan from --results-from")
  }

  /// - Throws: `StoreError.corrupt` if the plan has an invalid value.
  private func storedPlan(_ fact: String, _ title: String) throws -> TaskPlan? {
    do {
      return try largeValue(fact)
    } catch DecodingError.dataCorrupted(let context) {
      throw StoreError.corrupt(
        path: folder + "/run.sqlite", reason: "in \(title), \(context.debugDescription)")
    }
  }

  /// - Throws: `StoreError.corrupt` if the run has no plan.
  func requiredTaskPlan() throws -> TaskPlan {
    guard let plan = try taskPlan() else {
      throw StoreError.corrupt(path: folder + "/run.sqlite", reason: "its plan is missing")
    }
    return plan
  }

  /// The number of iterations whose student has been evaluated.
  func measuredStudents() throws -> Int {
    try Set(evaluations().map(\.iteration)).subtracting([0]).count
  }

  /// Records the present teacher and prompt, and returns the requests that previews have spent on
  /// other ones. The run cannot reuse those answers.
  func updateWastedRequests(for teacherAndPrompt: Digest) throws -> Int {
    let before: [String: Int]? = try value("wasted_requests")
    let spent = try ledger.totals()[.teacher]?.usage.requests ?? 0
    let wasted = before.map { $0[teacherAndPrompt.hex] ?? spent } ?? 0
    try setValue("wasted_requests", [teacherAndPrompt.hex: wasted])
    return wasted
  }

  /// The plan's split, with the candidates that have been selected up to this iteration.
  func split(of plan: TaskPlan, upTo last: Int = .max) throws -> TaskSplit {
    plan.split.including(try selectedImages(upTo: last))
  }
}
