import ComdDatasets
import ComdDistillation
public import ComdDomain

/// The teacher's answer to an instruction, with which other answers are compared without a judge.
public struct TeacherAnswer: Sendable {
  /// `expectedAnswer` counts spaces, which some scripts do not have.
  private static let shortWordsMax = 6

  /// Without the teacher's reasoning.
  public let text: String
  /// Whether it is a choice, a number or a few words, so that no judge is needed.
  public let isShort: Bool
  private let questionWords: Set<String>
  private let expected: ExpectedAnswer?

  public init(_ text: String, to question: String) {
    self.text = text
    questionWords = Set(words(of: question))
    let choices = ChoiceQuestion(question)?.choices.map { String($0.dropFirst(3)) }
    let hasFewWords = words(of: text).count <= Self.shortWordsMax
    let short = hasFewWords || choices != nil ? expectedAnswer(text, to: question) : nil
    isShort = short != nil
    expected = Self.conclusion(of: text, choices: choices) ?? short
  }

  /// Nil if the teacher has no reply, or one without an answer.
  public init?(_ reply: GenerationResult?, to question: String) {
    guard let text = reply.flatMap({ withoutReasoning($0.text) }), !trimmed(text).isEmpty else {
      return nil
    }
    self.init(text, to: question)
  }

  /// Whether another answer is simply right or wrong.
  public var isGradable: Bool { expected != nil }

  /// How far another answer agrees with this one, from 0 to 1.
  ///
  /// If this one is gradable, that is 0 or 1. Otherwise it is the ROUGE-L of the content words,
  /// without those that both answers repeat from the question: "There are three cups on the table"
  /// has nothing in common with "There are five cups on the table".
  public func agreement(of answer: String) -> Double {
    if trimmed(answer) == trimmed(text) { return 1 }
    if case .exact = expected, differsOnlyInPhrasing(answer) { return 1 }
    if let expected { return grade(answer, for: expected) == .credit(1) ? 1 : 0 }
    let both = [answer, text].map(contentWords)
    let repeated = questionWords.intersection(both[0]).intersection(both[1])
    let own = both.map { $0.filter { !repeated.contains($0) } }
    return own.allSatisfy(\.isEmpty) ? rougeL(both[0], both[1]) : rougeL(own[0], own[1])
  }

  /// Whether one answer only adds words of the question to the other, as "The car is red" does to
  /// "red". If the question offers the answer, only one word may be added: "left half" is "left",
  /// but "left or right" is not.
  private func differsOnlyInPhrasing(_ answer: String) -> Bool {
    func isFiller(_ token: String) -> Bool {
      token.allSatisfy(\.isLetter) && contentWords(of: token).isEmpty
    }
    let both = [answer, text].map { reply in
      normalised(reply).split(separator: " ").map(String.init).filter { !isFiller($0) }
    }
    let own = both.map { $0.filter { !questionWords.contains($0) } }
    if own.allSatisfy(\.isEmpty) {
      let addsOneWord = !both[1].isEmpty && both[0].count == both[1].count + 1
      return addsOneWord && Set(both[1]).isSubset(of: both[0]) && !answer.contains(",")
    }
    let isNested = Set(both[0]).isSubset(of: both[1]) || Set(both[1]).isSubset(of: both[0])
    return isNested && own[0] == own[1]
  }

  /// The chosen letter or the opening yes or no of an answer, which may go on to explain it.
  private static func conclusion(of text: String, choices: [String]?) -> ExpectedAnswer? {
    if let choices {
      let letter = chosenLetter(in: answerText(of: text), choices: choices)
      return letter.map { .choice(letter: $0, choices: choices) }
    }
    let opening = normalised(String(text.prefix { !",.!\n".contains($0) }))
    return ["yes": true, "no": false][opening].map { .yesNo($0) }
  }
}
