import ComdMessages
import ComdOpenEndedRules
import Testing

@Suite("A judge's reply")
struct JudgmentTests {
  @Test(
    "is parsed into two scores, in many formats",
    arguments: [
      ("8 6", 8, 6), ("10 1\nThe first is better.", 10, 1), ("7.5 9\r\nBecause", 7.5, 9),
      (" 9 2 \n9 9", 9, 2), ("1.0 10.0", 1, 10), ("3 3\u{2028}x", 3, 3),
      ("7.43 2.08", 7.43, 2.08),
      ("\n8 6", 8, 6), ("8  6", 8, 6), ("8\t6", 8, 6), ("8, 6", 8, 6), ("8/10 6/10", 8, 6),
      ("Scores: 8 6", 8, 6), ("**8 6**", 8, 6), ("8 and 6.", 8, 6), ("[8, 6]", 8, 6),
      ("8 6. The first names the colour.", 8, 6), ("Overall scores: 8/10, 6/10", 8, 6),
      ("Answer 1: 8/10\nAnswer 2: 6/10", 8, 6), ("Answer 2: 6. Answer 1: 8.", 8, 6),
      ("**Answer 1:** 8\n**Answer 2:** 6\n\n2 of 3 dogs are named.", 8, 6),
      ("{\"answer_1\": 8, \"answer_2\": 6}", 8, 6), ("{\"scores\": [8, 6]}", 8, 6),
      ("Assistant A gets 8 out of 10, Assistant B gets 6 out of 10.", 8, 6),
      ("The first answer is 8/10 and the second answer is 6/10.", 8, 6),
      ("Score 1: 8\nScore 2: 6", 8, 6), ("[Answer 1]\n8\n[Answer 2]\n6", 8, 6),
      ("The first one is precise.\n8 6", 8, 6),
      ("Response 1 - 8 points, Response 2 - 6 points", 8, 6),
      ("**8**/10 and **6**/10", 8, 6), ("Score: 8/10\nIt is right.\n\nScore: 6/10", 8, 6),
      ("```json\n{\n  \"scores\": [8, 6]\n}\n```", 8, 6),
      (
        "```json\n{\"answer_1\": {\"score\": 8, \"reason\": \"2 dogs\"},\n\"answer_2\": {\"score\": 6}}\n```",
        8, 6
      ),
      ("{\"A\": 8, \"B\": 6}", 8, 6), ("A: 8\nB: 6", 8, 6), ("$\\boxed{8}$ $\\boxed{6}$", 8, 6),
      ("８　６", 8, 6), ("８／１０、６／１０", 8, 6), ("٨ ٦", 8, 6), ("评分：8分，6分", 8, 6),
      ("回答1：8分\n回答2：6分", 8, 6), ("助手A：8，助手B：6", 8, 6), ("Оценки: 8 и 6", 8, 6),
    ])
  func read(reply: String, first: Double, second: Double) {
    #expect(parseJudgment(reply, order: .teacherFirst) == scores(first, second))
  }

  @Test("assigns the scores to the right models in either order")
  func orders() {
    #expect(parseJudgment("8 6", order: .teacherFirst) == scores(8, 6))
    #expect(parseJudgment("8 6", order: .studentFirst) == scores(6, 8))
  }

  static let refused = [
    "", "  ", "8", "8 6 7", "eight six", "8 six", "8/7", "85/100 60/100", "-8 6", "08 6", "8e0 6",
    "0x8 6", "8.125 6", "100 6", "8只狗，6只猫", "Score: 8\nScore: 6\nScore: 7",
    "It is 2:1 for them.", "The first one is nicer.", "Answer 1 is better than answer 2.",
    "Answer 1: 2 dogs. Answer 2: 3 dogs.", "There are 2 dogs and 3 cats.", "Answer 1: 8",
    "2 3 dogs", "Score 1, score 2",
    // Ambiguous.
    "Answer 1: 8. Answer 2: 6. No, answer 1: 5.",
    // Out of range.
    "0 6", "8 11", "0.9 6", "10.1 6", "Answer 1: 8, answer 2: 0",
  ]

  @Test("is rejected if it lacks two valid scores", arguments: refused)
  func strict(reply: String) {
    #expect(parseJudgment(reply, order: .teacherFirst) == nil)
  }
}

@Suite("The judging of an instruction")
struct JudgmentProgressTests {
  private func fresh() -> JudgmentProgress { JudgmentProgress(attemptsMax: 3, threshold: 0.33) }

  @Test("ends when both orders are parsed")
  func both() {
    var progress = fresh()
    #expect(progress.receive("6 9", order: .studentFirst, attempt: 1) == .wait)
    #expect(
      progress.receive("8 6", order: .teacherFirst, attempt: 1)
        == .done(
          .judged(
            teacherFirst: scores(8, 6), studentFirst: scores(9, 6),
            difficulty: 3.5 / 8.5, difficult: true)))
  }

  @Test("retries unparsable replies, then stops and keeps the last one")
  func stopsRetrying() {
    var progress = fresh()
    #expect(progress.receive("8 6", order: .studentFirst, attempt: 1) == .wait)
    #expect(
      progress.receive("The first.", order: .teacherFirst, attempt: 1)
        == .ask(.teacherFirst, attempt: 2))
    #expect(
      progress.receive(nil, order: .teacherFirst, attempt: 2) == .ask(.teacherFirst, attempt: 3))
    #expect(
      progress.receive("Both are good.", order: .teacherFirst, attempt: 3)
        == .done(.unjudged(lastText: "Both are good.")))
  }

  @Test("can succeed on the last attempt")
  func lastAttempt() {
    var progress = fresh()
    _ = progress.receive("8 8", order: .teacherFirst, attempt: 1)
    _ = progress.receive("?", order: .studentFirst, attempt: 1)
    _ = progress.receive("?", order: .studentFirst, attempt: 2)
    guard case .done(.judged) = progress.receive("8 8", order: .studentFirst, attempt: 3) else {
      Issue.record("judged expected")
      return
    }
  }

  @Test("takes computed scores without parsing, with the values that their printed form has")
  func computed() {
    var progress = fresh()
    let computed = JudgeScores(7.4312, 2.0777)
    _ = progress.receive("1 1", scores: computed, order: .teacherFirst, attempt: 1)
    guard
      case .done(.judged(let first, let second, _, _)) = progress.receive(
        "", scores: computed, order: .studentFirst, attempt: 1)
    else {
      Issue.record("not judged")
      return
    }
    #expect(first == scores(7.43, 2.08) && second == scores(2.08, 7.43))
    for hundredths in JudgeScores.hundredthsRange {
      let typed = JudgeScores(hundredths: hundredths, 1100 - hundredths)
      #expect(parseJudgment("\(typed)", order: .studentFirst) == typed.pair(in: .studentFirst))
    }
  }
}
