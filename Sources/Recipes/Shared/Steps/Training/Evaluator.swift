import ComdCoordinatorCore
package import ComdCoordinatorRuntime
package import ComdData
package import ComdMessages
import ComdOpenEndedRules
import ComdSettings
package import ComdSharedRules
import ComdStore
import Logging

/// The questions on which a student's agreement with its teacher is measured.
package struct ValidationSet {
  /// Replies by the index of their question.
  package typealias Replies = [Int: GenerationResult]
  package typealias Request =
    (_ item: Int, EvaluationSubject, _ model: Digest, _ iteration: Int) -> GenerationRequest
  package typealias Score =
    (Replies, EvaluationSubject, _ iteration: Int, _ teacher: Replies) throws -> ValidationCredits

  var count: Int
  /// `Estimate.Observation.group` of the first questions, which are those that are scored.
  var groups: [Int?]
  /// How the student is asked: with the images, and perhaps also without them, or with others.
  var studentSubjects: [EvaluationSubject]
  /// After all questions, the control is asked these again, with images of the same kind. It skips
  /// those that are not scored.
  var matchedItems: [Int] = []
  var request: Request
  /// It may throw if the teacher's replies show that the run should not continue.
  var score: Score
  /// How many of the first questions the teacher gets, given its replies so far; nil for all.
  var teacherCount: (() throws -> Int)?
  /// Whether its questions serve only to measure the teacher's bias.
  var onlyCalibrates = false
  /// Whether the user is shown the notes on its scores at once. A verdict has them, too.
  var showsNotes = false

  package init(
    count: Int, groups: [Int?], studentSubjects: [EvaluationSubject], matchedItems: [Int] = [],
    request: @escaping Request, score: @escaping Score, teacherCount: (() throws -> Int)? = nil,
    onlyCalibrates: Bool = false, showsNotes: Bool = false
  ) {
    self.count = count
    self.groups = groups
    self.studentSubjects = studentSubjects
    self.matchedItems = matchedItems
    self.request = request
    self.score = score
    self.teacherCount = teacherCount
    self.onlyCalibrates = onlyCalibrates
    self.showsNotes = showsNotes
  }
}

