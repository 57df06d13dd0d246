import Datasets
import Distillation
import Domain
import Logging
import Settings
import Store
import Tasks

/// Reads the answers to a task from a run's store.
struct TaskResults: Sendable {
  let settings: ClusterSettings
  let task: TaskSettings
  let plan: TaskPlan
  let store: RunStore
  /// The index of the validation set among the evaluation sets.
  let set: Int

  /// Nil unless the run has a task.
  init?(_ settings: ClusterSettings, store: RunStore, set: Int?) throws {
    guard let task = settings.task, let set, let plan: TaskPlan = try store.largeValue(Fact.task)
    else { return nil }
    (self.settings, self.task, self.plan, self.store, self.set) = (settings, task, plan, store, set)
  }

  var definition: ImageTask { task.definition }

  /// The bias of a model that is not fine-tuned, from its replies to the calibration images.
  private func prior(_ replies: [Int: GenerationResult]) -> [Double]? {
    let first = plan.split.evaluation.count
    return definition.choices?.prior(
      from: plan.calibration.indices.map { replies[first + $0]?.choiceLogprobs ?? [] })
  }

  /// The prior by which the teacher's choices are corrected, and a sentence about that.
  func teacherCalibration() throws -> (prior: [Double]?, note: String?) {
    if plan.calibration.isEmpty { return (nil, nil) }
    let replies = try store.results(of: .teacher, set: set, iteration: 0)
    guard let prior = prior(replies) else {
      return (
        nil,
        "The teacher's endpoint does not give the probability of every choice, so its answers are "
          + "taken as they are, without calibration."
      )
    }
    let labeled = plan.split.evaluation.enumerated().compactMap { item, image in
      replies[item].flatMap { reply in image.label.flatMap { $0.isHuman ? (reply, $0.text) : nil } }
    }
    let (keeps, with, without) = definition.keepsCalibration(
      prior, labeled: labeled,
      unlabeled: replies.keys.count { $0 < plan.split.evaluation.count } - labeled.count)
    var note = "The teacher's choices are \(keeps ? "" : "not ")calibrated"
    if !labeled.isEmpty {
      note +=
        ": it gets \(with) of \(labeled.count) labels right with calibration, \(without) without"
    }
    let unscored = plan.split.evaluation.indices.count {
      replies[$0]?.choiceLogprobs.isEmpty == true
    }
    if keeps, unscored > 0 {
      note += "; but not for \(unscored) validation images, where a choice had no probability"
    }
    return (keeps ? prior : nil, note + ".")
  }

  /// - Parameter iteration: of the student; 0 for the one before fine-tuning.
  func evaluatedImages(iteration: Int) throws -> [EvaluatedImage] {
    let teacher = try store.results(of: .teacher, set: set, iteration: 0)
    let untrained = try store.results(of: .student, set: set, iteration: 0)
    let student = try store.results(of: .student, set: set, iteration: iteration)
    let (teacherPrior, ownPrior) = (try teacherCalibration().prior, prior(untrained))
    func answer(_ reply: GenerationResult?, _ prior: [Double]?) -> TaskAnswer? {
      reply.flatMap { definition.answer(in: $0, prior: prior) }
    }
    return plan.split.evaluation.enumerated().map { item, image in
      EvaluatedImage(
        image: image, isValidation: item < plan.split.validation.count,
        teacher: answer(teacher[item], teacherPrior)?.text,
        untrained: answer(untrained[item], ownPrior)?.text,
        student: answer(student[item], iteration == 0 ? ownPrior : nil))
    }
  }

  /// Agreement with the teacher on the validation set.
  ///
  /// - Throws: `PreparationError` if most of the teacher's answers are invalid, before it is asked
  ///   about the training images.
  func score(_ subject: EvaluationSubject, iteration: Int, _ log: Logger) throws -> EvaluationScore
  {
    let all = try evaluatedImages(iteration: iteration).filter(\.isValidation)
    let rows = all.filter { $0.teacher != nil }
    if subject == .teacher {
      if let note = try teacherCalibration().note { log.info("\(note)") }
      let replies = try store.answers(of: .teacher, set: set, iteration: 0)
      let invalid = all.indices.first { all[$0].teacher == nil }.flatMap { replies[$0] } ?? ""
      let problem =
        "\(all.count - rows.count) of \(all.count) answers about the validation images are "
        + "invalid, such as \(String(invalid.prefix(100)).debugDescription)"
      if 2 * rows.count < all.count {
        throw PreparationError.model(
          path: "models.teacher",
          what: problem + "; try another prompt or teacher in a new --dir, with --preview")
      }
      if rows.count < all.count { log.warning("the teacher: \(problem); they do not count") }
    }
    let agreed = definition.agreements(all).map { $0 || subject == .teacher }
    var score = EvaluationScore(
      subject: subject.rawValue, set: set, iteration: iteration, items: rows.count,
      correct: agreed.count(where: \.self), categories: [])
    if subject == .student { score.credits = agreed.map { $0 ? 100 : 0 } }
    return score
  }

