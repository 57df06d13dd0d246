import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import TestSupport
import Testing

@Suite("The judge's trial")
struct JudgeTrialTests {
  private typealias Question = JudgeTrial.Question

  /// Answers all questions about 24 pairs. A nil reply stands for a quarantined job.
  private func run(reply: (Question) -> String?) -> (trial: JudgeTrial, asked: [Question]) {
    var trial = JudgeTrial(.written)
    var asked: [Question] = []
    while case let questions = trial.nextQuestions(pairs: 24), !questions.isEmpty {
      asked += questions
      for question in questions { trial.receive(reply(question).map(testResult), to: question) }
    }
    return (trial, asked)
  }

  private func correct(_ question: Question) -> String {
    question.order == .teacherFirst ? "9 2" : "2 9"
  }

  @Test("keeps a judge that prefers the fitting answer in both orders")
  func passes() {
    let (trial, asked) = run(reply: correct)
    #expect(asked.count == 48 && trial.outcome?.used == .written)
  }

  @Test(
    "replaces a useless judge by agreement, after its pilots if it gives no scores",
    arguments: [("9 2", 48), ("A dog.", 16), (nil, 16)] as [(String?, Int)])
  func useless(reply: String?, requests: Int) {
    let (trial, asked) = run { _ in reply }
    #expect(asked.count == requests && trial.outcome?.used == .agreement)
  }

  @Test("asks in another way if the replies have no scores, and never repeats an index")
  func secondAttempt() {
    // The pilot of four pairs passes, so the first attempt has all of its questions, too.
    let (trial, asked) = run { $0.attempt == 1 && $0.pair >= 4 ? "A dog." : correct($0) }
    #expect(trial.outcome?.used == .expected)
    #expect(asked.map(\.index) == Array(0..<96))
  }

  @Test("pairs each answer with a different one about another image, if there are enough")
  func pairs() {
    func pairs(_ count: Int64) -> [AnswerPair] {
      let instructions = (1...count).map { instruction($0, of: imageDigest(UInt64($0))) }
      return JudgeTrial.pairs(of: instructions, seed: 1) {
        $0.id.number == 1 ? nil : "word\($0.id.number)"
      }
    }
    #expect([12, 13, 99].map { pairs($0).count } == [0, 12, 24])
    for pair in pairs(13) {
      #expect(pair.teacher == "word\(pair.instruction.id.number)" && pair.student != pair.teacher)
    }
  }
}
