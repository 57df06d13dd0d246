import Foundation
import ModelTypes
import TestSupport
import Testing

@testable import Tasks

/// A student's answers about a folder, of which it is known whether the teacher agrees.
private struct Folder {
  var errors: [Float] = []
  /// The teacher's class, nil if it gives no answer, and whether that is the student's.
  var truth: [(answer: String?, agrees: Bool)] = []

  /// The probability of an error is a uniform number to the power of `shape`.
  init(images: Int, shape: Double, hidden: Double = 0, seed: UInt64 = 1) {
    var random = SeededRandom(seed: seed)
    for _ in 0..<images {
      let error = pow(random.unit(), shape)
      errors.append(Float(error))
      truth.append(("a", random.unit() >= error && random.unit() >= hidden))
    }
  }

  /// A real student's scores: lines of class, confidence and whether it is right.
  ///
  /// - Parameter kept: the fraction of the images of a class that are used.
  init(noise: Double, kept: (Int) -> Double) throws {
    var random = SeededRandom(seed: 1)
    let text = try String(contentsOfFile: fixture("Tasks/catalogue-scores.txt"), encoding: .utf8)
    for line in text.split(separator: "\n") where !line.hasPrefix("#") {
      let numbers = line.split(separator: " ").compactMap { Double($0) }
      guard random.unit() < kept(Int(numbers[0])) else { continue }
      errors.append(Float(1 - numbers[1]))
      truth.append(("a", numbers[2] == 1 && random.unit() >= noise))
    }
  }

  /// - Returns: also the images whose answer stays the student's.
  func certify(
    _ agreement: Double, seed: Int, recalls: [Certifier.Recall] = [], limit: Int? = nil
  ) -> (certificate: Certificate, kept: [Int]) {
    var random = SeededRandom(seed: UInt64(seed), "keys")
    var certifier = Certifier(
      errors: errors, keys: errors.map { _ in random.next() }, answered: 0, agreement: agreement,
      recalls: recalls, limit: limit)
    var isKept = errors.map { _ in true }
    while case let round = certifier.nextRound(), !round.isEmpty {
      for image in round {
        let (answer, agrees) = truth[image]
        certifier.add(answer.map { .answer($0, agrees: agrees) } ?? .unanswered, about: image)
        isKept[image] = answer == nil
      }
    }
    return (certifier.certificate, errors.indices.filter { isKept[$0] })
  }

  /// How many of the replays certify more than is true.
  func misses(_ name: String, _ agreement: Double, limit: Int? = nil) -> Int {
    var requests: [Int] = []
    let count = (0..<replays).count { seed in
      let (certificate, kept) = certify(agreement, seed: seed, limit: limit)
      requests.append(certificate.chosen + certificate.drawn)
      #expect(certificate.isMet == (limit == nil) && requests[seed] <= limit ?? .max)
      return Double(kept.count { !truth[$0].agrees }) > (1 - certificate.agreement)
        * Double(errors.count) + 1e-6
    }
    print(
      "simulation: \(name), \(errors.count) images: \(count) of \(replays) missed, \(requests.sorted()[replays / 2]) requests"
    )
    return count
  }
}

private let replays = 1_000

/// A rate that is observed in `replays` is at most `rate`, within three standard errors.
private func limit(_ rate: Double) -> Int {
  Int(rate * Double(replays) + 3 * (rate * (1 - rate) * Double(replays)).squareRoot())
}

@Suite("The certificate of a folder, in simulation")
struct CertifierSimulationTests {
  @Test("is false no more often than it says, on a real student's scores", arguments: [0.95, 0.98])
  func storedScores(agreement: Double) throws {
    let folders = try [
      ("natural", Folder(noise: 0) { _ in 1 }),
      ("balanced", Folder(noise: 0) { min(1, Double($0 + 1) / 12) }),
      ("skewed", Folder(noise: 0) { $0 < 2 ? 1 : 0.05 }),
      ("noisy", Folder(noise: 0.05) { _ in 0.3 }),
    ]
    for (name, folder) in folders {
      #expect(folder.misses("\(name) at \(agreement)", agreement) <= limit(Certificate.risk))
    }
  }

  @Test(
    "holds for a student that is sure of all its errors, just beyond the target",
    arguments: [60, 400, 2_000])
  func overconfident(images: Int) {
    var folder = Folder(images: images, shape: 1e6)
    for image in 0..<images { folder.truth[image].agrees = image >= images / 20 + 1 + images / 100 }
    #expect(folder.misses("overconfident", 0.95) <= limit(Certificate.risk))
  }

