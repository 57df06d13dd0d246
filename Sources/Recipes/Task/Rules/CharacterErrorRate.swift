import ComdBasics
import ComdData

extension ImageTask {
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
}
