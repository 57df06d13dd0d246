public import ComdMessages
public import ComdSharedRules
import Foundation

/// The images of a task that are not trained on, and what the models' replies about them show.
///
/// Replies are passed by item: the index of their image in `images`.
public struct TaskValidation: Sendable {
  /// Most of the teacher's answers are invalid.
  public struct UnusableTeacher: Error, CustomStringConvertible {
    public let description: String
  }

  public let task: ImageTask
  /// The random sample, on which agreement is measured.
  private let sample: [TaskSplit.Item]
  /// The sample, followed by the further images that have a label.
  private let evaluated: [TaskSplit.Item]
  /// The generated images that measure a model's prior; empty if choices are not corrected.
  private let priorImages: [Digest]

  public init(_ task: ImageTask, split: TaskSplit, priorImages: [Digest]) {
    self.task = task
    sample = split.validation
    evaluated = split.evaluation
    self.priorImages = priorImages
  }

  /// Every image that the teacher and each student are asked about.
  public var images: [Digest] { evaluated.map(\.digest) + priorImages }

  /// The answers on which the validation loss is measured, in random order. As in training, a label
  /// takes the place of the teacher's answer.
  public func targets(teacher: [Int: GenerationResult]) -> [(image: Digest, answer: String)] {
    let prior = teacherPrior(teacher).prior
    return sample.enumerated().compactMap { item, image in
      let taught = teacher[item].flatMap { task.answer(in: $0, prior: prior)?.text }
      return (image.label?.text ?? taught).map { (image.digest, $0) }
    }
  }

  /// The prior by which the teacher's choices are corrected, and a sentence about that.
  public func teacherPrior(_ teacher: [Int: GenerationResult]) -> (prior: [Double]?, note: String?)
  {
    if priorImages.isEmpty { return (nil, nil) }
    let replies = byImage(teacher)
    guard let prior = prior(replies) else {
      let note =
        "The teacher does not return logprobs for every choice, so comd uses its answers without "
        + "calibration. No action is needed."
      return (nil, note)
    }
    let answered = evaluated.compactMap { image in
      replies[image.digest].map { (reply: $0, label: image.label) }
    }
    let checked = answered.compactMap { reply, label in
      label.flatMap { $0.isHuman ? (reply, $0.text) : nil }
    }
    let (keeps, with, without) = task.keepsPrior(
      prior, labeled: checked, unlabeled: answered.count - checked.count)
    var note = "The teacher's choices are \(keeps ? "" : "not ")calibrated"
    if !checked.isEmpty {
      note +=
        ": it gets \(with) of \(checked.count) labels right with calibration, \(without) without"
    }
    let unscored = answered.count { $0.reply.choiceLogprobs.isEmpty }
    if keeps, unscored > 0 {
      note += "; but not for \(unscored) validation images, where a choice had no probability"
    }
    return (keeps ? prior : nil, note + ".")
  }

  /// The valid answers in a model's replies, by image.
  ///
  /// - Parameter isZeroShot: the model is not fine-tuned on the task, so its choices are corrected
  ///   for its own prior.
  public func answers(in replies: [Int: GenerationResult], isZeroShot: Bool) -> [Digest: TaskAnswer]
  {
    let replies = byImage(replies)
    let prior = isZeroShot ? prior(replies) : nil
    return replies.compactMapValues { task.answer(in: $0, prior: prior) }
  }

  /// The models' answers about each evaluated image. `Verdict` is computed from them.
  ///
  /// - Parameter untrained: the student's answers before fine-tuning.
  public func evaluatedImages(
    teacher: [Int: GenerationResult], untrained: [Digest: TaskAnswer], student: [Digest: TaskAnswer]
  ) -> [EvaluatedImage] {
    let prior = teacherPrior(teacher).prior
    let taught = byImage(teacher).compactMapValues { task.answer(in: $0, prior: prior) }
    return evaluated.enumerated().map { item, image in
      EvaluatedImage(
        image: image, isValidation: item < sample.count, teacher: taught[image.digest]?.text,
        untrained: untrained[image.digest]?.text, student: student[image.digest])
    }
  }

  /// Scores whether a student agrees with the teacher on each image of the random sample. Images
  /// for which the teacher has no valid answer do not count.
  public func score(student: [Digest: TaskAnswer], teacher: [Int: GenerationResult])
    -> ValidationCredits
  {
    let images = evaluatedImages(teacher: teacher, untrained: [:], student: student)
      .filter(\.isValidation)
    let valid = images.indices.filter { images[$0].teacher != nil }
    let credits = task.agreements(images).map { $0 ? 1.0 : 0 }
    return ValidationCredits(Dictionary(uniqueKeysWithValues: zip(valid, credits)))
  }

  /// Gives the teacher full credit for each valid answer, and describes the invalid ones.
  ///
  /// - Throws: `UnusableTeacher`, so that the teacher is not asked about the training images.
  public func score(teacher: [Int: GenerationResult], isHuman: Bool = false) throws
    -> ValidationCredits
  {
    let images = evaluatedImages(teacher: teacher, untrained: [:], student: [:])
      .filter(\.isValidation)
    let valid = images.indices.filter { images[$0].teacher != nil }
    var score = ValidationCredits(Dictionary(uniqueKeysWithValues: valid.map { ($0, 1.0) }))
    score.note = teacherPrior(teacher).note
    score.warning = try Self.check(
      images.indices.map { teacher[$0] }, to: task, about: "validation", isHuman: isHuman)
    return score
  }

  /// Checks the teacher's first replies, of which nil ones are missing.
  ///
  /// - Parameter role: what the images are for, as in "validation images".
  /// - Returns: a warning if some replies are invalid.
  /// - Throws: `UnusableTeacher` if most are.
  public static func check(
    _ replies: [GenerationResult?], to task: ImageTask, about role: String, isHuman: Bool
  )
    throws -> String?
  {
    let invalid = replies.filter { reply in reply.flatMap { task.answer(in: $0, prior: nil) } == nil
    }
    guard let first = invalid.first else { return nil }
    let isUnusable = 2 * invalid.count > replies.count
    if isHuman {
      let message =
        "you could not tell on \(invalid.count) of the \(replies.count) \(role) images. Such "
        + "images count as errors, and can put the target out of reach. To give them a class, add "
        + "one such as `unclear`, with a new --dir and --results-from this run"
      if isUnusable { throw UnusableTeacher(description: message) }
      return message
    }
    let example = String(first?.text.prefix(100) ?? "").debugDescription
    let problem =
      "\(invalid.count) of \(replies.count) answers about the \(role) images are "
      + "invalid or refusals, such as \(example)"
    if isUnusable {
      throw UnusableTeacher(
        description:
          "models.teacher: \(problem); try another prompt or teacher in a new --dir, with --preview"
      )
    }
    return "the teacher: \(problem); they do not count"
  }

  /// The bias among the choices of a model that is not fine-tuned.
  private func prior(_ replies: [Digest: GenerationResult]) -> [Double]? {
    task.choices?.prior(from: priorImages.map { replies[$0]?.choiceLogprobs ?? [] })
  }

  private func byImage(_ replies: [Int: GenerationResult]) -> [Digest: GenerationResult] {
    images.enumerated().reduce(into: [:]) { $0[$1.element] = replies[$1.offset] }
  }
}
