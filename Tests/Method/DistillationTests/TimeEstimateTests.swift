import Testing

@testable import ComdDistillation

@Suite("The estimate of a run's time")
struct TimeEstimateTests {
  private func trial(_ questions: Int, _ seconds: Double) -> TimeEstimate.Trial {
    TimeEstimate.Trial(
      conversations: questions, questions: questions,
      seconds: [
        "pretraining": seconds, "answering": seconds, "tuning": seconds, "assessing": seconds,
        "augmenting": seconds,
      ])
  }

  private func paper(_ method: Method) -> Method {
    var method = method
    method.preset = .paper
    return method
  }

  @Test("lies between the growth from one trial to the next and the mean of the larger one")
  func range() {
    // 10 s of fixed overhead, and 1 s per instruction.
    let estimate = TimeEstimate(
      trials: [trial(10, 20), trial(30, 40)], conversations: 1_000, questions: 1_000,
      method: paper(Method(iterations: 1, minNewInstructions: 0)))
    #expect(estimate.pretraining.from == 1_010)
    #expect(abs(estimate.pretraining.to - 40_000 / 30) < 1e-6)
    // After the last iteration, 100 instructions are judged; the trials have judged 10 and 20.
    #expect(estimate.firstIteration.from == 3 * 1_010 + 200 && estimate.all.from == 4 * 1_010 + 200)
  }

  @Test("equals the measured time when the trial used all the data")
  func whole() {
    let estimate = TimeEstimate(
      trials: [trial(8, 5)], conversations: 8, questions: 8,
      method: paper(Method(iterations: 1, minNewInstructions: 0)))
    #expect(estimate.pretraining == TimeEstimate.Range(from: 5, to: 5))
    #expect(estimate.all == TimeEstimate.Range(from: 25, to: 25))
  }

  @Test("of later iterations depends on the number of new instructions")
  func rounds() {
    let estimate = TimeEstimate(
      trials: [trial(8, 8)], conversations: 8, questions: 8,
      method: paper(Method(iterations: 3, minNewInstructions: 0)))
    // Lower bound: the pool is assessed again. Upper bound: each iteration adds as many again.
    #expect(estimate.all == TimeEstimate.Range(from: 40 + 2 * 8, to: 40 + (24 + 16) + (24 + 20)))
  }

  @Test("of later iterations counts the instructions that are trained on again")
  func trainedAgain() {
    func all(_ preset: MethodPreset) -> TimeEstimate.Range {
      var method = Method(iterations: 3, minNewInstructions: 0)
      method.preset = preset
      return TimeEstimate(
        trials: [trial(8, 8)], conversations: 8, questions: 8,
        method: method
      ).all
    }
    // At least the pool in both iterations; at most that plus the additions of the first one.
    #expect(
      all(.standard).from == all(.paper).from + 2 * 8
        && all(.standard).to == all(.paper).to + 8 + 16)
  }

  @Test("counts the minimum number of new instructions per iteration")
  func minNewInstructions() {
    func all(_ new: Int?) -> TimeEstimate.Range {
      TimeEstimate(
        trials: [trial(8, 8)], conversations: 8, questions: 8,
        method: paper(Method(iterations: 2, minNewInstructions: new))
      ).all
    }
    #expect(all(nil).from == all(nil).to && all(nil).to == all(0).to)
    #expect(all(4).from == 40 + 3 * 8 + 12 && all(4).to == all(0).to)
    #expect(all(16) == all(nil), "at most one is generated from each")
  }

  @Test("is neither negative nor below a trial's time when the larger trial was faster")
  func noise() {
    let estimate = TimeEstimate(
      trials: [trial(10, 9), trial(30, 6)], conversations: 60, questions: 60,
      method: paper(Method(iterations: 1, minNewInstructions: 0)))
    #expect(estimate.pretraining == TimeEstimate.Range(from: 6, to: 12))
  }
}
