import ComdBasics

/// The fields of a record in a user's file, which is read in the lenient dialect.
extension JSONValue {
  var text: String? {
    if case .string(let text) = self { text } else { nil }
  }

  /// A string or a number, as a string: ids may be either.
  var name: String? {
    switch self {
    case .string(let text), .literal(let text): text
    case .null, .bool, .integer, .number, .array, .object: nil
    }
  }

  var list: [JSONValue]? {
    if case .array(let values) = self { values } else { nil }
  }

  /// Whether the field is present, and neither an empty list nor an empty string.
  func has(_ name: String) -> Bool {
    self[name].map { $0.list?.isEmpty != true && $0.text?.isEmpty != true } ?? false
  }

  /// The string value of a required field.
  func text(_ name: String) throws(DataProblem.Kind) -> String {
    guard let value = self[name] else { throw .missing(name) }
    guard let text = value.name else { throw .unexpected(name, "text") }
    try RecordLimit.textBytes.check(text.utf8.count)
    return text
  }

  func integer(_ name: String) throws(DataProblem.Kind) -> Int {
    guard let number = Int(try text(name)) else { throw .unexpected(name, "an integer") }
    return number
  }
}
