import ChatTemplates
public import Distillation
public import Domain
import Foundation

/// One prompt for many images: the teacher answers it about a sample of them, and the student is
/// fine-tuned on those answers.
///
///     pretraining → evaluating → answering → fine-tuning → evaluating → selecting
///                                    ↑                                      │
///                                    └──────────── next iteration ──────────┘
///
/// The pools have one instruction for each training image. There is no judge and no augmentor. For
/// a classifier, `probing` comes before fine-tuning. Its heads are refitted in seconds, so it may
/// select the next images there, and is then fine-tuned and evaluated only once, at the end.
public struct TaskRecipe: Recipe {
  /// Most of the teacher's answers are invalid.
  public struct UnusableTeacher: Error, CustomStringConvertible {
    public let description: String
  }

  public static let name = "task"

  public let task: ImageTask
  /// The precision in which the student answers, which may be too low to train in.
  public let studentPrecision: Precision
  /// Whether the student is a vision encoder with heads, and not a vision-language model.
  public let isClassifier: Bool
  /// Whether the classifier selects the next training images in the phase `probing`.
  public var selectsInProbing = false
  /// See `TaskSplit`.
  private let validation: [TaskSplit.Item]
  private let labeled: [TaskSplit.Item]
  /// The generated images that measure a model's prior; empty if choices are not corrected.
  private let priorImages: [Digest]

  public init(
    _ task: ImageTask, studentPrecision: Precision, isClassifier: Bool = false, split: TaskSplit,
    priorImages: [Digest]
  ) {
    (self.task, self.studentPrecision, self.isClassifier) = (task, studentPrecision, isClassifier)
    (validation, labeled, self.priorImages) = (split.validation, split.labeled, priorImages)
  }

  /// The items of the run's validation set, in order.
  public var validationImages: [Digest] { (validation + labeled).map(\.digest) + priorImages }
}

// MARK: - The next phase

extension TaskRecipe {
  public func nextPhase(of input: RunInput, in state: RunState) -> RunPhase {
    switch state.phase {
    case .preparing: .pretraining

    // For a shrunk student: images → a vision encoder that reproduces the original's image tokens.
    case .pretraining: .evaluating(iteration: 0)

    // The validation set → the teacher's answers and its prior, and the student's baseline.
    case .evaluating(0): .answering(iteration: 1)

    // The training images without a label → the teacher's answers.
    case .answering(let iteration):
      isClassifier ? .probing(iteration: iteration) : .fineTuning(iteration: iteration)

    // The answers and labels so far, and the images' features → an encoder and its heads: see the
    // module `Probing`. Or, by their margins, the next training images.
    case .probing(let iteration):
      state.begunIterations > iteration
        ? .answering(iteration: iteration + 1) : .fineTuning(iteration: iteration)

    // The answers and labels of all iterations so far → the next student. A classifier stays as it
    // is, unless its encoder is to be trained.
    case .fineTuning(let iteration): .evaluating(iteration: iteration)

    // The validation set → agreement with the teacher, for early stopping and the verdict.
    case .evaluating(let iteration):
      iteration < state.method.iterations && input.hasCandidates && !selectsInProbing
        && !state.hasPlateaued(input, in: iteration) ? .selecting(iteration: iteration) : .finished

    // Unused images → the student's margins → the next training images (`SelectionRule`).
    case .selecting(let iteration):
      state.pools.tuning.isEmpty ? .finished : .answering(iteration: iteration + 1)

    case .bootstrapping, .checkingJudge, .assessing, .augmenting, .finished: .finished
    }
  }

  public func completion(of input: RunInput, in state: RunState) -> Completion {
    let last = state.begunIterations
    if last >= state.method.iterations { return .allIterations }
    if selectsInProbing { return .enoughAnswers(afterIteration: last) }
    return state.hasPlateaued(input, in: last)
      ? .noGain(inIteration: last) : .exhausted(afterIteration: last)
  }
}

// MARK: - The request for a job

extension TaskRecipe {
  public func request(for job: JobKind, of input: RunInput, in state: RunState)
    -> GenerationRequest?
  {
    let images: [Digest]?
    switch job {
    case .teacherAnswer(let id): images = state.pools[id]?.images
    case .candidate(let index, _): images = state.candidates[index].images
    case .evaluation(_, let set, let item, _) where set == input.validation:
      images = input.evaluationSets[set].items[item].images
    case .evaluation: return state.evaluationRequest(for: job, of: input)
    case .firstInstruction, .studentAnswer, .judgement, .judgeCheck, .newInstruction, .features,
      .prediction, .fineTuning:
      return nil
    }
    let (role, isStudent) = (state.roles[job.role], job.role == .student)
    // Before fine-tuning, the student is asked like a teacher.
    let prompt = task.prompt(
      in: isStudent && isClassifier ? nil : role.template,
      isStudent ? studentPrecision : role.precision,
      isFineTuned: isStudent && state.iteration > 0)
    return images?.first.map { prompt.request(about: $0, to: state.model(of: job.role, in: input)) }
  }
}

// MARK: - Training examples