  /// The iteration whose student is saved; nil until one has been evaluated.
  func savedIteration() throws -> Int? { try store.evaluations().bestIteration(on: set) }

  /// The teacher's valid answers about the training images that have no label.
  ///
  /// - Parameter skipped: gets the invalid ones.
  func teacherAnswers(upTo iteration: Int, skipping skipped: inout SkippedRecords) throws
    -> [AnsweredInstruction]
  {
    let prior = try teacherCalibration().prior
    return try (1...iteration).flatMap { try store.tuningPool(iteration: $0) }.compactMap {
      stored in
      let reply = GenerationResult(
        text: stored.answer, tokens: [], stop: .stopToken, promptTokens: 0,
        choiceLogprobs: stored.choiceLogprobs)
      guard let answer = definition.answer(in: reply, prior: prior) else {
        let image = name(of: stored.instruction)
        skipped.add(
          file: AnswerFiltering.source, topic: "not a valid answer",
          reason: "about \(image): \(String(stored.answer.prefix(100)).debugDescription)")
        return nil
      }
      // A choice or a document is complete even at the token limit.
      let isText = definition.answer == .text
      let chosen = answer.probabilities.max().map { [Float(logprob: _log($0))] }
      return AnsweredInstruction(
        stored.instruction, answer: answer.text, isTruncated: isText && stored.isTruncated,
        logprobs: chosen ?? stored.logprobs)
    }
  }

  func name(of instruction: Instruction) -> String {
    if case .imported(let name, _) = instruction.lineage { name } else { "" }
  }
}

// MARK: - The verdict

extension TaskResults {
  /// Nil until the fine-tuned student has been evaluated.
  func verdict(in report: RunReport) throws -> Verdict? {
    guard let saved = try savedIteration() else { return nil }
    let split = try store.split(of: plan, upTo: saved)
    var invalid = SkippedRecords(phase: "")
    let training =
      try teacherAnswers(upTo: saved, skipping: &invalid).map(\.answer)
      + split.training.compactMap(\.label?.text)
    let answers = try evaluatedImages(iteration: saved)
    var verdict = Verdict(definition, answers, training: training)
    verdict.unusedImages = split.unused
    verdict.lookalikeImages = plan.lookalikes
    if case .pixels(let side) = task.resolution, side < plan.imageSide ?? .max {
      verdict.fullResolution = task.fullResolution
    }
    verdict.notes = [try teacherCalibration().note].compactMap(\.self)
    let unanswered =
      split.training.count - training.count + answers.count { $0.teacher == nil }
    if unanswered > 0 {
      verdict.notes.append("The teacher gave no valid answer about \(unanswered) images.")
    }
    let costs = report.costs ?? []
    let evaluations = [0, saved].map { iteration in
      let phase = RunPhase.evaluating(iteration: iteration).name
      return cost(of: .student, in: costs.filter { $0.phase == phase })
    }
    let student = Verdict.Speed(evaluations[1], earlier: evaluations[0])
    let measured = try teacherSpeed(in: report)
    let teacher = measured.imagesPerSecond == nil ? plan.teacherSpeed ?? measured : measured
    (verdict.teacher, verdict.student) = (teacher, student)
    if teacher.isEndpoint {
      verdict.breakEvenImages = report.tokens?.reduce(0) { $0 + $1.requests }
    } else if let slow = teacher.imagesPerSecond, let fast = student.imagesPerSecond, fast > slow {
      let seconds = costs.flatMap(\.models.values).map(\.seconds).sorted().reduce(0, +)
      verdict.breakEvenImages = Int(min(1e15, seconds / (1 / slow - 1 / fast)).rounded(.up))
    }
    return verdict
  }

  var studentPrecision: Precision { task.studentPrecision ?? settings.models.student.precision }

  private func teacherSpeed(in report: RunReport) throws -> Verdict.Speed {
    guard settings.endpoints[.teacher] != nil else {
      return Verdict.Speed(cost(of: .teacher, in: report.costs ?? []))
    }
    let (results, seconds) = try store.endpointWork()
    let answers = try store.ledger.totals()[.teacher]?.answers ?? 0
    return Verdict.Speed(
      imagesPerSecond: seconds > 0 ? Double(results) / seconds : nil, peakBytes: nil,
      costPerImage: report.tokens?.first?.cost.map { $0 / Double(max(1, answers)) },
      isEndpoint: true)
  }

  /// The compute times and the memory that workers report with their results.
  private func cost(of role: ModelRole, in phases: [RunReport.PhaseCost]) -> WorkCost {
    phases.reduce(into: WorkCost()) { $0 += $1.models[role.rawValue] ?? WorkCost() }
  }
}
