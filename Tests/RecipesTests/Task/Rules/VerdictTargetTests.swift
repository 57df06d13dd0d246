import ComdBasics
import Foundation
import Testing

@testable import ComdTaskRules

@Suite("The target of a verdict, and what a review may conclude")
struct VerdictTargetTests {
  private let task: ImageTask

  init() throws {
    task = ImageTask(prompt: "?", answer: .choice(try Choices(["a", "b", "c", "d"])))
  }

  /// The student is sure of every answer, and errs in all classes alike.
  private func rows(errors: Int, of count: Int, isLabeled: Bool = false) -> [EvaluatedImage] {
    var random = SeededRandom(seed: 1)
    var rows = World(kind: .balanced, images: count).draw(agreement: 1, &random)
    for index in rows.indices {
      let teacher = rows[index].teacher ?? ""
      let wrong = teacher == "a" ? "b" : "a"
      rows[index].student = TaskAnswer(text: index < errors ? wrong : teacher, confidence: 1)
      rows[index].image.label = isLabeled ? .init(text: teacher, isHuman: true) : nil
    }
    return rows
  }

  private func verdict(_ rows: [EvaluatedImage], target: Double = 0.9) -> Verdict {
    Verdict(task, rows, training: ["a"], target: target)
  }

  /// - Parameter decide: is given the number of each disagreement.
  private func review(_ rows: [EvaluatedImage], _ decide: (Int) -> Verdict.Review.Decision)
    -> Verdict.Review
  {
    let sample = rows.enumerated().map { number, row in
      Verdict.Review.Image(
        teacher: row.teacher ?? "", student: row.student?.text ?? "",
        decision: row.teacher == row.student?.text ? nil : decide(number))
    }
    return Verdict.Review(task, sample)
  }

  @Test("scales the allowed loss and the fallback's agreement with the target")
  func bars() {
    let verdicts = [0.8, 0.9, 0.99].map { verdict([], target: $0) }
    #expect(verdicts.map(\.accuracyLossMax) == [0.08, 0.04, 0.004])
    #expect(verdicts.map(\.assessedFallbackAgreement) == [0.9, 0.95, 0.995])
  }

  @Test("decides by the target: on agreement, on labels, and after a review")
  func outcomes() {
    let targets = [0.8, 0.99]
    let expected = [Verdict.Outcome.goodEnough, .notGoodEnough]
    let unlabeled = rows(errors: 50, of: 1_000)
    #expect(targets.map { verdict(unlabeled, target: $0).outcome } == expected)
    let labeled = rows(errors: 50, of: 1_000, isLabeled: true)
    #expect(targets.map { verdict(labeled, target: $0).outcome } == expected)
    for (target, outcome) in zip(targets, expected) {
      var reviewed = verdict(unlabeled, target: target)
      reviewed.review = review(unlabeled) { _ in .teacher }
      #expect(reviewed.restsOnReview && reviewed.outcome == outcome)
    }
  }

  @Test("calls a class missed only if its recall is significantly below the target")
  func missedClass() throws {
    let world = try TagWorld()
    let rows = (0..<400).map { world.row($0, teacher: $0 < 20, student: $0 < 12) }
    #expect(world.verdict(rows, target: 0.9).outcome == .notGoodEnough)
    #expect(world.verdict(rows, target: 0.7).outcome == .goodEnough)
  }

  @Test("takes \"can't tell\" for a loss at the lower end, and for a win at the upper end")
  func cannotTell() {
    let rows = rows(errors: 40, of: 200)
    let unsure = review(rows) { _ in .cannotTell }
    #expect(unsure.difference.lowerBound == review(rows) { _ in .teacher }.difference.lowerBound)
    #expect(unsure.difference.upperBound == review(rows) { _ in .student }.difference.upperBound)
    var found = verdict(rows)
    found.review = unsure
    #expect(found.outcome == .notGoodEnough && unsure.better == nil && unsure.cannotTell == 40)
    #expect(found.wording.review.contains { $0.contains("could not tell on 40") })
    found.review = review(rows) { _ in .both }
    #expect(found.outcome == .goodEnough, "that is evidence")
  }

  @Test("is not made good enough by a review of the images that selection has left")
  func selected() {
    let rows = rows(errors: 40, of: 200)
    var found = verdict(rows)
    var easy = review(rows) { _ in .student }
    easy.favorsStudent = true
    found.review = easy
    #expect(found.outcome == .notGoodEnough && !found.restsOnReview)
    #expect(found.wording.review.contains { $0.contains("optimistic") })
  }
}