extension TaskRecipe {
  /// The teacher's answer in its canonical form; of choices, the most probable one after the
  /// correction for the teacher's prior, with the probabilities of all.
  public func examples(
    from replies: [(instruction: Instruction, reply: GenerationResult)],
    validation: [Int: GenerationResult]
  ) -> [AnsweredInstruction?] {
    let prior = teacherPrior(validation).prior
    return replies.map { instruction, reply in
      guard let answer = task.answer(in: reply, prior: prior) else { return nil }
      // A choice or a document is complete even at the token limit.
      var example = AnsweredInstruction(
        instruction, answer: answer.text, isTruncated: task.answer == .text && answer.isTruncated,
        logprobs: answer.probabilities.max().map { [Float(logprob: log($0))] } ?? reply.logprobs)
      example.classProbabilities = answer.probabilities.map { Float($0) }
      return example
    }
  }

  /// As in training, a label takes the place of the teacher's answer.
  public func validationExamples(_ teacher: [Int: GenerationResult]) -> [Turn<Digest>] {
    let prior = teacherPrior(teacher).prior
    return validation.enumerated().compactMap { item, image in
      (image.label?.text ?? teacher[item].flatMap { task.answer(in: $0, prior: prior)?.text }).map {
        Turn(prompt: [.user(task.prompt, images: [image.digest])], answer: $0)
      }
    }
  }

  /// The prior by which the teacher's choices are corrected, and a sentence about that.
  ///
  /// - Parameter teacher: its replies to the validation set, by item.
  public func teacherPrior(_ teacher: [Int: GenerationResult]) -> (prior: [Double]?, note: String?)
  {
    if priorImages.isEmpty { return (nil, nil) }
    let replies = byImage(teacher)
    guard let prior = prior(replies) else {
      return (
        nil,
        "The teacher's endpoint does not give the probability of every choice, so its answers are "
          + "taken as they are, without calibration."
      )
    }
    let answered = (validation + labeled).compactMap { image in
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

  /// The bias of a model that is not fine-tuned.
  private func prior(_ replies: [Digest: GenerationResult]) -> [Double]? {
    task.choices?.prior(from: priorImages.map { replies[$0]?.choiceLogprobs ?? [] })
  }

  private func byImage(_ replies: [Int: GenerationResult]) -> [Digest: GenerationResult] {
    validationImages.enumerated().reduce(into: [:]) { $0[$1.element] = replies[$1.offset] }
  }
}

// MARK: - Scoring

extension TaskRecipe {
  /// Without its image, every question of a task is the same. An untrained classifier has no heads.
  public func validationSubjects(after iteration: Int) -> [EvaluationSubject] {
    isClassifier && iteration == 0 ? [.teacher] : [.teacher, .student]
  }

  /// Whether the answers agree, on the random sample of images. Those for which the teacher has no
  /// valid answer do not count.
  ///
  /// - Throws: `UnusableTeacher`, before the teacher is asked about the training images.
  public func score(
    _ replies: [Int: GenerationResult], of subject: EvaluationSubject, iteration: Int,
    teacher: [Int: GenerationResult]
  ) throws -> ValidationCredits {
    let isFineTuned = iteration > 0
    let images = evaluatedImages(
      teacher: teacher, untrained: isFineTuned ? [:] : replies, student: isFineTuned ? replies : nil
    ).filter(\.isValidation)
    let valid = images.indices.filter { images[$0].teacher != nil }
    let credits = task.agreements(images).map { $0 || subject == .teacher ? 1.0 : 0 }
    var score = ValidationCredits(Dictionary(uniqueKeysWithValues: zip(valid, credits)))
    guard subject == .teacher else { return score }
    score.note = teacherPrior(teacher).note
    guard let invalid = images.firstIndex(where: { $0.teacher == nil }) else { return score }
    let problem =
      "\(images.count - valid.count) of \(images.count) answers about the validation images are "
      + "invalid or refusals, such as "
      + String(teacher[invalid]?.text.prefix(100) ?? "").debugDescription
    if 2 * valid.count < images.count {
      throw UnusableTeacher(
        description:
          "models.teacher: \(problem); try another prompt or teacher in a new --dir, with --preview"
      )
    }
    score.warning = "the teacher: \(problem); they do not count"
    return score
  }

  /// The models' answers about each image that is not trained on, from their replies to the
  /// validation set. `Verdict` is computed from them.
  ///
  /// - Parameter student: nil takes the untrained student for it.
  public func evaluatedImages(
    teacher: [Int: GenerationResult], untrained: [Int: GenerationResult],
    student: [Int: GenerationResult]?
  ) -> [EvaluatedImage] {
    func answers(_ replies: [Int: GenerationResult], _ prior: [Double]?) -> [Digest: TaskAnswer] {
      byImage(replies).compactMapValues { task.answer(in: $0, prior: prior) }
    }
    let taught = answers(teacher, teacherPrior(teacher).prior)
    let before = answers(untrained, isClassifier ? nil : prior(byImage(untrained)))
    let after = student.map { answers($0, nil) } ?? before
    return (validation + labeled).enumerated().map { item, image in
      EvaluatedImage(
        image: image, isValidation: item < validation.count, teacher: taught[image.digest]?.text,
        untrained: before[image.digest]?.text, student: after[image.digest])
    }
  }
}
