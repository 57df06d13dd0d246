import Domain
import Foundation
import ModelTypes
import Schemas
import Testing

@testable import Tasks

@Suite("The verdict on a student")
struct VerdictTests {
  private let task: ImageTask

  init() throws { task = ImageTask(prompt: "?", answer: .choice(try Choices(["a", "b", "c"]))) }

  private func rows(
    _ count: Int, teacher: String?, student: String, confidence: Double = 0.9, label: String? = nil,
    isValidation: Bool = true
  ) -> [EvaluatedImage] {
    (0..<count).map { number in
      let image = TaskSplit.Item(
        name: "\(student)\(number)", digest: Digest(words: (0, 0, 0, 0)),
        label: label.map { .init(text: $0, isHuman: true) })
      return EvaluatedImage(
        image: image, isValidation: isValidation, teacher: teacher, untrained: "c",
        student: TaskAnswer(text: student, confidence: confidence))
    }
  }

  private func verdict(_ rows: [EvaluatedImage]...) -> Verdict {
    Verdict(task, Array(rows.joined()), training: ["a", "a", "b"])
  }

  @Test(
    "counts agreement by class, beside the majority answer, and only where the teacher answered")
  func agreement() {
    let found = verdict(
      rows(50, teacher: "a", student: "a"), rows(45, teacher: "b", student: "b"),
      rows(4, teacher: "b", student: "a", confidence: 0.6),
      rows(1, teacher: "b", student: "c", confidence: 0.7), rows(9, teacher: nil, student: "a"))
    #expect(found.outcome == .goodEnough)
    #expect(found.agreement.student == .init(count: 95, total: 100))
    #expect(found.agreement.majority.count == 50 && found.agreement.untrained?.count == 0)
    #expect(found.unmeasuredImages == 9)
    #expect(found.confusion == [[50, 0, 0], [4, 45, 1], [0, 0, 0]])
    #expect(found.classes.map(\.examples) == [2, 1, 0])
    #expect(found.disagreements.map(\.student) == ["c", "a", "a", "a", "a"])
  }

  @Test("does not accept a student that only gives the most frequent answer")
  func constant() {
    let found = verdict(rows(96, teacher: "a", student: "a"), rows(4, teacher: "b", student: "a"))
    #expect(found.outcome == .notGoodEnough && !found.beatsMajority)
  }

  @Test(
    "recommends a fallback only if the student is unsure where it disagrees",
    arguments: [0.3, 0.95])
  func fallback(confidence: Double) {
    let found = verdict(
      rows(40, teacher: "a", student: "a"), rows(40, teacher: "b", student: "b"),
      rows(20, teacher: "b", student: "a", confidence: confidence))
    #expect(found.outcome == (confidence < 0.9 ? .needsFallback : .notGoodEnough))
    #expect(found.fallbackShare == (confidence < 0.9 ? 0.2 : 1))
  }

  @Test("goes by human labels where there are enough", arguments: ["a", "b"])
  func labels(truth: String) {
    let found = verdict(
      rows(20, teacher: "a", student: "a"), rows(40, teacher: "b", student: "b"),
      rows(20, teacher: "b", student: "a", confidence: 1),
      rows(20, teacher: "b", student: "a", confidence: 1, label: truth),
      rows(30, teacher: "a", student: "a", label: "a", isValidation: false))
    #expect(found.agreement.student.total == 100 && found.accuracy?.student.total == 50)
    #expect(found.outcome == (truth == "a" ? .goodEnough : .notGoodEnough))
  }

  @Test("does not go by labels that were chosen for the teacher's mistakes or for disagreements")
  func corrections() {
    let others = rows(60, teacher: "a", student: "a") + rows(60, teacher: "b", student: "b")
    let mistakes = rows(50, teacher: "b", student: "b", label: "a")
    let disagreements =
      rows(25, teacher: "b", student: "a", label: "a")
      + rows(25, teacher: "b", student: "a", label: "b")
    #expect(!verdict(others, mistakes).restsOnLabels)
    #expect(!verdict(others, disagreements).restsOnLabels)
    #expect(verdict(mistakes).restsOnLabels, "every image has a label")
  }

  @Test("is certain only if the whole interval is good enough", arguments: [(8, false), (2, true)])
  func certainty(errors: Int, isCertain: Bool) {
    let found = verdict(
      rows(50, teacher: "a", student: "a"), rows(50 - errors, teacher: "b", student: "b"),
      rows(errors, teacher: "b", student: "a"))
    #expect(found.outcome == .goodEnough && found.isClearlyGoodEnough == isCertain)
  }

  @Test("accepts a student that is right where its teacher is wrong")
  func corrected() {
    var found = verdict(
      rows(30, teacher: "a", student: "a", label: "a"),
      rows(30, teacher: "a", student: "b", label: "b"))
    #expect(found.isClearlyGoodEnough && !found.beatsMajority)
    found.lookalikeImages = 20
    #expect(!found.isClearlyGoodEnough)
  }

  @Test("counts the vision encoder's time although its output was cached")
  func speed() {
    var first = WorkCost()
    (first.images, first.towerSeconds, first.prefillSeconds) = (64, 12, 9)
    var cached = first
    (cached.imagesCached, cached.towerSeconds, cached.prefillSeconds) = (64, 0.5, 4)
    #expect(Verdict.Speed(cached, earlier: first).imagesPerSecond == 4)
    #expect(Verdict.Speed(cached).imagesPerSecond == nil)
  }

