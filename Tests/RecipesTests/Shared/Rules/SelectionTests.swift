import ComdChat
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("Selection")
struct SelectionTests {
  @Test("measures the gap between the two best choices, or else the least likely token")
  func margin() {
    var result = GenerationResult(text: "", tokens: [], stop: .stopToken, promptTokens: 0)
    #expect(result.margin == nil)
    result.logprobs = [-1, -3, -2]
    #expect(result.margin == -3)
    result.choiceLogprobs = [-4, -0.5, -1]
    #expect(result.margin == 0.5)
  }

  @Test("breaks ties by the seed, not by the position")
  func ties() {
    let margins: [Int: Float] = [0: 1, 1: 1, 2: 1, 3: 0, 4: .infinity]
    let choices = (0..<40).map { SelectionRule.margin.select(2, margins: margins, seed: $0) }
    #expect(Set(choices) == [[0, 3], [1, 3], [2, 3]])
  }

  @Test("draws other candidates in each iteration, and keeps their order")
  func candidates() {
    var method = Method()
    method.selection = .margin
    method.candidatesPerAnswer = 3
    let drawn = [1, 1, 2].map {
      method.candidates(among: Array(100..<200), toSelect: 4, iteration: $0)
    }
    #expect(drawn.allSatisfy { Set($0).count == 12 && $0 == $0.sorted() && $0[0] >= 100 })
    #expect(drawn[0] == drawn[1] && drawn[0] != drawn[2])
    #expect(method.candidates(among: [7, 8], toSelect: 4, iteration: 1) == [7, 8])
  }

  @Test(
    "never plans more requests than the limit", arguments: [1, 2, 3, 7], [0, 99, 100, 101, 900])
  func shares(iterations: Int, given: Int) {
    let shares = RequestShares(100, given: given, method: Method(iterations: iterations))
    let later = (iterations - 1) * shares.perIteration
    #expect(shares.first + later <= 100 && shares.first + shares.candidates <= given)
    if given > 100 { #expect(shares.first + later == 100 && shares.candidates >= later) }
  }

  @Test("with a judge reserves requests for it, and starts with at most an equal share")
  func judged() {
    var method = Method(iterations: 2, minNewInstructions: 0, judgeAttempts: 1)
    method.requestedScores = .expected
    // The judge's trial, and 20 judgments in both orders after the last iteration.
    #expect(method.requestsReservedForJudge == 96 + 40)
    let shares = RequestShares(1_000, given: 3_000, method: method)
    #expect([shares.first, shares.perIteration, shares.candidates] == [432, 432, 0])
    #expect(RequestShares(1_000, given: 50, method: method).first == 50)
  }

  @Test("plans no later iteration that would add less than a tenth", arguments: [(83, 0), (76, 8)])
  func remainder(given: Int, share: Int) {
    #expect(RequestShares(100, given: given, method: Method(iterations: 4)).perIteration == share)
  }

  @Test("begins with a random sample and with everything that is free")
  func first() {
    let given = (0..<100).map {
      InstructionDraft(
        images: [], text: "\($0)", type: .conversation, lineage: .imported(record: "", turn: $0))
    }
    let (first, plan) = Method(iterations: 3).plan(30, for: given) { $0.text.hasSuffix("7") }
    #expect(first.count == 20 && first.count { $0.text.hasSuffix("7") } == 10)
    #expect(first.count { $0.text.count == 1 } < 6)
    #expect(plan.perIteration == 10 && Set(first + plan.candidates).count == 100)
  }
}

@Suite("The built-in system prompt")
struct SystemPromptTests {
  @Test("is not sent to a model that has its own template")
  func own() throws {
    #expect(try PromptSet().system(in: .messages).isEmpty)
    #expect(try !PromptSet().system(in: .vicunaV1).isEmpty)
    #expect(try PromptSet(replacing: [.system: "Mine."]).system(in: .messages) == "Mine.")
  }
}
