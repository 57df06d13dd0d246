import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("The seeds of a run")
struct SeedsTests {
  @Test("differ for every random draw")
  func distinct() {
    let seeds = Seeds(run: 1)
    var drawn: [UInt64] = [seeds.captionSubset]
    for iteration in 1...4 {
      drawn.append(seeds.easySample(iteration: iteration))
      drawn.append(seeds.training(TrainingID(iteration: iteration)))
      for number in 1...200 {
        let id = InstructionID(Int64(number))
        drawn.append(seeds.placement(id, iteration: iteration))
        drawn.append(seeds.studentAnswer(to: id, iteration: iteration))
        drawn.append(seeds.newInstructions(number, iteration: iteration))
        if iteration == 1 {
          drawn.append(seeds.teacherAnswer(to: id))
          drawn.append(seeds.captionInstruction(pair: number))
        }
        for order in PresentationOrder.allCases {
          for attempt in 1...3 {
            drawn.append(
              seeds.judgment(of: id, iteration: iteration, order: order, attempt: attempt))
          }
        }
        for set in 0..<2 {
          drawn.append(seeds.evaluation(set: set, item: number, iteration: iteration))
        }
      }
    }
    #expect(Set(drawn).count == drawn.count)
    #expect(Seeds(run: 2).captionSubset != seeds.captionSubset)
  }

  @Test("follow the documented rule, with labels that never change")
  func rule() {
    func draw(_ label: StaticString, iteration: UInt64, item: UInt64, attempt: UInt64) -> UInt64 {
      var random = SeededRandom(seed: 5, label, iteration)
      random = SeededRandom(seed: random.next(), "item", item)
      random = SeededRandom(seed: random.next(), "attempt", attempt)
      return random.next()
    }
    let seeds = Seeds(run: 5)
    let id = InstructionID(17)
    #expect(
      seeds.firstInstruction(about: imageDigest(.max), turn: 3)
        == draw("first instruction", iteration: 0, item: .max, attempt: 3))
    #expect(
      seeds.studentAnswer(to: id, iteration: 2)
        == draw("student answer", iteration: 2, item: 17, attempt: 0))
    #expect(
      seeds.judgment(of: id, iteration: 2, order: .teacherFirst, attempt: 3)
        == draw("judgement, teacher first", iteration: 2, item: 17, attempt: 3))
    #expect(
      seeds.judgment(of: id, iteration: 2, order: .studentFirst, attempt: 3)
        == draw("judgement, student first", iteration: 2, item: 17, attempt: 3))
    #expect(
      seeds.newInstructions(17, iteration: 2)
        == draw("new instruction", iteration: 2, item: 17, attempt: 0))
    #expect(
      seeds.evaluation(set: 3, item: 17, iteration: 2)
        == draw("evaluation", iteration: 2, item: 3 << 40 + 17, attempt: 0))
    // These are the two orders of the first pair, then those of the second, and so on.
    let questions = JudgeTrial(.written).nextQuestions(pairs: 12)
    #expect(
      questions.map(seeds.judgeTrial)
        == (0..<8).map { draw("judge check", iteration: 0, item: $0, attempt: 1) })
  }

  @Test("are stable across versions, so that cached results stay valid")
  func pinned() {
    let seed = Seeds(run: 1).teacherAnswer(to: InstructionID(1))
    #expect(seed == 4_232_732_196_353_555_883)
  }
}
