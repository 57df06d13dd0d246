import ComdDistillation
import ComdDomain
import ComdJSON

// When two answers in free text say the same.

extension ImageTask {
  /// Texts of up to this many words have to be equal.
  private static let shortWordsMax = 5
  private static let rougeLMin = 0.7
  /// One content word may differ for this many rare ones that both texts have.
  private static let rareWordsPerDifference = 5

  /// The same task, which knows the words that more than a tenth of these answers have. They are a
  /// template, or one of a few possible answers, and so no evidence that two texts agree.
  public func knowingWords(of answers: [String]) -> ImageTask {
    guard choices == nil, answers.count >= 10 else { return self }
    let counts = answers.flatMap { Set(words(of: $0)) }
      .reduce(into: [String: Int]()) { $0[$1, default: 0] += 1 }
    var task = self
    task.frequentWords = Set(counts.filter { 10 * $0.value > answers.count }.keys)
    return task
  }

  /// The number of edits that turn the answers into their references, per character of the
  /// references. Runs of whitespace count as one space, and only the first 2,000 characters are
  /// compared.
  ///
  /// - Parameter field: the field's path in the schema, which is empty for the whole answer.
  /// - Returns: nil unless the references are free text.
  func characterErrorRate(_ pairs: [(answer: String?, reference: String?)], at field: [String])
    -> Double?
  {
    func characters(_ answer: String?) -> [Character] {
      guard case .string(let text)? = answer.map({ value(of: $0, at: field) }) else { return [] }
      return Array(text.split(whereSeparator: \.isWhitespace).joined(separator: " ").prefix(2_000))
    }
    guard heads == nil else { return nil }
    let answers = pairs.map { characters($0.answer) }
    let references = pairs.map { characters($0.reference) }
    let length = references.reduce(0) { $0 + $1.count }
    if length == 0 { return nil }
    let edits = zip(answers, references).map { levenshteinDistance($0, $1) }.reduce(0, +)
    return Double(edits) / Double(length)
  }

  /// Longer texts agree if they have the same numbers and negations, and nearly the same
  /// content words in nearly the same order. If most of those are frequent, none may differ.
  func textsAgree(_ a: String, _ b: String) -> Bool {
    if comparable(a) == comparable(b) { return true }
    let texts = [a, b].map(words(of:))
    guard texts.allSatisfy({ $0.count > Self.shortWordsMax }) else { return false }
    let numbers = [a, b].map { $0.matches(of: /[-−]?\d+(?:[.,:\/]\d+)*/).map(\.output) }
    let spelled = texts.map { $0.filter(numberWords.contains) }
    let kept = texts.map { $0.filter { !stopWords.contains($0) } }
    // Each negation is represented by the words before and after it.
    let negated = kept.map { words in
      words.indices.filter { negations.contains(words[$0]) }.map {
        words[..<$0].suffix(1) + words[($0 + 1)...].prefix(1)
      }
    }
    guard numbers[0] == numbers[1], spelled[0] == spelled[1], negated[0] == negated[1] else {
      return false
    }
    let content = kept.map { $0.filter { !negations.contains($0) } }
    let own = Set(content[0])
    let other = Set(content[1])
    let rare = own.intersection(other).subtracting(frequentWords).count
    let joined = content.map { $0.joined(separator: " ") }
    return own.symmetricDifference(other).count <= rare / Self.rareWordsPerDifference
      && similarity(of: joined[0], to: joined[1]) >= Self.rougeLMin
  }
}

private func set(_ list: String) -> Set<String> { Set(words(of: list)) }

// English only: in another language, every word counts as a content word.
/// "isn't" is the words `isn` and `t`.
private let negations = set("no not never none neither nor nothing nobody without cannot t")
private let numberWords = set("zero one two three four five six seven eight nine ten eleven twelve")
private let stopWords = set(
  """
  a an the this that these those there it its s is are be isn aren do does don doesn has have can
  and of as which image photo photograph show shows depicts
  """)
