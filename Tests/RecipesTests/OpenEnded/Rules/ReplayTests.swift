import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("Replay")
struct ReplayTests {
  private static let question = "How many fish are there?"
  private static let paragraph = String(repeating: "fish ", count: 30)
  private let seeds = Seeds(run: 1)

  private func taught(
    _ count: Int, perImage: Int = 1, _ text: String = question + " Give a very brief answer.",
    answer: String = "3"
  ) -> [AnsweredInstruction] {
    (0..<count).map {
      let image = imageDigest(UInt64($0 / perImage))
      return AnsweredInstruction(instruction(Int64($0), of: image, text), answer: answer)
    }
  }

  private func texts(beside taught: [AnsweredInstruction]) -> [String] {
    Replay.items(beside: taught, seeds: seeds).map(\.instruction.text)
  }

  @Test("asks general instructions, and the user's question in other formats")
  func wordings() {
    let texts = texts(beside: taught(5_000, answer: Self.paragraph))
    let own = ReplayedInstructions.formats.map { Self.question + " " + $0 }
    #expect(Set(texts) == Set(ReplayedInstructions.general + own))
  }

  @Test(
    "grows with the taught words, and not with the number of short answers",
    arguments: [(300, 1, 120), (5_000, 1, 200), (5_000, 10, 1_000), (2_000, 100, 800)])
  func amount(answers: Int, words: Int, expected: Int) {
    let answer = String(repeating: "fish ", count: words)
    #expect(abs(texts(beside: taught(answers, answer: answer)).count - expected) < expected / 5)
  }

  @Test("gives an image a few different instructions, however many answers it has")
  func perImage() {
    let answers = taught(6_000, perImage: 30, answer: Self.paragraph)
    let items = Replay.items(beside: answers, seeds: seeds)
    let byImage = Dictionary(grouping: items.map(\.instruction), by: \.images)
    #expect(byImage.count == 200)
    #expect(byImage.values.allSatisfy { Set($0.map(\.text)).count == Replay.perImageMax })
  }

  @Test("keeps its items when answers are added, in any order")
  func stable() {
    let all = taught(400, perImage: 2)
    let first = Replay.items(beside: Array(all.prefix(101)), seeds: seeds)
    #expect(Replay.items(beside: all.reversed(), seeds: seeds).starts(with: first))
    #expect(Replay.items(beside: all, seeds: Seeds(run: 2)).starts(with: first) == false)
  }

  @Test("never asks what the teacher has answered about any image")
  func taughtInstruction() {
    let general = ReplayedInstructions.general[0]
    let other = AnsweredInstruction(instruction(9_999, general.uppercased()), answer: "A fish.")
    let answers = taught(2_000, answer: Self.paragraph)
    #expect(texts(beside: answers).contains(general))
    #expect(!texts(beside: answers + [other]).contains(general))
  }

  @Test("drops a reply to the user's question unless it agrees with a short taught answer")
  func contradiction() throws {
    func item(isOwn: Bool, answer: String = "3") throws -> Replay.Item {
      let items = Replay.items(beside: taught(100, answer: answer), seeds: seeds)
      return try #require(items.first { $0.instruction.text.hasPrefix(Self.question) == isOwn })
    }
    let own = try item(isOwn: true)
    #expect(own.answered(with: "There are three fish.", isTruncated: false)?.isReplayed == true)
    #expect(own.answered(with: "There are four fish.", isTruncated: false) == nil)
    let general = try item(isOwn: false)
    #expect(general.answered(with: "There are four fish.", isTruncated: true)?.isTruncated == true)
    #expect(general.answered(with: " \n", isTruncated: false) == nil)
    let long = "A school swims past a rock, and behind it a diver holds a lamp over the sand."
    #expect(try item(isOwn: true, answer: long).answered(with: "Many.", isTruncated: false) != nil)
  }

  @Test(
    "takes the first sentence of a question",
    arguments: [
      ("Is it 3.5 m long? Say yes or no.", "Is it 3.5 m long?"),
      ("Which one\nA. this\nB. that", "Which one"), ("有几条鱼？请简短回答。", "有几条鱼？"),
      ("describe it", "describe it"), (String(repeating: "long ", count: 100_000), nil),
    ])
  func firstSentence(text: String, expected: String?) {
    let own = Set(texts(beside: taught(60, text))).subtracting(ReplayedInstructions.general)
    let allowed = expected.map { first in ReplayedInstructions.formats.map { "\(first) \($0)" } }
    #expect(own.isEmpty == (expected == nil) && own.isSubset(of: allowed ?? []))
  }

  @Test("joins the samples of the taught answers, which stay as they are")
  func sharesSamples() {
    let system = Message<Digest>(role: .system, parts: [.text("Be polite.")])
    var answers = taught(400, perImage: 4)
    for index in answers.indices where index / 4 % 2 == 0 {
      let first = answers[index].instruction
      let followUp: [Message<Digest>] = index % 2 == 0 ? [.assistant("3"), .user("Where?")] : []
      answers[index].instruction = Instruction(
        id: first.id, messages: [system] + first.messages + followUp, type: first.type,
        lineage: first.lineage)
    }
    let replayed = Replay.items(beside: answers, seeds: seeds).compactMap {
      $0.answered(with: "Three.", isTruncated: false)
    }
    #expect(replayed.contains { $0.instruction.messages.first == system })
    #expect(!replayed.contains { $0.instruction.text.hasPrefix("Where?") })
    let without = groupByImage(answers, turnsMax: 4, iteration: 1, seeds: seeds)
    let with = groupByImage(replayed + answers, turnsMax: 4, iteration: 1, seeds: seeds)
    #expect(with.map { Array($0.turns.prefix(4)) } == without.map(\.turns))
    #expect(with.flatMap(\.turns).count == answers.count + replayed.count)
  }

  @Test("has no wording like one of the checks")
  func unlikeChecks() {
    for check in AnswerForm.allCases.flatMap(\.instructions) {
      for replayed in ReplayedInstructions.general {
        #expect(rougeL(check, replayed) < Method.rougeLMax, "\(check) | \(replayed)")
      }
      #expect(!ReplayedInstructions.formats.contains { check.contains($0) })
    }
  }
}
