import Testing

@testable import ComdBackends

@Suite("The pause in prefill")
struct PrefillPacingTests {
  /// How many decode steps of 20 ms follow each of these prefills.
  private func pauses(after seconds: [Double], isInteractive: Bool) -> [Int] {
    var pacing = PrefillPacing()
    return seconds.map { prefill in
      pacing.record(.seconds(prefill), prefills: true, isInteractive: isInteractive)
      var steps = 0
      while !pacing.allowsPrefill, steps < 1_000 {
        pacing.record(.milliseconds(20), prefills: false, isInteractive: isInteractive)
        steps += 1
      }
      return steps
    }
  }

  @Test("is as long as a slow prefill for a chat, and does not follow a quick one")
  func chat() {
    #expect(pauses(after: [10, 0.5, 2], isInteractive: true) == [500, 0, 100])
  }

  @Test("takes 2 % of the time of a batch, so that its first answers do not wait for the last")
  func batch() {
    #expect(pauses(after: [10, 0.5, 2], isInteractive: false) == [10, 0, 2])
  }

  @Test("takes no more of a batch's time if a single decode step is longer than that")
  func slowDecode() {
    var pacing = PrefillPacing()
    let steps = (0..<260).map { _ in
      let prefills = pacing.allowsPrefill
      pacing.record(.seconds(prefills ? 2 : 1), prefills: prefills, isInteractive: false)
      return prefills
    }
    #expect(steps.count { !$0 } == 10)
  }
}