  @Test("holds at a limit, which it keeps")
  func limited() {
    let folder = Folder(images: 2_000, shape: 3, hidden: 0.03)
    #expect(folder.misses("limited", 0.98, limit: 400) <= limit(Certificate.risk))
    // Without any request, the student has 72 %.
    #expect(folder.certify(0.98, seed: 1, limit: 400).certificate.agreement > 0.73)
  }

  @Test("holds in all of four calls together, each with a higher limit")
  func raised() {
    let folder = Folder(images: 600, shape: 8, hidden: 0.05)
    let missed = (0..<replays).count { seed in
      [100, 200, 300, nil].contains { limit in
        let (certificate, kept) = folder.certify(0.95, seed: seed, limit: limit)
        return Double(kept.count { !folder.truth[$0].agrees }) > 600 * (1 - certificate.agreement)
          + 1e-6
      }
    }
    print("simulation: four limits: \(missed) of \(replays) missed")
    #expect(missed <= limit(Certificate.risk))
  }

  @Test("finds a rare class that the student overlooks, if it has a target")
  func recall() {
    var (folder, rare) = (Folder(images: 2_000, shape: 60), Certifier.Recall("b", target: 0.8))
    for image in 0..<40 { folder.truth[image] = ("b", image >= 10) }
    rare.probabilities = folder.errors.indices.map { (10..<40).contains($0) ? -1 : 1e-4 }
    func found(_ kept: [Int]) -> Double { 1 - Double(kept.count { $0 < 10 }) / 40 }
    #expect(found(folder.certify(0.95, seed: 1).kept) < 0.8)
    let missed = (0..<replays).count { seed in
      let (certificate, kept) = folder.certify(0.95, seed: seed, recalls: [rare])
      #expect(certificate.isMet && certificate.recall["b"] ?? 0 >= 0.8)
      return found(kept) < certificate.recall["b"] ?? 0
    }
    #expect(missed <= limit(Certificate.risk))
  }

  @Test("takes few requests for a good student, and chooses the errors of a poor one")
  func economy() {
    let good = Folder(images: 10_000, shape: 200).certify(0.95, seed: 1).certificate
    #expect(good.isMet && good.chosen + good.drawn < 150)
    let poor = Folder(images: 10_000, shape: 8).certify(0.95, seed: 1).certificate
    #expect(poor.isMet && poor.chosen > poor.drawn && poor.chosen + poor.drawn < 2_200)
  }

  @Test("asks about every image without a valid answer, even if the certificate holds without them")
  func invalid() {
    var folder = Folder(images: 10_000, shape: 200)
    for image in 0..<30 {
      (folder.errors[image], folder.truth[image].agrees) = (Certifier.invalid, false)
    }
    let (certificate, kept) = folder.certify(0.95, seed: 1)
    #expect(certificate.isMet && kept.allSatisfy { $0 >= 30 } && certificate.chosen < 60)
  }

  @Test("does not give up on a target that the teacher's refusals still allow")
  func fewRefusals() {
    var folder = Folder(images: 800, shape: 8)
    for image in 0..<31 { folder.truth[image].answer = nil }
    #expect((0..<100).count { folder.certify(0.95, seed: $0).certificate.isMet } >= 98)
  }

  @Test("counts the teacher's refusals against itself, and gives up early if they are too many")
  func refusals() {
    var folder = Folder(images: 10_000, shape: 200)
    for image in 0..<2_000 { folder.truth[image].answer = nil }
    let certificate = folder.certify(0.95, seed: 1).certificate
    #expect(
      !certificate.isMet && certificate.isHopeless && certificate.agreement < 0.8
        && certificate.chosen + certificate.drawn < 600)
  }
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
        isRight: index < wins ? (false, true) : index < wins + losses ? (true, false) : nil)
    }
    if let undecidedAt { sample[undecidedAt].isRight = nil }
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
      verdict.setReview(review(wins: wins, losses: losses))
      #expect(verdict.outcome == expected && before.outcome != expected)
      verdict.setReview(review(wins: 1, losses: 1, undecidedAt: 1))
      #expect(verdict.outcome == before.outcome)
      verdict.setReview(nil)
      #expect(verdict == before)
    }
  }
}
