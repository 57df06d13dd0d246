import CoordinatorRuntime
import Distillation
package import Domain
import Foundation
import Settings
package import Store
package import Tasks

/// The answers of a finished task's run, by image, for `comd label` and `comd review`.
package struct RunAnswers: Codable, Sendable {
  package struct Image: Codable, Sendable {
    /// Relative to `folder`, or absolute.
    package var name: String
    package var digest: Digest
    /// A valid and complete answer of this run's teacher. A model's answer that came as `--labels`
    /// is never one, because nothing shows which model gave it.
    package var teacher: String?
    /// Nil if it is invalid. The student is not asked about its training images.
    package var student: String?
    /// A person's label.
    package var label: String?
    /// True if the teacher was asked, but its reply is invalid or truncated.
    package var isIncomplete: Bool?

    package init(name: String, digest: Digest) { (self.name, self.digest) = (name, digest) }
  }

  static let fact = "answers"

  /// The folder of images.
  package var folder: String
  package var seed: UInt64
  /// The random sample, with one image of each group, in the order in which they were drawn.
  package var validation: [Image]
  /// The other images that are not trained on.
  package var evaluated: [Image]
  package var training: [Image]
  /// The run's `--group-by`; absent in runs of comd 2.0.0.
  package var grouping: Grouping?
  /// See `TaskSplit.hasSelectedImages`; absent in runs of comd 2.0.0.
  package var hasSelectedImages: Bool?
  /// The images that reviews of earlier runs have drawn, and those that a continued student was
  /// trained on. A review draws none of them: of an earlier sample, the disagreements have become
  /// labels, so only the agreements would be left.
  package var seenBefore: [Image]?

  package var all: [Image] { validation + evaluated + training }

  /// Nil unless the run has a task, and is finished.
  package static func read(from store: RunStore) throws -> RunAnswers? {
    guard var answers: RunAnswers = try store.largeValue(fact) else { return nil }
    // The teacher is not asked about a labeled training image, but comd 2.0.0 stored a model's
    // label as its answer.
    let planned = try store.taskPlan()?.split.training ?? []
    let labeled = Set(planned.filter { $0.label != nil }.map(\.digest))
    for index in answers.training.indices where labeled.contains(answers.training[index].digest) {
      answers.training[index].teacher = nil
    }
    return answers
  }
}

extension TaskResults {
  func runAnswers() throws -> RunAnswers {
    func image(
      _ item: TaskSplit.Item, teacher: String?, student: String? = nil, wasAsked: Bool
    ) -> RunAnswers.Image {
      var image = RunAnswers.Image(name: item.name, digest: item.digest)
      image.teacher = teacher
      image.student = student
      image.label = item.label?.isHuman == true ? item.label?.text : nil
      if wasAsked, teacher == nil { image.isIncomplete = true }
      return image
    }
    var taught: [Digest: String] = [:]
    for example in try teacherAnswers(upTo: settings.method.iterations) where !example.isTruncated {
      taught[example.instruction.images[0]] = example.answer
    }
    let training = try store.split(of: plan).training.map {
      image($0, teacher: taught[$0.digest], wasAsked: $0.label == nil)
    }
    var answers = RunAnswers(
      folder: settings.data.images, seed: settings.method.seed, validation: [], evaluated: [],
      training: training)
    answers.grouping = task.grouping
    answers.hasSelectedImages = try store.split(of: plan).hasSelectedImages ?? false
    answers.seenBefore = plan.seenBefore
    var groups = Set<Int>()
    for (item, row) in try evaluatedImages().enumerated() {
      let isIndependent =
        row.isValidation && row.image.group.map { groups.insert($0).inserted } ?? true
      // A choice or a document is complete even at the token limit.
      let isTruncated = definition.answer == .text && teacher[item]?.stop.isTruncated == true
      let own = image(
        row.image, teacher: isTruncated ? nil : row.teacher, student: row.student?.text,
        wasAsked: true)
      if isIndependent { answers.validation.append(own) } else { answers.evaluated.append(own) }
    }
    answers.evaluated += (plan.unusedLabels ?? []).map { image($0, teacher: nil, wasAsked: false) }
    return answers
  }
}

extension RunStore {
  /// What `comd review` has found; it is part of the verdict.
  package static let reviewFact = "review"
}
