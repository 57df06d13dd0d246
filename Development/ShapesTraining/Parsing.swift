public import ComdShapes

/// Splits a text into lower-case words; punctuation marks are words of their own.
public func worldTokens(of text: String) -> [String] {
  var words: [String] = []
  var word = ""
  func endWord() {
    if !word.isEmpty { words.append(word) }
    word = ""
  }
  for character in text.lowercased() {
    if character.isWhitespace {
      endWord()
    } else if character.isLetter || character.isNumber {
      word.append(character)
    } else {
      endWord()
      words.append(String(character))
    }
  }
  endWord()
  return words
}

extension Question {
  /// Parses the text of a question; nil if it matches no known wording.
  public init?(parsing text: String) {
    let words = worldTokens(of: text)[...]
    for kind in QuestionKind.allCases {
      for (number, parts) in (wordings[kind] ?? []).enumerated() {
        guard let query = match(kind, parts[...], words, filled: [:]) else { continue }
        self.init(query, wording: number)
        return
      }
    }
    return nil
  }
}

/// The query of `kind`, if `words` match `parts` with valid arguments in the blanks.
private func match(
  _ kind: QuestionKind, _ parts: ArraySlice<WordingPart>, _ words: ArraySlice<String>,
  filled: [Int: String]
) -> Query? {
  guard let part = parts.first else {
    guard words.isEmpty else { return nil }
    let arguments = kind.blanks.enumerated().compactMap { number, blank in
      filled[number].flatMap { blank[$0] }
    }
    return arguments.count == kind.blanks.count ? Query(kind, arguments) : nil
  }
  switch part {
  case .word(let word):
    guard words.first == word else { return nil }
    return match(kind, parts.dropFirst(), words.dropFirst(), filled: filled)
  case .blank(let number):
    // The longest argument has four words: `left or right of`.
    for length in 1...4 where length <= words.count {
      var filled = filled
      filled[number] = words.prefix(length).joined(separator: " ")
      let rest = words.dropFirst(length)
      if let query = match(kind, parts.dropFirst(), rest, filled: filled) { return query }
    }
    return nil
  }
}

extension QuestionKind {
  /// The blanks of this kind's wordings, in the order of their numbers.
  fileprivate var blanks: [Blank] {
    switch self {
    case .sceneName, .ground, .describe, .countAll, .anyTouch, .mostCommon, .countSigns: []
    case .sceneIs: [.scene]
    case .objectOfColour, .countColour, .remaining, .readColour, .letterOrDigit: [.colour]
    case .objectAt, .colourAt, .readAt: [.place]
    case .exists: [.thing]
    case .colourOf: [.shape]
    case .sizeOf, .describeObject, .whereIs, .rowOf, .columnOf, .touchedBy, .inside: [.reference]
    case .countShape: [.shapes]
    case .countSize: [.size]
    case .isRelated: [.reference, .relation, .reference]
    case .sideOf: [.reference, .axis, .reference]
    case .neighbour: [.relation, .reference]
    case .extreme: [.superlative]
    case .touches: [.reference, .reference]
    case .moreThan: [.colour, .colour]
    case .sameColour: [.form, .form]
    case .moved: [.reference, .motion]
    case .signColour: [.sign]
    }
  }
}

/// The arguments that fit a blank of a wording.
private struct Blank {
  private let byWords: [String: Argument]

  init(_ arguments: [Argument]) {
    byWords = Dictionary(uniqueKeysWithValues: arguments.map { ($0.words, $0) })
  }

  subscript(words: String) -> Argument? { byWords[words] }

  static let scene = Blank(SceneKind.allCases.map(Argument.scene))
  static let colour = Blank(Colour.allCases.map(Argument.colour))
  static let place = Blank(Place.all.map(Argument.place))
  static let thing = Blank(Colour.allCases.flatMap { one in Form.all.map { .thing(one, $0) } })
  static let form = Blank(Form.all.map(Argument.form))
  static let shape = Blank(Shape.allCases.map { .form(.shape($0)) })
  static let shapes = Blank(Shape.allCases.map(Argument.shapes))
  static let sign = Blank(Sign.allCases.map(Argument.sign))
  static let size = Blank(Size.allCases.map(Argument.size))
  static let relation = Blank(Direction.allCases.map(Argument.relation))
  static let motion = Blank(Direction.allCases.map(Argument.motion))
  static let superlative = Blank(Direction.allCases.map(Argument.superlative))
  static let axis = Blank(Axis.allCases.map(Argument.axis))
  static let reference = {
    let forms: [Form?] = [nil] + Form.all
    let withColour = Colour.allCases.flatMap { colour in
      forms.map { Argument.reference(Reference(colour: colour, form: $0)) }
    }
    return Blank(Form.all.map(Argument.form) + withColour)
  }()
}

/// A word or a blank of a wording.
enum WordingPart: Hashable {
  case word(String)
  case blank(Int)
}

/// The wordings of all kinds, split into parts once.
let wordings: [QuestionKind: [[WordingPart]]] = Dictionary(
  uniqueKeysWithValues: QuestionKind.allCases.map { kind in
    (kind, kind.wordings.map { $0.split(separator: " ").map(part) })
  })

private func part(_ word: Substring) -> WordingPart {
  guard word.first == "{", let number = Int(word.dropFirst().dropLast()) else {
    return .word(String(word))
  }
  return .blank(number)
}
