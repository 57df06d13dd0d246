import ComdMessages
import ComdPlatform
import Foundation

/// What a value looks like to the command line and to Python.
package enum ValueForm: String, Sendable {
  case boolean, integer, number, text, path, texts, paths, mapping
  /// Two numbers, such as a range.
  case pair
  /// A number or a word, such as `512` or `auto`.
  case integerOrText = "integer or text"
}

/// Reads, validates and writes the values of one type. A flag's value is read like a string in a
/// config file.
struct ValueType<Value: Sendable>: Sendable {
  var form: ValueForm
  /// The valid values, for error messages and the reference.
  var allowed: String
  /// All valid values, if they are few.
  var words: [String] = []
  /// Returns nil for an invalid value, which it has reported to the reader.
  var read: @Sendable (ValueReader) -> Value?
  /// The inverse of `read`.
  var write: @Sendable (Value) -> WrittenValue
  /// Adds the value of a repeated flag to an earlier one; nil if the later value replaces it.
  var combine: (@Sendable (Value, Value) -> Value)?
}

extension ValueType {
  /// A type whose values are written as one scalar.
  static func scalar(
    _ form: ValueForm, _ allowed: String, parse: @escaping @Sendable (String) -> Value?,
    write: @escaping @Sendable (Value) -> WrittenValue = { .plain("\($0)") }
  ) -> Self {
    Self(
      form: form, allowed: allowed,
      read: { reader in
        if let value = reader.written.text.flatMap(parse) { return value }
        reader.refuse(allowed: allowed)
        return nil
      }, write: write)
  }

  /// One of some values, each of which has a name.
  static func oneOf(_ values: [Value], name: @escaping @Sendable (Value) -> String) -> Self {
    let names = values.map(name)
    var type = scalar(
      .text, "one of: " + names.joined(separator: ", "),
      parse: { text in values.first { name($0) == text } }, write: { .plain(name($0)) })
    type.words = names
    return type
  }

  /// This type, or a word such as `auto` that stands for nil.
  func or(_ word: String) -> ValueType<Value?> { or(word) { $0 == word } }

  /// The same, for a word that has several spellings.
  func or(_ word: String, isSpelled: @escaping @Sendable (String) -> Bool) -> ValueType<Value?> {
    let allowed = "\(word), or \(allowed)"
    return ValueType<Value?>(
      form: form, allowed: allowed, words: words.isEmpty ? [] : [word] + words,
      read: { reader in
        if reader.written.text.map(isSpelled) == true { return .some(nil) }
        let attempt = ValueReader(
          written: reader.written, key: reader.key, origin: reader.origin, log: ProblemLog())
        if let value = read(attempt) { return .some(value) }
        reader.refuse(allowed: allowed)
        return nil
      }, write: { $0.map(write) ?? .plain(word) })
  }

  /// A list of this type.
  func list(count: ClosedRange<Int> = 0...Int.max, allowed: String) -> ValueType<[Value]> {
    ValueType<[Value]>(
      form: .texts, allowed: allowed,
      read: { reader in
        guard let items = reader.items, count.contains(items.count) else {
          reader.refuse(allowed: allowed)
          return nil
        }
        let values = items.compactMap(read)
        return values.count == items.count ? values : nil
      }, write: { .list($0.map(write)) })
  }
}

extension ValueType where Value: CaseIterable & RawRepresentable<String> {
  static var oneOf: Self { oneOf(Array(Value.allCases)) { $0.rawValue } }
}

extension ValueType<Bool> {
  static let boolean = scalar(.boolean, "true or false", parse: { Bool(yaml: $0) })
}

// MARK: - Numbers

extension ValueType<Int> {
  static func integer(_ range: ClosedRange<Int>) -> Self {
    scalar(
      .integer, "an integer from \(range.lowerBound) to \(range.upperBound)",
      parse: { text in Int(yaml: text).flatMap { range.contains($0) ? $0 : nil } })
  }
}

extension ValueType<UInt64> {
  static let seed = scalar(
    .integer, "an integer from 0 to \(UInt64.max)", parse: { UInt64(yaml: $0) })
}

extension ValueType<Double> {
  static func number(_ range: ClosedRange<Double>) -> Self {
    number("a number from \(range.lowerBound) to \(range.upperBound)") { range.contains($0) }
  }

  static func number(above lower: Double, to upper: Double) -> Self {
    number("a number above \(lower), at most \(upper)") { $0 > lower && $0 <= upper }
  }

  static func number(from lower: Double, below upper: Double) -> Self {
    number("a number from \(lower), below \(upper)") { $0 >= lower && $0 < upper }
  }

  /// A fraction that is written as a percentage.
  static let percentage = scalar(
    .text, "a percentage from 0 % to 100 %, like 1 %",
    parse: { text in
      if Double(yaml: text) == 0 { return 0 }
      guard text.hasSuffix("%") else { return nil }
      return Double(yaml: text.dropLast().trimmingCharacters(in: .whitespaces)).flatMap {
        (0...100).contains($0) ? $0 / 100 : nil
      }
    }, write: { .plain(String(format: "%.15g %%", $0 * 100)) })

  private static func number(_ allowed: String, isValid: @escaping @Sendable (Double) -> Bool)
    -> Self
  {
    scalar(
      .number, allowed, parse: { text in Double(yaml: text).flatMap { isValid($0) ? $0 : nil } })
  }
}

extension ValueType<Duration> {
  static let timeout = time(.milliseconds(100) ... .seconds(86_400))

  static func time(_ range: ClosedRange<Duration>) -> Self {
    scalar(
      .text,
      "a duration from \(range.lowerBound.written) to \(range.upperBound.written), like 250ms, 10s "
        + "or 2m",
      parse: { text in Duration(written: text).flatMap { range.contains($0) ? $0 : nil } },
      write: { .plain($0.written) })
  }
}

// MARK: - Texts and paths

extension ValueType<String> {
  static let text = checkedText("a non-empty string") { !$0.allSatisfy(\.isWhitespace) }

  /// A name that is safe in file names, tables and addresses.
  static let name = checkedText("1 to 64 letters, digits, '.', '_' or '-', no '.' first") { text in
    let fits = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    return fits && (1...64).contains(text.utf8.count) && !text.hasPrefix(".")
  }

  static let path = fileOrFolder(mustExist: true)

  static func checkedText(_ allowed: String, isValid: @escaping @Sendable (String) -> Bool) -> Self
  {
    scalar(.text, allowed, parse: { isValid($0) ? $0 : nil }, write: { .quoted($0) })
  }

  /// A file or a folder. The value is its absolute path.
  static func fileOrFolder(mustExist: Bool) -> Self {
    Self(
      form: .path, allowed: "a path",
      read: { reader in
        guard let path = reader.written.text, !path.isEmpty else {
          reader.refuse(allowed: "a path")
          return nil
        }
        if path.prefixMatch(of: /https?:\/\//) != nil {
          reader.refuse(allowed: "a path", shownAs: RedactedURL(path).description)
          return nil
        }
        if mustExist { reader.requireFile(path) }
        return reader.resolved(path)
      }, write: { .quoted($0) })
  }
}

extension ValueType<[String]> {
  /// One path, or a list of them.
  static let paths = Self(
    form: .paths, allowed: "a path, or a list of paths",
    read: { reader in
      let path = ValueType<String>.path
      if reader.items == nil { return path.read(reader).map { [$0] } }
      return path.list(allowed: "a list of paths").read(reader)
    }, write: { .list($0.map(WrittenValue.quoted)) },
    combine: { earlier, later in earlier + later.filter { !earlier.contains($0) } })
}
