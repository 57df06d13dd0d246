import ComdData
import ComdMessages
public import ComdOpenEndedRules
public import ComdShapes

/// Runs a judge on the teacher's and student's answers, in both orders, wherever their oracle
/// scores differ. The answer with the higher oracle score should win.
public func judging(
  _ items: [WorldQuestion], teacher: [String], student: [String], judge: AnsweringModel,
  _ prompts: PromptSet, temperature: Double = 0.5, addingTo earlier: JudgeCheck = JudgeCheck()
) throws -> JudgeCheck {
  var result = earlier
  let differing = items.indices.filter { index in
    let scene = items[index].scene
    let truth = items[index].exercise.answer
    return scene.score(teacher[index], truth: truth) != scene.score(student[index], truth: truth)
  }
  func replies(_ order: PresentationOrder) throws -> [ScorePair?] {
    let asked = differing.map { index in
      (
        prompts.judgement(
          of: items[index].exercise.question.text, images: [placeholder], teacher: teacher[index],
          student: student[index], order: order, in: judge.encoder.template),
        items[index].scene
      )
    }
    return try judge.answers(to: asked, maxTokens: 8, temperature: temperature)
      .map { parseJudgment($0, order: order) }
  }
  let first = try replies(.teacherFirst)
  let second = try replies(.studentFirst)
  for (position, index) in differing.enumerated() {
    let scene = items[index].scene
    let truth = items[index].exercise.answer
    let isTeachersBetter =
      scene.score(teacher[index], truth: truth) > scene.score(student[index], truth: truth)
    // The correct answer replaces the teacher's.
    func placed(_ scores: ScorePair) -> ScorePair {
      isTeachersBetter ? scores : ScorePair(teacher: scores.student, student: scores.teacher)
    }
    result.add(
      teacherFirst: first[position].map(placed), studentFirst: second[position].map(placed))
  }
  return result
}

/// The outcome of generating new questions with a teacher.
public struct AskingResult: Hashable, Sendable {
  public var asked = 0
  public var answerable = 0
  public var sameDimension = 0
  /// Answerable, and below the ROUGE-L limit compared with the original question.
  public var new = 0
}

/// Generates a new question for each item with a teacher, as in a run.
public func asking(
  _ items: [WorldQuestion], teacher: AnsweringModel, _ prompts: PromptSet, temperature: Double = 0.5
) throws -> AskingResult {
  let asked = items.map { item in
    let instruction = Instruction(
      id: InstructionID(1), images: [placeholder], text: item.exercise.question.text,
      type: item.exercise.question.query.kind.type, lineage: .imported(record: "", turn: 0))
    return (
      prompts.newInstructions(AugmentorRequest(like: instruction), in: teacher.encoder.template),
      item.scene
    )
  }
  let replies = try teacher.answers(to: asked, maxTokens: 30, temperature: temperature)
  var result = AskingResult()
  for (item, reply) in zip(items, replies) {
    result.asked += 1
    guard case .answerable(let question) = item.scene.answerability(of: reply) else { continue }
    let source = item.exercise.question
    result.answerable += 1
    if question.query.kind.dimension == source.query.kind.dimension { result.sameDimension += 1 }
    if rougeL(reply, source.text) < 0.7 { result.new += 1 }
  }
  return result
}
