import ComdMessages
import Testing

@testable import ComdTaskRules

@Suite("The class names as a second opinion")
struct SecondOpinionTests {
  private typealias Answers = SecondOpinion.Answers

  private let choices = ClassHeads(choices: ["a", "b", "c"])
  private let dispute = Answers(teacher: [0], names: [1])

  private func compare(_ sample: [Answers], _ heads: ClassHeads) throws -> SecondOpinion? {
    SecondOpinion(
      on: sample, heads, subject: try #require(Digest(hex: String(repeating: "0", count: 64))))
  }

  @Test("are reported only above the usual disagreement", arguments: [0, 15, 16])
  func threshold(disputes: Int) throws {
    let sample = (0..<100).map { $0 < disputes ? dispute : Answers(teacher: [2], names: [2]) }
    #expect(try compare(sample, choices)?.fields[0].disagreements == (disputes > 15 ? 16 : nil))
  }

  @Test("do not win if the person cannot tell")
  func noEvidence() throws {
    var opinion = try #require(try compare([dispute], choices))
    opinion.record(dispute, label: nil, choices, isLast: true)
    #expect(opinion.isDecided && opinion.winningClasses(of: dispute, choices) == [0])
  }

  @Test("win a review that ends early only if they were right six times", arguments: [1, 5, 6])
  func littleEvidence(wins: Int) throws {
    var opinion = try #require(try compare([dispute], choices))
    for _ in 1..<wins { opinion.record(dispute, label: [0], choices, isLast: false) }
    for win in 1...wins { opinion.record(dispute, label: [1], choices, isLast: win == wins) }
    #expect(opinion.isDecided && opinion.favorsNames == (wins == 6))
  }

  @Test("win or lose each field on its own, and are silent where they have no answer")
  func fields() throws {
    let field = #"{"enum": ["x", "y"]}"#
    let schema = """
      {"type": "object", "properties": {"a": \(field), "b": \(field), "c": \(field)},
       "required": ["a", "b", "c"]}
      """
    let heads = try #require(ClassHeads(try JSONSchema(text: schema)))
    let answers = Answers(teacher: [0, 0, 0], names: [1, 1, nil])
    var opinion = try #require(try compare([answers], heads))
    #expect(opinion.alternative(to: answers, heads).flatMap(heads.classes) == [1, 1, 0])
    for _ in 0..<SecondOpinion.decisiveLead {
      #expect(!opinion.isDecided)
      opinion.record(answers, label: [1, 0, 0], heads, isLast: false)
    }
    #expect(opinion.fields.map(\.winner) == [.names, .teacher])
    #expect(opinion.winningClasses(of: answers, heads) == [1, 0, 0])
  }

  /// Neither is right in a tenth of the disputes.
  @Test(
    "find the side that is right twice as often in at least 93 % of the reviews",
    arguments: [0.3, 0.6])
  func errorRate(namesAreRight: Double) throws {
    var random = SeededRandom(seed: 1, "disputes")
    var correct = 0
    for _ in 0..<2_000 {
      var opinion = try #require(try compare([dispute], choices))
      for decision in 1...SecondOpinion.decisionsMax where !opinion.isDecided {
        let draw = random.unit()
        let label = draw < namesAreRight ? 1 : draw < 0.9 ? 0 : 2
        opinion.record(
          dispute, label: [label], choices, isLast: decision == SecondOpinion.decisionsMax)
      }
      if opinion.favorsNames == (namesAreRight > 0.45) { correct += 1 }
    }
    #expect(correct >= 1_860)
  }
}