  @Test("cannot tell from a few images")
  func few() { #expect(verdict(rows(19, teacher: "b", student: "b")).outcome == .unknown) }

  @Test("compares documents field by field")
  func fields() throws {
    let schema =
      #"{"properties": {"n": {"type": "integer"}, "o": {"properties": {"#
      + #""tags": {"type": "array", "maxItems": 2, "items": {"type": "string"}}}}}}"#
    let task = ImageTask(prompt: "?", answer: try .init(schema: Array(schema.utf8)))
    let teacher = #"{"n": 1, "o": {"tags": ["dog", "Ball"]}}"#
    let student = #"{"n": 2, "o": {"tags": ["ball", "dog"]}}"#
    let found = Verdict(task, rows(2, teacher: teacher, student: student), training: [teacher])
    #expect(found.fields.map(\.name) == ["n", "o.tags"])
    #expect(found.fields.map(\.student.count) == [0, 2] && found.agreement.student.count == 0)
    #expect(throws: SchemaError(path: "o.tags", reason: "the array is unbounded; add maxItems")) {
      try ImageTask.AnswerType(schema: Array(schema.replacing(#""maxItems": 2, "#, with: "").utf8))
    }
  }

  @Test("ignores case and punctuation around a short answer, but not a sign or a decimal point")
  func text() {
    let task = ImageTask(prompt: "?", answer: .text)
    #expect(task.agree("Open  door.", "\"open door\""))
    #expect(!task.agree("-3", "3") && !task.agree("1.5", "15") && !task.agree("red car", "red cat"))
    #expect(task.agree("a brown dog runs over a green field", "a brown dog runs on a green field"))
  }

  @Test("compares sentences without the words that nearly all of the teacher's answers share")
  func sentences() {
    let task = ImageTask(prompt: "?", answer: .text)
    let (sand, water) = ("The ground in the image is sand.", "The ground in the image is water.")
    let answers =
      rows(20, teacher: sand, student: "The ground in the image is the sand")
      + rows(30, teacher: water, student: sand)
    let found = Verdict(task, answers, training: [sand])
    #expect(found.agreement.student.count == 20 && found.agreement.majority.count == 20)
    #expect(task.confidenceRecord(answers).agreed.count == 20)
  }

  @Test("drops the teacher's calibration if enough labels show that it does not help")
  func calibration() {
    let reply = GenerationResult(
      text: "a", tokens: [], stop: .stopToken, promptTokens: 0,
      choiceLogprobs: [0.6, 0.3, 0.1].map { log($0) })
    func keeps(_ count: Int, _ label: String, unlabeled: Int = 0) -> Bool {
      task.keepsPrior(
        [0.8, 0.1, 0.1], labeled: Array(repeating: (reply, label), count: count),
        unlabeled: unlabeled
      ).keeps
    }
    #expect(keeps(20, "b") && !keeps(20, "a") && !keeps(20, "c") && keeps(19, "a"))
    #expect(keeps(20, "a", unlabeled: 100), "these are only its mistakes")
  }

  @Test("has no confidence for a document of a model that was not fine-tuned for it")
  func zeroShotConfidence() throws {
    let schema = #"{"properties": {"n": {"type": "integer"}}}"#
    let documents = ImageTask(prompt: "?", answer: try .init(schema: Array(schema.utf8)))
    let answer = TaskAnswer(text: "a", confidence: 0.5)
    #expect(task.zeroShotConfidence(of: answer) == 0.5)
    #expect(documents.zeroShotConfidence(of: answer) == nil)
  }
}

@Suite("A student's confidence")
struct ConfidenceTests {
  @Test("gets the lowest threshold whose exact 90 % bound reaches the agreement")
  func threshold() {
    // P(at most 5 errors in 200 | 5 %) is 0.062, and P(at most 6) is 0.124.
    let wrong = (1...20).map { Double($0) / 100 }
    let record = ConfidenceRecord(agreed: Array(repeating: 0.9, count: 180), disagreed: wrong)
    #expect(record.threshold(for: 0.95) == (0.15).nextUp)
    #expect(record.threshold(for: 0.8) == 0)
  }

  @Test("gets none from too few images, however many there are otherwise")
  func few() {
    func threshold(_ count: Int) -> Double? {
      ConfidenceRecord(agreed: Array(repeating: 1, count: count), disagreed: []).threshold(
        for: 0.95)
    }
    #expect(ConfidenceRecord.imagesNeeded(for: 0.95) == 45)
    #expect(threshold(44) == nil && threshold(45) == 0 && threshold(100_000) == 0)
  }

  @Test("is calibrated to the agreement that the validation set had")
  func calibration() {
    func repeated(_ high: Int, _ low: Int) -> [Double] {
      Array(repeating: 0.999, count: high) + Array(repeating: 0.9, count: low)
    }
    let calibrated = PlattScaling(
      ConfidenceRecord(agreed: repeated(160, 60), disagreed: repeated(40, 140)))
    #expect(abs(calibrated(0.999) - 0.8) < 0.01 && abs(calibrated(0.9) - 0.3) < 0.01)
    let certain = PlattScaling(ConfidenceRecord(agreed: [0, 1, 1], disagreed: []))
    #expect((0...1).contains(certain(0)) && certain(0) <= certain(1))
  }
}
