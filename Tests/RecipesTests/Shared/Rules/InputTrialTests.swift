import ComdMessages
import Foundation
import Testing

@testable import ComdSharedRules
@testable import ComdTaskRules

@Suite("The trial of a student's input")
struct InputTrialTests {
  /// Images differ much more than inputs do.
  private func trial(_ inputs: [(side: Int, pads: Bool, loss: Double)], seed: UInt64 = 1)
    -> InputTrial
  {
    var random = SeededRandom(seed: seed)
    let style = (0..<InputTrial.images).map { _ in 30 * random.unit() }
    var trial = InputTrial()
    trial.inputs = inputs.map { side, pads, loss in
      .init(
        side: side, pads: pads, gigaflops: Double(side),
        losses: style.map { $0 + loss + 2 * random.unit() })
    }
    return trial
  }

  @Test(
    "takes the cheapest input that is as good as the best, and looks further only while more pixels pay"
  )
  func cheapest() {
    let reading = trial([(512, false, 9), (512, true, 7), (1_024, false, 4), (1_024, true, 2)])
    #expect(reading.chosen?.name == "1024:padded" && reading.needsLargerSide)
    let words = trial([(512, false, 4), (512, true, 2), (1_024, false, 3), (1_024, true, 1.9)])
    #expect(words.chosen?.name == "512:padded" && !words.needsLargerSide)
    #expect(InputTrial().chosen == nil)
  }

  @Test(
    "never chooses an input with a loss that is not finite", arguments: [Double.nan, .infinity])
  func nonFiniteLoss(loss: Double) throws {
    var measured = InputTrial()
    measured.record(.init(side: 512, pads: false, gigaflops: 1, losses: [1, loss]))
    #expect(measured.chosen == nil)
    measured.record(.init(side: 512, pads: true, gigaflops: 1, losses: [5, 5]))
    measured.record(.init(side: 1_024, pads: false, gigaflops: 4, losses: [loss, loss]))
    #expect(measured.chosen?.name == "512:padded")
    let stored = try JSONEncoder().encode(measured)
    #expect(try JSONDecoder().decode(InputTrial.self, from: stored) == measured)
  }

  @Test("trims only if that has been tried, and helps")
  func trimming() {
    let needs = [3, 0, -3].map { gain in
      var trimming = InputTrial()
      trimming.trimming = trial([(512, false, 3 + Double(gain)), (512, false, 3)], seed: 2).inputs
      return trimming.needsTrimming
    }
    #expect(needs == [true, false, false] && !InputTrial().needsTrimming)
  }

  @Test("rarely pays for pixels that do not help, and does not miss a gain of one nat")
  func simulated() {
    func larger(_ gain: Double) -> Int {
      (0..<1_000).count {
        trial([(512, false, gain), (1_024, false, 0)], seed: UInt64($0)).chosen?.side == 1_024
      }
    }
    #expect(larger(0) < 160 && larger(1) > 990)
  }
}

@Suite("The character error rate")
struct CharacterErrorRateTests {
  @Test("is the edits for each character of all references, and counts a missing answer in full")
  func text() {
    let task = ImageTask(prompt: "Read it.", answer: .text)
    let pairs: [(answer: String?, reference: String?)] = [
      ("kitten", "sitting"), ("a  b\n", "a b"), (nil, "ab"), ("ba", "ab"),
    ]
    #expect(task.characterErrorRate(pairs, at: []) == Double(3 + 0 + 2 + 2) / 14)
  }

  @Test("is given for the text fields of a document, as is the accuracy for every field")
  func fields() throws {
    let schema = #"{"properties": {"date": {"type": "string"}, "paid": {"type": "boolean"}}}"#
    let task = ImageTask(prompt: "Read it.", answer: try .init(schema: Array(schema.utf8)))
    let right = #"{"date": "12/03", "paid": true}"#
    let rows = [right, #"{"date": "12/08", "paid": true}"#].enumerated().map { number, answer in
      EvaluatedImage(
        image: .init(
          name: "\(number)", digest: Digest(words: (0, 0, 0, 0)),
          label: .init(text: right, isHuman: true)),
        isValidation: true, teacher: right, untrained: nil, student: TaskAnswer(text: answer))
    }
    let verdict = Verdict(task, rows, training: [right])
    #expect(verdict.fields.map(\.characterErrorRate) == [0.1, nil])
    #expect(verdict.accuracy?.parts?.map(\.student.count) == [1, 2])
    #expect(verdict.accuracy?.parts?.map(\.characterErrorRates) == [[0.1, 0], nil])
  }
}
