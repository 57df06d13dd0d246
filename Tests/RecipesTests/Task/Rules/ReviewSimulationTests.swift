import ComdBasics
import ComdData
import Foundation
import TestSupport
import Testing

@testable import ComdTaskRules

private let replays = trials(100, of: 1_000)

/// A rate that is observed in `replays` is at most `rate`, within three standard errors.
private func limit(_ rate: Double) -> Int {
  Int(rate * Double(replays) + 3 * (rate * (1 - rate) * Double(replays)).squareRoot())
}

@Suite("A review, in simulation")
struct ReviewSimulationTests {
  private static let task = ImageTask(prompt: "What?", answer: .text)

  @Test(
    "misses the true difference in at most 5 % of the reviews, even if it is looked at after every decision",
    arguments: [(0.05, 0.05), (0.2, 0.2), (0.1, 0.02), (0.002, 0.04)])
  func coverage(wins: Double, losses: Double) {
    var random = SeededRandom(seed: 1)
    let missed = (0..<replays).count { _ in
      var (won, lost) = (0, 0)
      return (1...400).contains { images in
        let unit = random.unit()
        if unit < wins {
          won += 1
        } else if unit < wins + losses {
          lost += 1
        } else if images % 50 != 0 {
          return false
        }
        return won + lost <= 60
          && !sequentialPairedInterval(wins: won, losses: lost, of: images, risk: 0.05).contains(
            wins - losses)
      }
    }
    print("simulation: review at \(wins) and \(losses): \(missed) of \(replays) missed")
    #expect(missed <= limit(0.05))
  }

  private func review(wins: Int, losses: Int, undecidedAt: Int? = nil) -> Verdict.Review {
    var sample = (0..<300).map { index in
      Verdict.Review.Image(
        teacher: "t\(index)", student: index < wins + losses ? "other" : "t\(index)",
        decision: index < wins ? .student : index < wins + losses ? .teacher : nil)
    }
    if let undecidedAt { sample[undecidedAt].decision = nil }
    return Verdict.Review(Self.task, sample)
  }

  @Test("names the better model only when it is clear, and counts nothing after a gap")
  func better() {
    #expect(review(wins: 25, losses: 5).better == .student)
    #expect(review(wins: 5, losses: 25).better == .teacher)
    #expect(review(wins: 17, losses: 13).better == nil)
    let gap = review(wins: 25, losses: 5, undecidedAt: 3)
    #expect(gap.images == 3 && gap.better == nil)
  }

  @Test("changes the verdict in both directions, and an undo restores it")
  func verdict() {
    var random = SeededRandom(seed: 1)
    for (agreement, wins, losses, expected) in [
      (0.85, 25, 5, Verdict.Outcome.goodEnough), (0.99, 0, 60, .notGoodEnough),
    ] {
      let rows = World(kind: .balanced, images: 200).draw(agreement: agreement, &random)
      var verdict = Verdict(Self.task, rows, training: ["a"])
      let before = verdict
      verdict.review = review(wins: wins, losses: losses)
      #expect(verdict.outcome == expected && before.outcome != expected)
      verdict.review = review(wins: 1, losses: 1, undecidedAt: 1)
      #expect(verdict.outcome == before.outcome)
      verdict.review = nil
      #expect(verdict == before)
    }
  }
}
