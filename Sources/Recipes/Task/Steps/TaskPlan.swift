import ComdData
import ComdMessages
import ComdSharedRules
import ComdSharedSteps
import ComdStore
package import ComdTaskRules

/// What a task's run decides when it starts.
package struct TaskPlan: Codable, Sendable {
  var split: TaskSplit
  /// The generated images that measure a model's prior; empty if choices are not corrected.
  var priorImages: [Digest]
  var appearance: Appearance?
  /// Why the validation set may not be new to the student.
  var leaks: [Verdict.Leak]?
  /// See `DrawnSplit.findNeighbored()`.
  var neighbored: [Digest]?
  /// See `AnsweredImages.seenBefore`.
  var seenBefore: [AnsweredImages.Image]?
  /// See `DrawnSplit.unusedLabels`. `comd label` still writes these labels.
  var unusedLabels: [TaskSplit.Item]?
  /// See `DrawnSplit.reusesSelectedImages`.
  var reusesSelectedImages: Bool?

  static let fact = "task"

  func validation(of task: ImageTask) -> TaskValidation {
    TaskValidation(task, split: split, priorImages: priorImages)
  }

  private enum CodingKeys: String, CodingKey {
    case split, appearance, neighbored
    case leaks = "possible_leaks"
    case unusedLabels = "unused_labels"
    case seenBefore = "seen_before"
    case reusesSelectedImages = "reuses_selected_images"
    case priorImages = "prior_images"
  }
}

extension RunStore {
  /// Nil until the run is planned.
  ///
  /// - Throws: `StoreError.corrupt` if the plan has an invalid value.
  func taskPlan() throws -> TaskPlan? {
    do {
      return try largeValue(TaskPlan.fact)
    } catch DecodingError.dataCorrupted(let context) {
      throw StoreError.corrupt(
        path: folder + "/run.sqlite", reason: "in its plan, \(context.debugDescription)")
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
  package func split(of plan: TaskPlan, upTo last: Int = .max) throws -> TaskSplit {
    plan.split.including(try selectedImages(upTo: last))
  }
}
