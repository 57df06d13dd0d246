import ComdMessages
import ComdShapes
import ComdSharedRules

extension Job {
  var role: ModelRole { label.array.role }

  /// The texts of the prompt, joined.
  var text: String {
    let parts = request.generation?.prompt.parts ?? []
    return parts.map { if case .text(let text) = $0 { text } else { "" } }.joined()
  }

  /// The lines of the prompt's numbered list, without their numbers.
  var listItems: [String] {
    text.matches(of: /(?m)\b\d+\. (.*)$/).map { String($0.1) }
  }

  var asksForPairs: Bool { text.contains(#""Answer:""#) }

  /// What competent models would reply. It depends only on the request, as a worker's reply does.
  ///
  /// The teacher's answers name their image, a third of the student's do, and the judge rewards
  /// that. The teacher's choices and an encoder's features are noisy views of a hidden value.
  var plausibleResult: GenerationResult {
    guard let request = request.generation else { preconditionFailure("a recipe only generates") }
    var random = SeededRandom(seed: address.words.0)
    var result = GenerationResult(saying: "")
    result.logprobs = [-Float(random.unit())]
    switch request.form {
    case .features(let count):
      result.features = (0..<count).map { _ in Float(hiddenValue + random.unit() - 0.5) }
    case .choice(let texts, _), .classification(let texts, _):
      let logit = Float(8 * hiddenValue + 4 * (random.unit() - 0.5))
      result.choiceLogprobs = texts.indices.map { min(0, $0 == 0 ? logit : -logit) - 0.4 }
      result.text = texts[logit >= 0 ? 0 : 1]
    case .scores, .preference:
      result.scores = fairScores
      result.text = fairScores.description
    case .text, .json, .selfTest: result.text = plausibleText(&random)
    }
    return result
  }

  /// A result of the right type that differs from `plausibleResult` wherever a recipe looks.
  var wrongResult: GenerationResult {
    var result = plausibleResult
    result.text = ["yes": "no", "no": "yes"][result.text] ?? "Where is bit \(label.index) flipped?"
    result.logprobs = [-50]
    result.choiceLogprobs = result.choiceLogprobs.map { $0 < -0.4 ? -0.68 : -0.7 }
    result.features = result.features.map { -9 * $0 }
    result.scores = result.scores.map { $0.firstHundredths > 500 ? .init(1, 10) : .init(10, 1) }
    return result
  }

  var imageName: String { madeUpWord("thing", (request.image?.words.0 ?? 0) % 100_000_000) }

  private var hiddenValue: Double { (request.image ?? Digest(words: (0, 0, 0, 0))).hiddenValue }

  private var fairScores: JudgeScores {
    let answers = text.split(separator: /Answer [12]/).suffix(2)
    let scores = answers.map { $0.contains(imageName) ? 9.0 : 2 }
    return JudgeScores(scores[0], scores[1])
  }

  private func plausibleText(_ random: inout SeededRandom) -> String {
    let words = (0..<2).map { _ in madeUpWord("word", random.below(100_000)) }
      .joined(separator: " ")
    if role == .judge { return fairScores.description }
    if asksForPairs || text.contains("the answer to each") {
      let items = listItems.indices.map { index in
        let word = madeUpWord("word", random.below(100_000))
        // A fifth of the answers are too long for a list.
        let answer = random.below(5) == 0 ? "LONG" : "\(imageName) \(word)"
        return "\(index + 1). " + (asksForPairs ? "What \(word)? Answer: " : "") + answer
      }
      return items.joined(separator: "\n")
    }
    if text.contains("yes or no") { return random.below(2) == 0 ? "yes" : "no" }
    if role == .augmentor, text.contains("numbered list") {
      let sources = text.split(separator: "\n").count { $0.first?.isNumber == true }
      let items = (1...sources).map {
        "\($0). What word\(random.below(100_000)) word\(random.below(100_000))?"
      }
      return items.joined(separator: "\n")
    }
    if text.contains("Write one question") { return "Where \(words)?" }
    return role == .teacher || random.below(3) == 0 ? "\(imageName) \(words)" : words
  }
}

extension Digest {
  /// From -1 to 1, and the same for every request about this image.
  var hiddenValue: Double {
    var random = SeededRandom(seed: words.1)
    return 2 * random.unit() - 1
  }
}

/// A word without digits, which would be read as numbers.
func madeUpWord(_ stem: String, _ number: some BinaryInteger) -> String {
  let letters = Array("bcfhjkmpqz")
  return stem + String(number).compactMap(\.wholeNumberValue).map { letters[$0] }
}

extension GenerationResult {
  init(saying text: String) {
    self.init(text: text, tokens: [1], stop: .stopToken, promptTokens: 1)
  }
}

extension Workers {
  /// Workers whose replies have nothing but a text. Nil quarantines the job.
  init(saying text: @escaping @Sendable (Job) -> String?) {
    self.init(reply: { text($0).map(GenerationResult.init(saying:)) })
  }
}

extension Job {
  /// Nil unless the job asks the judge to assess an instruction.
  var judgment: (order: PresentationOrder, attempt: Int)? {
    guard role == .judge else { return nil }
    for iteration in 1...4 {
      for order in PresentationOrder.allCases {
        let attempt = (1...3).first {
          label.array == .judgments(iteration: iteration, order: order, attempt: $0)
        }
        if let attempt { return (order, attempt) }
      }
    }
    return nil
  }

  /// A reply that makes every instruction difficult and every proposal new. The judge is always
  /// right, and no two other replies have a word in common.
  var distinctText: String {
    if role == .augmentor { return "word\(address.hex.prefix(12))?" }
    guard role == .judge else { return "word" + address.hex.prefix(12) }
    let order = judgment?.order ?? PresentationOrder(rawValue: label.index % 2)
    return order == .teacherFirst ? "9 2" : "2 9"
  }
}
