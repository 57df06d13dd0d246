import ComdMessages

/// Derives a `ChatTemplate` from a model's Jinja template: renders conversations whose messages are
/// markers, and extracts the parts between the markers.
///
/// User and model text therefore never passes through Jinja and cannot inject special tokens.
struct TemplateExtractor {
  typealias Message = (role: String, content: String)

  /// The Jinja template cannot be represented as a `ChatTemplate`.
  enum Mismatch: String, Error, CustomStringConvertible {
    case order = "it does not render each message once, in order"
    case noStop = "it emits no special token after an answer"
    case irregular = "the formatting of a message depends on the other messages"

    var description: String { rawValue }
  }

  /// The placeholder for an image, in messages and in the rendered text.
  static let image = "\u{E000}"
  /// Separates two adjacent text parts in a message.
  static let nextPart = "\u{E005}"
  private let system = "\u{E001}"
  private let question = "\u{E002}"
  private let answer = "\u{E003}"
  private let next = "\u{E004}"

  /// If false, a newline separates images from their question, as in LLaVA.
  let showsImages: Bool
  /// Adds the generation prompt if the last message is the user's.
  let render: ([Message]) throws -> String
  /// Splits a string at special tokens.
  let split: (String) -> [PromptPart]

  /// - Throws: `Mismatch`, and what `render` throws.
  func template() throws -> ChatTemplate {
    let asked = try gaps([question])
    let answered = try gaps([question, answer])
    let continued = try gaps([question, answer, next])
    let ending = split(answered[2])
    guard let place = ending.firstIndex(where: \.isSpecial) else { throw Mismatch.noStop }
    let lead = String(answered[1].dropFirst(asked[1].count))
    guard answered[1] == asked[1] + lead, !split(lead).contains(where: \.isSpecial) else {
      throw Mismatch.irregular
    }
    var extracted = ChatTemplate(
      name: ChatTemplate.ownName, stop: [ending[place]].spelled, opening: [], question: [],
      questionEnd: split(asked[1]), earlierQuestionEnd: parts(continued[1].dropLast(lead.count)),
      answerLead: lead, answerTail: Array(ending[..<place]).spelled,
      nextTurn: Array(split(continued[2]).dropFirst(place + 1)),
      trims: try render(messages([" \(question) "])) == render(messages([question])))
    var common = asked[0].count
    if showsImages {
      let images = Self.image + Self.image
      let first = try gaps([images + question])
      common = zip(asked[0], first[0]).prefix { $0 == $1 }.count
      extracted.imagesFirst = .init(
        before: parts(first[0].dropFirst(common)), between: split(first[1]), after: split(first[2]))
      extracted.imagesLast = (try? gaps([question + images])).map {
        .init(
          before: split($0[1]), between: split($0[2]), after: parts($0[3].dropLast(asked[1].count)))
      }
      let later = try gaps([question, answer, Self.image + next])
      extracted.nextTurnWithImage = Array(split(later[2]).dropFirst(place + 1))
      extracted.betweenTexts = try gaps([question + Self.nextPart + next])[1]
    }
    extracted.withoutSystem = parts(asked[0].prefix(common))
    extracted.textLead = parts(asked[0].dropFirst(common))
    extracted.system = (try? gaps([question], system: system)).map {
      .init(before: split($0[0]), after: parts($0[1].dropLast(asked[0].count - common)))
    }
    try check(extracted)
    return extracted
  }

  /// Compares the result with the Jinja template, on longer conversations than it was extracted
  /// from.
  private func check(_ extracted: ChatTemplate) throws {
    let image = Self.image
    var questions = [["Who?", "Where?", "Why?"]]
    if showsImages {
      questions += [
        ["\(image)Who?", "Where?", "Why?"], ["Who?\(image)", "Where?", "Why?"],
        ["This\(image)or\(image)that?", "\(image)Where?", "Why\(Self.nextPart)so?\(image)"],
      ]
    }
    for system in extracted.system == nil ? [""] : ["", "Be brief."] {
      for asked in questions {
        let texts = messages([asked[0], "A dog.", asked[1], "Here.", asked[2]], system: system)
        let own = extracted.prompt(
          texts.map { .init(role: .init(rawValue: $0) ?? .user, parts: Self.parts(of: $1)) })
        guard own.parts.spelled == split(try render(texts)).spelled else {
          throw Mismatch.irregular
        }
      }
    }
  }

  /// Splits the content of a message at `image` and `nextPart`.
  static func parts(of content: String) -> [ComdMessages.Message<Digest>.Part] {
    let texts = content.split(separator: Character(image), omittingEmptySubsequences: false).map {
      $0.split(separator: Character(nextPart)).map {
        ComdMessages.Message<Digest>.Part.text(String($0))
      }
    }
    return Array(texts.joined(separator: [.image(Digest(words: (0, 0, 0, 0)))]))
  }

  private func parts(_ text: Substring) -> [PromptPart] { split(String(text)) }

  /// - Parameter texts: alternating user and assistant messages.
  private func messages(_ texts: [String], system: String = "") -> [Message] {
    let turns: [Message] = texts.enumerated().map { ($0 % 2 == 0 ? "user" : "assistant", $1) }
    return system.isEmpty ? turns : [("system", system)] + turns
  }

  /// The rendered text before each marker, and after the last.
  private func gaps(_ texts: [String], system: String = "") throws -> [String] {
    let rendered = try render(messages(texts, system: system))
    let marks = (system + texts.joined()).filter { String($0) != Self.nextPart }
    guard rendered.filter({ marks.contains($0) }) == marks else { throw Mismatch.order }
    return rendered.split(omittingEmptySubsequences: false) { marks.contains($0) }.map(String.init)
  }
}

extension PromptPart {
  fileprivate var isSpecial: Bool { if case .special = self { true } else { false } }
}

extension [PromptPart] {
  /// The parts as the text that a chat template would render.
  var spelled: String {
    map { part in
      switch part {
      case .text(let text), .special(let text): text
      case .image: TemplateExtractor.image
      }
    }.joined()
  }
}
