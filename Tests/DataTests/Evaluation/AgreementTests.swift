import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@Suite("The agreement with a reference answer")
struct AgreementTests {
  @Test(
    "is about the answer, whether it is bare or in a sentence",
    arguments: [
      ("How many cups are there?", "I can count **3** cups.", "three", "I can count **4** cups."),
      ("Is it raining?", "No, the street is dry.", "No.", "Yes, the street is dry."),
      ("Regnet es?", "Nein, die Straße ist trocken.", "nein", "Ja."),
      ("Pleut-il ?", "Non, la rue est sèche.", "Non", "Oui."),
      ("¿Llueve?", "Sí, la calle está mojada.", "sí", "No."),
      ("下雨了吗？", "是的，街道是湿的。", "是", "没有。"),
      ("What color is the car?", "Red", "The car is red.", "The car is not red."),
      ("Is it in the left or the right half?", "left", "Left half.", "left or right"),
      (
        "What is on the sofa?", "A cat is lying on the sofa.", "the cat",
        "A dog is lying on the sofa."
      ),
      ("What floats?\nA. a stone\nB. dry wood", "B. dry wood", "B", "A"),
      ("What does the sign say?", "The sign says \"No Parking\".", "no parking", "Parking"),
      ("Well?", "猫", " 猫", "狗"), ("Well?", "left", "Left", ""),
    ])
  func short(question: String, reference: String, right: String, wrong: String) {
    let answer = ReferenceAnswer(reference, to: question)
    #expect(answer.match(right) == .same && answer.match(wrong) == .different)
  }

  @Test("is found in an unknown language if a reply only adds words of the question")
  func restatement() {
    let reference = ReferenceAnswer("Эта машина красная.", to: "Какого цвета эта машина?")
    #expect(reference.match("красная") == .same && reference.match("не красная") != .same)
  }

  @Test(
    "is not given for a bound, or for an admission of ignorance",
    arguments: [
      ("How many cups are there?", "3", "More than 3."), ("Is it raining?", "no", "No idea."),
      ("How many cups are there?", "0", "No one can tell."),
    ])
  func evasive(question: String, reference: String, answer: String) {
    #expect(ReferenceAnswer(reference, to: question).match(answer) != .same)
  }

  @Test(
    "is left to a reader for a long answer, whatever the words of the question",
    arguments: [
      "Describe the scene.", "Write alt text for this photo.", "What does the image say to you?",
      "How many things can you tell me?", "Is a caption possible?",
    ])
  func long(question: String) {
    let caption = ReferenceAnswer("Two dogs run over a wide field to a red barn.", to: question)
    #expect(
      !caption.isShort && caption.match("two dogs run over the wide field to a red barn") == .same)
    #expect(caption.match("Two dogs sleep on a sofa.") == .undecided)
    #expect(caption.match("A pair of dogs races toward a barn.") == .undecided)
  }

  @Test("is not given for another ending of a single word, which may be a misread text")
  func endings() {
    #expect(ReferenceAnswer("HOTEL", to: "Read the word.").match("hotels") == .undecided)
    #expect(ReferenceAnswer("gray", to: "Read the word.").match("Grey") == .same)
  }

  @Test("needs a judge for a description, but not for a short answer with an explanation")
  func isShort() {
    #expect(
      ReferenceAnswer("No, the street is dry and the sky clear.", to: "Is it raining?").isShort)
    #expect(!ReferenceAnswer("A red cat sleeps on the warm sofa.", to: "Describe it.").isShort)
    #expect(!ReferenceAnswer("一只红色的猫在温暖的沙发上睡觉", to: "请描述图片。").isShort)
  }

  @Test(
    "ignores the teacher's reasoning, and is undefined without an answer",
    arguments: [
      ("<think>Not blue.</think>red", "red"), ("<think>red", nil), (" \n", nil),
      ("I'm sorry, I can't help with that.", nil), ("I don't see an image attached.", nil),
    ])
  func reasoning(text: String, expected: String?) {
    let reply = GenerationResult(text: text, tokens: [], stop: .stopToken, promptTokens: 0)
    #expect(ReferenceAnswer(reply, to: "Which color?")?.text == expected)
  }

  @Test("is computed for any text", .timeLimit(.minutes(20)))
  func randomTexts() throws {
    let pairs = try LabeledPair.read("development.tsv")
    let words = pairs.flatMap { ($0.question + " " + $0.reference).split(separator: " ") }
    let odd: [Substring] = [
      "\n", "**", ":", "'", "-", "\u{301}", "9,", "hundred", "千", "\"", "or", "?",
    ]
    var random = SeededRandom(seed: 1)
    func text() -> String {
      (0..<random.below(9)).map { _ in
        random.below(3) == 0 ? odd[random.below(odd.count)] : words[random.below(words.count)]
      }.joined(separator: random.below(4) == 0 ? "" : " ")
    }
    for _ in 0..<5_000 {
      let question = random.below(2) == 0 ? text() : pairs[random.below(pairs.count)].question
      let reference = ReferenceAnswer(text(), to: question)
      _ = reference.isShort
      _ = reference.match(text())
      #expect(reference.match(reference.text) == .same)
    }
  }
}

/// A row of a table in `Tests/Fixtures/Agreement`.
private struct LabeledPair {
  var language: String
  var isShort: Bool
  var agrees: Bool
  var question: String
  var reference: String
  var match: AnswerMatch

  static func read(_ name: String) throws -> [LabeledPair] {
    let table = try String(contentsOfFile: fixture("Agreement/" + name), encoding: .utf8)
    return table.split(separator: "\n").dropFirst().map { line in
      let cells = line.split(separator: "\t").map { String($0).replacing("\\n", with: "\n") }
      return LabeledPair(
        language: cells[0], isShort: cells[1] == "short", agrees: cells[2] == "agree",
        question: cells[3], reference: cells[4],
        match: ReferenceAnswer(cells[4], to: cells[3]).match(cells[5]))
    }
  }
}

@Suite("The agreement of invented, model-labelled pairs of answers")
struct LabeledPairTests {
  /// Many of the short answers come with further details, which leaves them to the judge. The
  /// limits on that share only keep it from rising.
  @Test(
    "is rarely wrong, and decides about half of the pairs with a short answer",
    arguments: [("development.tsv", 0.02, 0.48), ("held-out.tsv", 0.05, 0.56)])
  func rates(table: String, falseDisagreementMax: Double, undecidedMax: Double) throws {
    let pairs = try LabeledPair.read(table)
    func rate(among isIncluded: (LabeledPair) -> Bool, of match: AnswerMatch) -> Double {
      let included = pairs.filter(isIncluded)
      return Double(included.count { $0.match == match }) / Double(included.count)
    }
    let falseAgreement = rate(among: { !$0.agrees }, of: .same)
    let falseDisagreement = rate(among: \.agrees, of: .different)
    let undecided = rate(among: \.isShort, of: .undecided)
    print("\(table): \(pairs.count) pairs, \(falseAgreement), \(falseDisagreement), \(undecided)")
    #expect(pairs.count >= 100 && Set(pairs.map(\.language)).count >= 5)
    #expect(falseAgreement <= 0.01)
    #expect(falseDisagreement <= falseDisagreementMax)
    #expect(undecided <= undecidedMax)
  }
}
