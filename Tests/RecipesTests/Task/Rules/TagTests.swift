import ComdMessages
import Testing

@testable import ComdTaskRules

/// Images with any of three common tags, and a rare one.
struct TagWorld {
  private static let common = ["sand", "grass", "water"]
  let task: ImageTask

  init() throws {
    let schema = """
      {"properties": {"tags": {"type": "array", "uniqueItems": true,
        "items": {"enum": ["sand", "grass", "water", "litter"]}}}}
      """
    task = ImageTask(prompt: "?", answer: try .init(schema: Array(schema.utf8)))
  }

  /// The image's number decides its common tags.
  func answer(_ number: Int, litter: Bool) -> String {
    let tags = Self.common.indices.filter { number >> $0 & 1 == 1 }.map { Self.common[$0] }
    return #"{"tags": \#(tags + (litter ? ["litter"] : []))}"#
  }

  /// The parameters say who sees litter.
  func row(_ number: Int, teacher: Bool, student: Bool, label: Bool? = nil, confidence: Double = 1)
    -> EvaluatedImage
  {
    let image = TaskSplit.Item(
      name: "\(number)", digest: Digest(words: (UInt64(number), 0, 0, 0)),
      label: label.map { .init(text: answer(number, litter: $0), isHuman: true) })
    return EvaluatedImage(
      image: image, isValidation: true, teacher: answer(number, litter: teacher),
      student: TaskAnswer(text: answer(number, litter: student), confidence: confidence))
  }

  func verdict(_ rows: [EvaluatedImage], target: Double = Verdict.defaultTarget) -> Verdict {
    Verdict(task, rows, training: [answer(7, litter: true)], hasBaseline: false, target: target)
  }
}

@Suite("The verdict on tags")
struct TagTests {
  private let world: TagWorld

  init() throws { world = try TagWorld() }

  /// Rows on which there is no litter, and everyone agrees.
  private func clean(_ numbers: Range<Int>, isLabeled: Bool = false) -> [EvaluatedImage] {
    numbers.map { world.row($0, teacher: false, student: false, label: isLabeled ? false : nil) }
  }

  /// Each has another combination of tags, so that no whole answer is frequent.
  private func missed(_ numbers: Range<Int> = 0..<8, label: Bool? = nil, confidence: Double = 1)
    -> [EvaluatedImage]
  {
    numbers.map {
      world.row($0, teacher: true, student: false, label: label, confidence: confidence)
    }
  }

  @Test("has each tag's precision and recall, with their counts")
  func measures() throws {
    let found = (8..<14).map { world.row($0, teacher: true, student: true) }
    let invented = [world.row(0, teacher: false, student: true)]
    let verdict = world.verdict(missed(0..<2) + found + invented)
    #expect(
      verdict.tags?.map(\.name) == ["grass", "litter", "sand", "water"].map { "tags: " + $0 })
    let litter = try #require(verdict.tags?[1])
    #expect(litter.precision == .init(count: 6, total: 7) && litter.examples == 1)
    #expect(litter.recall == .init(count: 6, total: 8))
  }

  @Test("is not good enough with a tag that the student never gives, or gives falsely")
  func weak() {
    #expect(world.verdict(clean(0..<400)).outcome == .goodEnough)
    let never = world.verdict(missed() + clean(8..<400))
    #expect(never.outcome == .notGoodEnough && never.doubts.isEmpty)
    #expect(never.wording.reservations == ["The student often misses tags: litter (0 of 8)."])
    let invented = (0..<8).map { world.row($0, teacher: false, student: true) }
    let falsely = world.verdict(invented + clean(8..<400))
    #expect(falsely.outcome == .notGoodEnough)
    #expect(
      falsely.wording.reservations == [
        "The student often falsely gives tags: litter (right in 0 of 8)."
      ])
  }

  @Test("recommends a fallback only if that gets the images of the missed tag")
  func fallback() {
    let errors = (8..<40).map { number in
      var row = world.row(number, teacher: false, student: false, confidence: 0.6)
      row.student?.text = world.answer(number + 1, litter: false)
      return row
    }
    let others = errors + clean(40..<400)
    #expect(world.verdict(missed(confidence: 0.5) + others).outcome == .needsFallback)
    #expect(world.verdict(missed(confidence: 1) + others).outcome == .notGoodEnough)
  }

  @Test(
    "notices a missed tag that the labels are too few to show, unless they side with the student")
  func labels() {
    let others = clean(8..<300, isLabeled: true) + clean(300..<600)
    let unlabeled = world.verdict(missed() + others)
    #expect(unlabeled.restsOnLabels && unlabeled.outcome == .notGoodEnough)
    let oneLabel = world.verdict(missed(0..<1, label: false) + missed(1..<8) + others)
    #expect(oneLabel.outcome == .notGoodEnough)
    #expect(
      world.verdict(missed(0..<3, label: false) + missed(3..<8) + others).outcome == .goodEnough)
  }

  @Test(
    "stays not good enough after a review, unless that sides with the student about the tag",
    arguments: [Verdict.Review.Decision.teacher, .cannotTell, .neither, .student, nil])
  func review(decision: Verdict.Review.Decision?) {
    let rows = clean(8..<1_000) + missed()
    var verdict = world.verdict(rows)
    let sample = rows.map { row in
      let student = row.student?.text ?? ""
      return Verdict.Review.Image(
        teacher: row.teacher ?? "", student: student,
        decision: row.teacher == student ? nil : decision)
    }
    verdict.review = Verdict.Review(world.task, sample)
    #expect(verdict.restsOnReview)
    #expect(verdict.outcome == (decision == .student ? .goodEnough : .notGoodEnough))
    #expect(verdict.wording.review.joined().contains("litter") == (decision != .student))
  }

  @Test("names the tags, enum values and choices that no training image has")
  func untrained() throws {
    let tags = Verdict(world.task, clean(0..<400), training: [world.answer(7, litter: false)])
    #expect(
      tags.untrainedClasses == ["tags: litter"] && tags.wording.cautions[0].contains("litter"))
    let schema = #"{"properties": {"suit": {"enum": ["clubs", "hearts"]}}}"#
    let cards = ImageTask(prompt: "?", answer: try .init(schema: Array(schema.utf8)))
    #expect(
      Verdict(cards, [], training: [#"{"suit": "clubs"}"#]).untrainedClasses == [#"suit: "hearts""#]
    )
    let produce = ImageTask(prompt: "?", answer: .choice(try Choices(["fig", "kiwi"])))
    #expect(Verdict(produce, [], training: ["fig"]).untrainedClasses == ["kiwi"])
  }
}
