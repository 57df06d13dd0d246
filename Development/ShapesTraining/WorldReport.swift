import ComdMessages
public import ComdOpenEndedRules
import ComdShapes
import ComdTransformer

/// The accuracies of the finished models on the evaluation split.
public struct WorldReport: Sendable {
  public var teacher: WorldScore
  public var blind: WorldScore
  /// The teacher as judge of actual answers with different oracle scores.
  public var judging: JudgeCheck
  public var asking: AskingResult
  /// The student at several stages of training, as in a run.
  public var students: [WorldScore]

  /// As text, a line for each dimension.
  public var table: String {
    var lines = ["dimension               blind  teacher"]
    for dimension in Dimension.allCases {
      lines.append(
        padded(dimension.rawValue, 22) + percent(blind[dimension].accuracy)
          + percent(teacher[dimension].accuracy))
    }
    lines.append(padded("mean", 22) + percent(blind.mean) + percent(teacher.mean))
    let agreed = 100 * Double(judging.agreed) / Double(max(1, judging.pairs))
    lines.append(
      "judging real answers that differ in truth: \(rounded(agreed, 1)) % agree with "
        + "the oracle over \(judging.pairs) pairs (\(judging.tied) ties and \(judging.unread) "
        + "unparsed counted as wrong; \(judging.consistent) consistent in both orders)")
    lines.append(
      "new questions: \(asking.answerable) of \(asking.asked) answerable, \(asking.sameDimension) "
        + "of the same dimension, \(asking.new) new")
    let means = students.map { rounded($0.mean, 1) }.joined(separator: ", ")
    lines.append("a student on its way: \(means)")
    return lines.joined(separator: "\n")
  }
}

private func padded(_ text: String, _ width: Int) -> String {
  text + String(repeating: " ", count: max(0, width - text.count))
}

private func percent(_ value: Double) -> String {
  let text = rounded(value, 1)
  return String(repeating: " ", count: max(0, 8 - text.count)) + text
}

extension WorldBuild {
  /// Evaluates the finished models on scenes of the evaluation split.
  func evaluate(teacher: Model, student: Model) async throws -> WorldReport {
    let encoder = LessonEncoder(tokenizer: tokenizer, sight: .drawing)
    let items = evaluationQuestions(
      from: .evaluation, perKind: max(2, Int(60 * settings.scale)), seed: settings.seed)
    let answering = try AnsweringModel(model: teacher, encoder: encoder)
    let right = graded(items, try answering.answers(to: items, prompts))
    let guesser = BlindGuesser(seed: settings.seed)
    let blind = graded(items, items.map { guesser.answer(to: $0.exercise.question) })

    var students: [WorldScore] = []
    var judged = JudgeCheck()
    let said = try answering.answers(to: items, prompts, temperature: 0.5)
    try await forEachWeakStudent(student, of: "examined") { _, weak in
      let pupil = try AnsweringModel(model: weak, encoder: encoder)
      students.append(graded(items, try pupil.answers(to: items, prompts)))
      let answers = try pupil.answers(to: items, prompts, temperature: 0.5)
      judged = try judging(
        items, teacher: said, student: answers, judge: answering, prompts, addingTo: judged)
    }
    let asked = try asking(items, teacher: answering, prompts)
    return WorldReport(
      teacher: right, blind: blind, judging: judged, asking: asked, students: students)
  }
}
