import ComdMessages
import Foundation
import Testing

@testable import ComdTaskRules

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
    #expect(found.outcome == .unknown, "the 9 without an answer count against it")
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

  @Test(
    "is good enough only with the whole interval, and otherwise says how many images would decide")
  func certainty() throws {
    func found(errors: Int, of count: Int) -> Verdict {
      verdict(
        rows(count / 2, teacher: "a", student: "a"),
        rows(count / 2 - errors, teacher: "b", student: "b"),
        rows(errors, teacher: "b", student: "a"))
    }
    #expect(
      found(errors: 4, of: 100).outcome == .goodEnough
        && found(errors: 4, of: 100).moreImages == nil)
    #expect(found(errors: 6, of: 100).outcome == .unknown)
    let more = try #require(found(errors: 6, of: 100).moreImages)
    // 150 more would do for this student, but the next run's student widens the interval.
    #expect((151...200).contains(more))
    #expect(
      found(errors: 12, of: 200).outcome == .unknown
        && found(errors: 15, of: 250).outcome == .goodEnough)
  }

  @Test("has the exact interval, also at 0 and 100 %")
  func intervals() {
    for (count, total, low, high) in [
      (0, 20, 0, 0.168_43), (50, 50, 0.928_88, 1), (81, 263, 0.252_74, 0.367_62),
    ] {
      let found = Verdict.Proportion(count: count, total: total).interval
      #expect(abs(found.lowerBound - low) < 1e-5 && abs(found.upperBound - high) < 1e-5)
    }
  }

  @Test("does not take 50 labels without a difference for proof")
  func equalOnLabels() throws {
    let found = verdict(
      rows(25, teacher: "a", student: "a", label: "a"),
      rows(25, teacher: "b", student: "b", label: "b"))
    // Without a difference, the ends are z² / (n + z²).
    #expect(abs(try #require(found.accuracy).difference.lowerBound + 0.071_35) < 1e-5)
    #expect(found.outcome == .unknown && found.moreImages == 43)
  }

  @Test(
    "is not good enough with a class that the student misses, or that the teacher does not answer")
  func classes() {
    let right = rows(200, teacher: "a", student: "a") + rows(200, teacher: "b", student: "b")
    #expect(verdict(right).outcome == .goodEnough)
    let missed = verdict(right, rows(13, teacher: "c", student: "a", confidence: 1))
    #expect(
      missed.outcome == .notGoodEnough
        && missed.wording.reservations == ["The student often misses c (0 of 13)."])
    let unanswered = verdict(right, rows(13, teacher: nil, student: "a"))
    #expect(
      unanswered.outcome == .unknown
        && unanswered.wording.reservations[0].contains("never answered c"))
  }

  @Test("accepts a student that is right where its teacher is wrong, unless images may have leaked")
  func corrected() {
    let answers =
      rows(30, teacher: "a", student: "a", label: "a")
      + rows(30, teacher: "a", student: "b", label: "b")
    #expect(verdict(answers).outcome == .goodEnough && !verdict(answers).beatsMajority)
    let leaked = Verdict(task, answers, training: ["a"], leaks: [.lookalikes(images: 9)])
    #expect(leaked.outcome == .unknown && leaked.doubts == [.leak(.lookalikes(images: 9))])
  }

  @Test("is one flat object in JSON, with its outcome, and is the same when it is read again")
  func json() throws {
    let answers =
      rows(200, teacher: "a", student: "a") + rows(200, teacher: "b", student: "b")
      + rows(13, teacher: "c", student: "a", confidence: 1)
    var found = Verdict(task, answers, training: ["a"], leaks: [.unknownTrainingImages])
    found.review = Verdict.Review(task, [])
    let data = try JSONEncoder().encode(found)
    let object = try #require(JSONSerialization.jsonObject(with: data) as? [String: Any])
    #expect(object["outcome"] as? String == "not-good-enough")
    #expect((object["reservations"] as? [String])?.count == 2)
    #expect(Set(object.keys).isSuperset(of: ["agreement", "prompt", "outcomeBeforeReview"]))
    #expect(try JSONDecoder().decode(Verdict.self, from: data) == found)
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
  }

  @Test("ignores case and punctuation around a short answer, but not a sign or a decimal point")
  func text() {
    let task = ImageTask(prompt: "?", answer: .text)
    #expect(!task.agree("a brown dog runs over a green field", "a brown dog runs on a green field"))
    #expect(task.agree("Open  door.", "\"open door\""))
    #expect(!task.agree("-3", "3") && !task.agree("1.5", "15") && !task.agree("red car", "red cat"))
    #expect(
      task.agree("a brown dog runs over a green field", "the brown dog runs over the green field"))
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

  @Test(
    "compares what matters in a sentence",
    arguments: [
      (
        "The total on this receipt is 12.50 euros", "The total on this receipt is 12.60 euros",
        false
      ),
      (
        "The temperature on the display is -5 degrees",
        "The temperature on the display is 5 degrees", false
      ),
      ("There is a helmet on the worker's head", "There is no helmet on the worker's head", false),
      ("The worker isn't wearing a helmet today", "The worker wears a helmet today", false),
      ("Two dogs run over a wide green field", "Three dogs run over a wide green field", false),
      ("The cup stands left of the big plate", "The cup stands right of the big plate", false),
      ("The black cat is sitting on the box", "The black cat is sitting in the box", false),
      (
        "The door is open but the window is not open",
        "The door is not open but the window is open", false
      ),
      ("The old dog bites the young man", "The young man bites the old dog", false),
      ("The image shows a red car on a street", "the image shows the red car on a street.", true),
      (
        "A tall man in a worn coat walks past a small bakery, carrying two heavy bags through falling snow",
        "A tall man in a worn coat strolls past a small bakery, carrying two heavy bags through falling snow",
        false
      ),
    ])
  func meaning(teacher: String, student: String, agrees: Bool) {
    #expect(ImageTask(prompt: "?", answer: .text).agree(teacher, student) == agrees)
  }

  @Test("does not reject a student for descriptions that only a reader could compare")
  func undecided() {
    let teacher = "A tall man in a worn coat walks past a small bakery."
    func verdict(equal: Int) -> Verdict {
      let answers =
        rows(50 - equal, teacher: teacher, student: "Somebody strolls by a shop selling bread.")
        + rows(equal, teacher: teacher, student: teacher)
      return Verdict(ImageTask(prompt: "What is here?", answer: .text), answers, training: [])
    }
    let described = verdict(equal: 0)
    #expect(described.outcome == .unknown && described.agreement.student.count == 0)
    #expect(
      described.wording.cautions.contains {
        $0.hasPrefix("50 of the student's 50 answers were not")
      })
    #expect(verdict(equal: 10).outcome == .notGoodEnough)
  }

  @Test("forgives no word of a template, however long that is and however many there are")
  func templates() {
    let forms = (0..<4).map { form in
      (0..<20).map {
        "\("wxyz".dropFirst(form).prefix(1))\(Character(Unicode.Scalar(97 + UInt8($0))))q"
      }.joined(separator: " ")
    }
    let answers = forms.flatMap { rows(10, teacher: $0 + " red", student: $0 + " blue") }
    #expect(
      Verdict(ImageTask(prompt: "?", answer: .text), answers, training: []).agreement.student.count
        == 0)
  }

  @Test("keeps the indentation of an answer's first line, and takes no refusal for an answer")
  func freeText() {
    func answer(_ text: String) -> String? {
      let reply = GenerationResult(text: text, tokens: [], stop: .stopToken, promptTokens: 0)
      return ImageTask(prompt: "?", answer: .text).answer(in: reply)?.text
    }
    #expect(
      answer("\r\n\ta = 1\r\n\tb = 2\r\n") == "\ta = 1\r\n\tb = 2" && answer(" a\nb") == "a\nb")
    #expect(answer("  a ") == "a" && answer("I can't help with that.") == nil)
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
    #expect(record.threshold(for: 0.8) == 0.01, "lower ones have never been seen")
  }

  @Test("gets none from too few images, however many there are otherwise")
  func few() {
    func threshold(_ count: Int) -> Double? {
      ConfidenceRecord(agreed: Array(repeating: 1, count: count), disagreed: []).threshold(
        for: 0.95)
    }
    #expect(ConfidenceRecord.imagesNeeded(for: 0.95) == 45)
    #expect(threshold(44) == nil && threshold(45) == 0.5 && threshold(100_000) == 0.5)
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