/// Scores students on the benchmarks and on the validation set. This is not in the paper's loop.
package struct Evaluator {
  private let run: RunContext
  private let inputs: RunInputs
  private let validation: ValidationSet?

  package init(_ run: RunContext, _ inputs: RunInputs, validation: ValidationSet?) {
    self.run = run
    self.inputs = inputs
    self.validation = validation
  }

  /// Evaluates the student after an iteration. The teacher does not change, so it is evaluated only
  /// with the student before fine-tuning, whose iteration is 0.
  ///
  /// - Parameters:
  ///   - student: nil if there is none before training, as for a classifier.
  ///   - askMore: sends the recipe's own requests of this phase, before the report is written.
  package func evaluate(
    _ student: Digest?, after iteration: Int, askMore: () async throws -> Void = {}
  ) async throws {
    let evaluations = evaluations(of: student, iteration: iteration)
    try await run.phase(.evaluating(iteration)) {
      // The teacher's first replies may show that it needs the other questions too.
      var teacherCount: Int?
      repeat {
        teacherCount = try validation?.teacherCount?()
        let lists = try evaluations.map { try requests(of: $0, iteration: iteration) }
        // At a limit, most of the validation set is enough, and calibration is not needed.
        let questions = teacherCount ?? validation?.count ?? 0
        let maxMissing = validation?.onlyCalibrates == true ? questions : questions / 4
        try await run.ask(lists, as: stage(of: evaluations), maxMissing: maxMissing)
      } while try validation?.teacherCount?() != teacherCount
      try await askMore()
      for evaluation in evaluations { try await score(evaluation, iteration: iteration) }
      try inputs.writeReport()
    }
  }

  /// Whether the last iterations, up to this one, have gained next to nothing in validation.
  package func hasPlateaued(after iteration: Int) throws -> Bool {
    try run.store.validationHistory(on: inputs.validationIndex).hasPlateaued(in: iteration)
  }

  /// One model's answers to one evaluation set.
  private struct Evaluation {
    let subject: EvaluationSubject
    let model: Digest
    let set: Int

    init(_ subject: EvaluationSubject, _ model: Digest, set: Int) {
      self.subject = subject
      self.model = model
      self.set = set
    }
  }

  private func evaluations(of student: Digest?, iteration: Int) -> [Evaluation] {
    var studentSubjects = inputs.benchmarks.map { _ in [EvaluationSubject.student, .studentBlind] }
    if let validation {
      // Only a fine-tuned student is compared with its control.
      let subjects = validation.studentSubjects.filter { $0 != .studentControl || iteration > 0 }
      studentSubjects.append(subjects)
    }
    var evaluations: [Evaluation] = []
    for (set, subjects) in studentSubjects.enumerated() {
      if let student { evaluations += subjects.map { Evaluation($0, student, set: set) } }
      if iteration == 0 {
        evaluations.append(Evaluation(.teacher, inputs.models.teacher, set: set))
      }
    }
    return evaluations
  }

  private func stage(of evaluations: [Evaluation]) -> Stage {
    let roles = Set(evaluations.map(\.subject.role))
    if roles.count > 1 { return Stage("Evaluating teacher and student", unit: "answers") }
    let unit = inputs.settings.task == nil ? "answers" : "images"
    if roles == [.student] { return Stage("Evaluating the student", unit: unit) }
    let purpose = validation?.onlyCalibrates == true ? "calibration" : "validation"
    return Stage("Asking the teacher (\(purpose))", unit: unit)
  }

  private func requests(of evaluation: Evaluation, iteration: Int) throws -> Requests {
    let array = JobArray.evaluation(evaluation.subject, set: evaluation.set, iteration: iteration)
    if let validation, evaluation.set == inputs.validationIndex {
      let count = evaluation.subject == .teacher ? try validation.teacherCount?() : nil
      let repeated = evaluation.subject == .studentControl ? validation.matchedItems : []
      let items = Array(0..<(count ?? validation.count)) + repeated
      let scored = repeated.isEmpty ? [:] : try teacherCredits(on: validation)
      let indices = items.indices.filter { $0 < validation.count || scored[items[$0]] != nil }
      return Requests(array, for: indices, index: { $0 }) { index in
        "\(items[index] + 1) of \(RunReport.validationSet)"
      } request: { item in
        validation.request(item, evaluation.subject, evaluation.model, iteration)
      }
    }
    let questions = inputs.benchmarks[evaluation.set].questions
    return Requests(array, count: questions.items.count) { item in
      "\(item + 1) of \(questions.name)"
    } request: { [inputs] item in
      inputs.requests.evaluation(
        item: item, of: questions, at: evaluation.set, by: evaluation.subject,
        model: evaluation.model, iteration: iteration)
    }
  }

  private func teacherCredits(on validation: ValidationSet) throws -> [Int: Double] {
    let replies = try run.store.results(
      of: .evaluation(.teacher, set: inputs.validationIndex, iteration: 0))
    return try validation.score(replies, .teacher, 0, replies).credits
  }

  private func score(_ evaluation: Evaluation, iteration: Int) async throws {
    let subject = evaluation.subject
    let replies = try run.store.results(
      of: .evaluation(subject, set: evaluation.set, iteration: iteration))
    let score: EvaluationScore
    let metric: String?
    if let validation, evaluation.set == inputs.validationIndex {
      score = try await agreement(of: replies, by: subject, iteration: iteration, on: validation)
      metric = subject == .student ? "agreement" : nil
    } else {
      score = accuracy(of: replies, in: evaluation, iteration: iteration)
      metric = inputs.benchmarks[evaluation.set].questions.name
    }
    try run.record([.score(score)])
    guard let metric, score.items > 0 else { return }
    let value = Double(score.correct) / Double(score.items)
    await run.show(
      .metric(tag: "eval/\(metric)/\(subject.rawValue)", value: value, iteration: iteration))
  }

  private func accuracy(
    of replies: ValidationSet.Replies, in evaluation: Evaluation, iteration: Int
  ) -> EvaluationScore {
    let benchmark = inputs.benchmarks[evaluation.set]
    let items = benchmark.expected.items
    let truncated = replies.values.count(where: \.stop.isTruncated)
    if evaluation.subject != .studentBlind, truncated > 0 {
      inputs.log.warning(
        """
        \(benchmark.questions.name): \(truncated) of the \(evaluation.subject.rawValue)'s \
        \(items.count) replies were truncated, which may lower its score: see \
        --max-new-tokens (`max_new_tokens.answer`)
        """)
    }
    return ComdData.score(
      items.indices.map { replies[$0]?.text }, to: items, subject: evaluation.subject,
      set: evaluation.set, iteration: iteration)
  }

  private func agreement(
    of replies: ValidationSet.Replies, by subject: EvaluationSubject, iteration: Int,
    on validation: ValidationSet
  ) async throws -> EvaluationScore {
    let set = inputs.validationIndex
    let teacher = try run.store.results(of: .evaluation(.teacher, set: set, iteration: 0))
    let scored = try validation.score(replies, subject, iteration, teacher)
    if let note = scored.note {
      inputs.log.log(level: validation.showsNotes ? .notice : .info, "\(note)")
    }
    if let warning = scored.warning { inputs.log.warning("\(warning)") }
    let graded = (0..<validation.count).filter { scored.credits[$0] != nil }
    let total = graded.compactMap { scored.credits[$0] }.reduce(0, +)
    var score = EvaluationScore(
      subject: subject.rawValue, set: set, iteration: iteration, items: graded.count,
      correct: Int(total.rounded()), categories: [])
    if subject == .student {
      // Early stopping pairs the students' credits by position, so the items are chosen once.
      let paired = try await run.once("paired validation items") { graded }
      _ = try await run.once(RunStore.groupsFact) {
        paired.map { validation.groups.indices.contains($0) ? validation.groups[$0] : nil }
      }
      score.credits = paired.map { UInt8((100 * (scored.credits[$0] ?? 0)).rounded()) }
    }
    return score
  }
}

extension RunStore {
  fileprivate static let groupsFact = "validation groups"

  /// `Estimate.Observation.group` of the validation items that have credits.
  package func validationGroups() throws -> [Int?] { try value(Self.groupsFact) ?? [] }

  /// - Parameter set: the index of the validation set among the evaluation sets.
  package func validationHistory(on set: Int) throws -> ValidationHistory {
    try ValidationHistory(evaluations(), on: set, groups: validationGroups())
  }
}
