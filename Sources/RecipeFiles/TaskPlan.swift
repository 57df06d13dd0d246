import Domain
import Store
import Tasks

/// What a task's run decides when it starts.
struct TaskPlan: Codable, Sendable {
  var split: TaskSplit
  /// The generated images that measure a model's prior; empty if choices are not corrected.
  var priorImages: [Digest]
  /// From an earlier run, for the case that this one has only stored answers.
  var teacherSpeed: Verdict.Speed?
  /// The longer side, in pixels, that nine in ten of the sampled images do not exceed.
  var imageSide: Int?
  var appearance: Appearance?
  /// Why the validation set may not be new to the student, as sentences of the verdict.
  var leaks: [String]?
  /// How many students of earlier runs were measured on the validation set.
  var earlierStudents: Int?
  /// See `TaskSampler.neighbored(in:)`.
  var neighbored: [Digest]?
  /// See `RunAnswers.seenBefore`.
  var seenBefore: [RunAnswers.Image]?
  /// See `TaskSampler.unusedLabels(beside:)`. `comd label` still writes these labels.
  var unusedLabels: [TaskSplit.Item]?

  /// The facts with the plan of this run, and of the run that it follows.
  static let fact = "task"
  static let previousFact = "previous_task"

  private enum CodingKeys: String, CodingKey {
    case split, appearance, leaks, neighbored
    case unusedLabels = "unused_labels"
    case seenBefore = "seen_before"
    case earlierStudents = "earlier_students"
    case priorImages = "prior_images"
    case teacherSpeed = "teacher_speed"
    case imageSide = "image_side"
  }
}

extension RunStore {
  /// Nil until the run is planned.
  func taskPlan() throws -> TaskPlan? { try largeValue(TaskPlan.fact) }

  /// The number of iterations whose student has been evaluated.
  func measuredStudents() throws -> Int {
    try Set(evaluations().map(\.iteration)).subtracting([0]).count
  }

  /// The requests of previews with another teacher or prompt, whose answers the run cannot reuse.
  ///
  /// - Parameter request: of the present teacher and prompt, about any fixed image.
  func requestsWasted(before request: Digest) throws -> Int {
    let before: [String: Int]? = try value("wasted_requests")
    let spent = try ledger.totals()[.teacher]?.usage.requests ?? 0
    let wasted = before.map { $0[request.hex] ?? spent } ?? 0
    try setValue("wasted_requests", [request.hex: wasted])
    return wasted
  }

  /// The plan's split, with the candidates that have been selected up to this iteration.
  func split(of plan: TaskPlan, upTo last: Int = .max) throws -> TaskSplit {
    var selected: Set<Digest> = []
    for iteration in stride(from: 2, through: last, by: 1) {
      let images = try instructions(iteration: iteration).flatMap(\.images)
      if images.isEmpty { break }
      selected.formUnion(images)
    }
    return plan.split.including(selected)
  }
}
