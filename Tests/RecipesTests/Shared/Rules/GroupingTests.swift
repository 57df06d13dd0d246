import ComdMessages
import ComdSharedRules
import TestSupport
import Testing

@Suite("Grouping answers into conversations")
struct GroupingTests {
  let seeds = Seeds(run: 1)

  private func answered(_ number: Int64, of image: Digest?, _ answer: String? = nil)
    -> AnsweredInstruction
  {
    AnsweredInstruction(
      instruction(number, of: image, "Q\(number)"), answer: answer ?? "A\(number)")
  }

  private func questions(_ conversations: [TurnGroup]) -> [[String]] {
    conversations.map { $0.turns.map(\.question) }
  }

  @Test("makes an image's answers the turns of one conversation")
  func oneImage() {
    let items = [
      answered(4, of: imageDigest(2)), answered(3, of: imageDigest(1)),
      answered(1, of: imageDigest(1)),
      answered(2, of: imageDigest(2)),
    ]
    let conversations = groupByImage(items, turnsMax: 8, iteration: 1, seeds: seeds)
    #expect(Set(questions(conversations).map(Set.init)) == [["Q1", "Q3"], ["Q2", "Q4"]])
    for conversation in conversations {
      let isFirst = ["Q1", "Q3"].contains(conversation.turns[0].question)
      #expect(conversation.turns[0].images == [imageDigest(isFirst ? 1 : 2)])
    }
    #expect(
      groupByImage(items.reversed(), turnsMax: 8, iteration: 1, seeds: seeds)
        == conversations)
  }

  @Test("reshuffles a conversation's turns in each iteration")
  func order() {
    let items = (0..<900).map { answered($0, of: imageDigest(UInt64($0 / 3))) }
    let orders = (1...2).map { iteration in
      groupByImage(items, turnsMax: 8, iteration: iteration, seeds: seeds)
        .sorted { $0.turns[0].images[0].hex < $1.turns[0].images[0].hex }.map {
          $0.turns.map(\.question)
        }
    }
    let first = orders[0].count { $0.first == $0.min() }
    #expect((70...130).contains(first), "the first question comes first in \(first) of 300")
    #expect(orders[0] != orders[1])
  }

  @Test("splits a conversation at the maximum number of turns")
  func cut() {
    let items = (1...5).map { answered($0, of: imageDigest(1)) }
    let cut = questions(groupByImage(items, turnsMax: 2, iteration: 1, seeds: seeds))
    #expect(cut.map(\.count) == [2, 2, 1])
    #expect(Set(cut.joined()) == ["Q1", "Q2", "Q3", "Q4", "Q5"])
    #expect(
      groupByImage(items, turnsMax: 1, iteration: 1, seeds: seeds).count == 5)
  }

  @Test("does not group text-only instructions, and skips blank answers")
  func alone() {
    let items = [
      answered(1, of: nil), answered(2, of: nil), answered(3, of: imageDigest(1), " \n"),
      answered(4, of: imageDigest(1), " A4\n"),
    ]
    let conversations = groupByImage(items, turnsMax: 8, iteration: 1, seeds: seeds)
    #expect(Set(questions(conversations)) == [["Q1"], ["Q2"], ["Q4"]])
    #expect(Set(conversations.map { $0.turns[0].answer }) == ["A1", "A2", "A4"])
  }

  @Test("keeps the complete words of a truncated answer, and marks it as truncated")
  func truncated() {
    func trainOn(_ answer: String) -> Turn<Digest> {
      var item = answered(1, of: nil, answer)
      item.isTruncated = true
      return groupByImage([item], turnsMax: 8, iteration: 1, seeds: seeds)[0].turns[0]
    }
    #expect(
      trainOn("the sea at the le")
        == Turn(question: "Q1", answer: "the sea at the", isTruncated: true))
    #expect(trainOn("unbeliev").answer == "unbeliev")
    let chinese = "图 " + String(repeating: "海", count: 60)
    #expect(trainOn(chinese).answer == chinese)
  }

  @Test("shares a prefix only between prompts that are equal up to their last image")
  func context() {
    let first = Message.user("Q", images: [imageDigest(1)])
    let prompts: [[Message<Digest>]] = [
      [first], [first, .assistant("A"), .user("R")], [.system("S"), first],
      [first, .assistant("A"), .user("R", images: [imageDigest(2)])],
    ]
    let items = prompts.enumerated().map { number, messages in
      AnsweredInstruction(
        Instruction(
          id: InstructionID(Int64(number)), messages: messages, type: .conversation,
          lineage: .imported(record: "", turn: 0)), answer: "\(number)")
    }
    let groups = groupByImage(items, turnsMax: 8, iteration: 1, seeds: seeds)
    #expect(Set(groups.map { Set($0.turns.map(\.answer)) }) == [["0", "1"], ["2"], ["3"]])
    #expect(groups.allSatisfy { $0.conversation == nil })
  }

  @Test("shows the image once in the paper's multi-turn conversation")
  func conversation() {
    let turns = ["Q", "R"].map { Turn(question: $0, answer: "A", images: [imageDigest(1)]) }
    #expect(
      TurnGroup(turns: turns, placement: .afterQuestion).conversation == [
        Turn(question: "Q", answer: "A", images: [imageDigest(1)], placement: .afterQuestion),
        Turn(question: "R", answer: "A"),
      ])
  }

  @Test("samples the image placement per conversation, about half of the time after")
  func placement() {
    let items = (1...1000).map { answered(Int64($0), of: imageDigest(UInt64($0))) }
    let first = groupByImage(items, turnsMax: 8, iteration: 1, seeds: seeds)
    let after = first.filter { $0.placement == .afterQuestion }.count
    #expect((440...560).contains(after))
    let second = groupByImage(items, turnsMax: 8, iteration: 2, seeds: seeds)
    #expect(zip(first, second).contains { $0.placement != $1.placement })
    #expect(groupByImage(items, turnsMax: 8, iteration: 1, seeds: seeds) == first)
  }
}
