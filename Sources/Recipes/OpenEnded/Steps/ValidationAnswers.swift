import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// The students' stored answers to the validation questions, each compared with the teacher's.
struct ValidationAnswers {
  /// A question for which the teacher has given a reference answer.
  struct Row {
    /// Its index among the validation questions.
    let item: Int
    let asked: EvaluationQuestion
    let reference: ReferenceAnswer
    var question: InstructionVerdict.Question

    var answers: [InstructionVerdict.Answer] { question.allAnswers }

    /// The positions in `answers` of the distinct texts that only a judge can compare.
    var undecided: [Int] {
      var seen: Set<String> = []
      return answers.indices.filter {
        !answers[$0].isMeasured && seen.insert(answers[$0].text).inserted
      }
    }

    /// The question as an instruction, in which form the judge is given it.
    var instruction: Instruction { asked.instruction(id: InstructionID(Int64(item))) }
  }

  /// What the judge has found about one of `Row.undecided`.
  struct Judgment: Codable {
    var item: Int
    var position: Int
    /// Nil if the judge has given no scores.
    var agrees: Bool?
    /// See `InstructionVerdict.Answer.score`.
    var score: Double?
    var teacherScore: Double?
  }

  private(set) var rows: [Row] = []
  /// The number of all validation questions, and of those that the teacher has refused.
  let asked: Int
  let refused: Int
  /// Nil until a fine-tuned student has been evaluated.
  let savedIteration: Int?
  let lastIteration: Int

  init(_ inputs: RunInputs, plan: InstructionPlan) throws {
    let store = inputs.store
    let set = inputs.validationIndex
    func replies(of subject: EvaluationSubject, _ iteration: Int) throws -> ValidationSet.Replies {
      try store.results(of: .evaluation(subject, set: set, iteration: iteration))
    }
    let scores = try store.evaluations().filter {
      $0.set == set && $0.iteration <= inputs.settings.method.iterations
    }
    savedIteration = try ValidationHistory(scores, on: set, groups: store.validationGroups())
      .bestIteration
    lastIteration = scores.map(\.iteration).max() ?? 0
    let saved = savedIteration ?? 0
    let teacher = try replies(of: .teacher, 0)
    let students = try (0...lastIteration).map { try replies(of: .student, $0) }
    let control = try replies(of: .studentControl, saved)
    let questions = try plan.validationQuestions(in: store)
    let images: ControlImages? = try store.value(RunStore.controlImages)
    let groups = (images ?? ControlImages(groups: [], seed: 0)).groups(
      ofImages: questions.map(\.images))
    let matches: MatchedImages? = try store.value(RunStore.matchedImages)
    var matched: [Int: [GenerationResult]] = [:]
    for (index, match) in zip(questions.count..., matches?.controls(for: questions) ?? []) {
      if let reply = control[index] { matched[match.item, default: []].append(reply) }
    }
    asked = questions.count
    refused = teacher.keys.count { isRefusal(teacher[$0].answer) }

    for (item, asked) in questions.enumerated() {
      guard students[0][item] != nil, students[saved][item] != nil,
        let reference = ReferenceAnswer(teacher[item], to: asked.text)
      else { continue }
      func compared(_ reply: GenerationResult?) -> InstructionVerdict.Answer {
        InstructionVerdict.Answer(reply.answer, match: reference.match(reply.answer))
      }
      var question = InstructionVerdict.Question(
        text: asked.text, images: asked.images, skill: asked.skill, teacher: reference.text,
        answers: students.map { compared($0[item]) })
      question.group = groups[item]
      question.isLong = reference.isShort ? nil : true
      // A failed job must not count as a mistake of the control, which would flatter the student.
      if !asked.images.isEmpty { question.control = control[item].map(compared) }
      // The judge reads too few long answers to tell their skills apart.
      if reference.isShort { question.matched = matched[item]?.map(compared) }
      rows.append(Row(item: item, asked: asked, reference: reference, question: question))
    }
  }

  mutating func apply(_ judgments: [Judgment]) {
    let byItem = Dictionary(grouping: judgments, by: \.item)
    for (index, row) in rows.enumerated() {
      for judgment in byItem[row.item] ?? [] where row.undecided.contains(judgment.position) {
        let text = row.answers[judgment.position].text
        var judged = InstructionVerdict.Answer(
          text, agreement: judgment.agrees == true ? 1 : 0,
          gradedBy: judgment.agrees == nil ? .judgeWithoutScores : .judge)
        judged.score = judgment.score
        judged.teacherScore = judgment.teacherScore
        let question = rows[index].question
        rows[index].question.answers = question.answers.map { $0.text == text ? judged : $0 }
        if question.control?.text == text { rows[index].question.control = judged }
        rows[index].question.matched = question.matched?.map { $0.text == text ? judged : $0 }
      }
    }
  }
}

extension EvaluationQuestion {
  func instruction(id: InstructionID) -> Instruction {
    Instruction(
      id: id, messages: messages, type: type ?? .conversation,
      lineage: .imported(record: RunReport.validationSet, turn: 0))
  }
}
