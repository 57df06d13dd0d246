import ComdCoordinatorRuntime
package import ComdMessages
import ComdSettings
package import ComdSharedRules
import ComdSharedSteps
package import ComdStore
import ComdTaskRules
import Foundation

/// The answers of a task's run that has saved its student, by image.
package struct AnsweredImages: Sendable {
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
    /// True if calibration has put `teacher` in the place of the teacher's own choice.
    package var isCorrected: Bool?

    package init(name: String, digest: Digest) {
      self.name = name
      self.digest = digest
    }
  }

  /// The folder of images.
  package var folder: String
  package var seed: UInt64
  /// The random sample, with one image of each group, in the order in which they were drawn.
  package var validation: [Image]
  /// The other images that are not trained on.
  package var evaluated: [Image]
  package var training: [Image]
  /// The run's `--group-by`.
  package var grouping: Grouping?
  /// See `TaskSplit.hasSelectedImages`.
  package var hasSelectedImages = false
  /// The images that a continued student was trained on before this run. A review draws none.
  package var seenBefore: [Image]?
  /// Random training images on which the class names contradict the teacher. Their `student` is the
  /// answer of the names.
  package var disputes: [Image] = []
  /// The prior by which the teacher's choices are corrected; nil if they are not.
  package var teacherPrior: [Double]?

  package var all: [Image] { validation + evaluated + training }

  /// Nil unless the run has a task, and has saved its student.
  package static func read(from store: RunStore) throws -> AnsweredImages? {
    guard let source: Source = try store.value(Source.fact) else { return nil }
    let plan = try store.requiredTaskPlan()
    let split = try store.split(of: plan)
    let stored = try TaskAnswerReader(
      to: source.task, plan: plan, in: store, validationIndex: source.validationIndex,
      savedIteration: source.saved)

    var taught: [Digest: String] = [:]
    for example in try stored.teacherExamples() where !example.isTruncated {
      taught[example.image.digest] = example.answer
    }
    let corrected = try stored.correctedImages()
    let training = split.training.map { item in
      var image = Image(item, teacher: taught[item.digest], wasAsked: item.label == nil)
      if corrected.contains(item.digest) { image.isCorrected = true }
      return image
    }
    var answers = AnsweredImages(
      folder: source.folder, seed: source.seed, validation: [], evaluated: [], training: training)
    answers.grouping = source.grouping
    answers.teacherPrior = stored.teacherPrior.prior
    answers.hasSelectedImages = split.hasSelectedImages ?? false
    answers.seenBefore = plan.seenBefore

    var seenGroups = Set<Int>()
    for (item, row) in try stored.evaluatedImages().enumerated() {
      // A choice or a document is complete even at the token limit.
      let isTruncated =
        source.task.answer == .text && stored.teacher[item]?.stop.isTruncated == true
      var image = Image(row.image, teacher: isTruncated ? nil : row.teacher, wasAsked: true)
      image.student = row.student?.text
      if corrected.contains(image.digest) { image.isCorrected = true }
      if row.isValidation, row.image.group.map({ seenGroups.insert($0).inserted }) ?? true {
        answers.validation.append(image)
      } else {
        answers.evaluated.append(image)
      }
    }
    answers.evaluated += (plan.unusedLabels ?? []).map { Image($0, teacher: nil, wasAsked: false) }

    struct Probed: Decodable { var disputes: [NameDispute]? }
    let probed: Probed? = try store.value(ProbingOutcome.fact(iteration: source.saved))
    for dispute in (probed?.disputes ?? []).prefix(SecondOpinion.decisionsMax) {
      guard var image = training.first(where: { $0.digest == dispute.image }), image.teacher != nil
      else { continue }
      image.student = dispute.alternative
      answers.disputes.append(image)
    }
    return answers
  }

  /// The labels and the teacher's answers that the run's students were trained on.
  ///
  /// - Returns: nil unless the run has a task, and has saved its student.
  package static func trainingAnswers(in store: RunStore) throws -> (
    accepted: [AnsweredInstruction], unfiltered: [AnsweredInstruction]
  )? {
    guard let source: Source = try store.value(Source.fact) else { return nil }
    let stored = try TaskAnswerReader(
      to: source.task, plan: store.requiredTaskPlan(), in: store,
      validationIndex: source.validationIndex, savedIteration: source.saved)
    let labeled = try store.trainingImages().compactMap(TaskExample.init(labeled:))
    let learned = try Set(store.students().flatMap(store.images(learnedBy:)))
    let all = try (stored.teacherExamples() + labeled).map(source.task.answeredInstruction)
    // comd 3.0 has not stored the images that a classifier was fitted on.
    if learned.isEmpty { return ([], all) }
    return (all.filter { learned.isSuperset(of: $0.instruction.images) }, [])
  }

  /// What `read` needs of a run's settings, for the commands that open the run without them.
  fileprivate struct Source: Codable {
    static let fact = "answers"

    var task: ImageTask
    var folder: String
    var seed: UInt64
    var grouping: Grouping
    var validationIndex: Int
    var saved: Int
  }
}

extension AnsweredImages.Image {
  fileprivate init(_ item: TaskSplit.Item, teacher: String?, wasAsked: Bool) {
    self.init(name: item.name, digest: item.digest)
    self.teacher = teacher
    label = item.label?.isHuman == true ? item.label?.text : nil
    if wasAsked, teacher == nil { isIncomplete = true }
  }
}

extension TaskResults {
  /// Lets `AnsweredImages.read` find the answers of this run, which has finished.
  func publishAnswers() throws {
    let source = AnsweredImages.Source(
      task: definition, folder: settings.data.images, seed: settings.method.seed,
      grouping: task.options.grouping, validationIndex: task.inputs.validationIndex,
      saved: answers.savedIteration
    )
    try store.setValue(AnsweredImages.Source.fact, source)
  }
}

extension RunStore {
  /// What `comd review` has found; it is part of the verdict.
  package static let reviewFact = "review"
}
