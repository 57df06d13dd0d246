enum Token: Equatable {
  case text(String)
  /// A name, an operator, or the beginning or end of a tag.
  case word(String)
  case literal(JinjaValue)
}

/// Splits a template into tokens, and removes white space around tags.
struct Lexer {
  private var rest: ArraySlice<Character>
  private var line = 1
  private var tokens: [(token: Token, line: Int)] = []
  private var isAtLineStart = true

  init(_ source: String) {
    rest = source.map { $0 == "\r\n" || $0 == "\r" ? "\n" : $0 }[...]
    if rest.last == "\n" { rest.removeLast() }
  }

  mutating func read() throws -> [(token: Token, line: Int)] {
    while !rest.isEmpty {
      let beginsLine = isAtLineStart
      var text = ""
      while !rest.isEmpty, !(rest.first == "{" && ["{", "%", "#"].contains(rest.dropFirst().first))
      {
        text.append(try next())
      }
      let opening = ["{{", "{%", "{#"].first { skip($0) }
      if skip("-") {
        while text.last?.isWhitespace == true { text.removeLast() }
      } else if !skip("+"), opening == "{%" || opening == "{#" {
        let indent = text.reversed().prefix { $0 != "\n" }
        if indent.allSatisfy(\.isWhitespace), beginsLine || text.contains("\n") {
          text.removeLast(indent.count)
        }
      }
      if !text.isEmpty { tokens.append((.text(text), line)) }
      if let opening { try tag(opening) }
    }
    return tokens
  }

  private mutating func tag(_ opening: String) throws {
    if opening == "{#" {
      while try !close("#}") { _ = try next() }
      return
    }
    let closing = opening == "{{" ? "}}" : "%}"
    tokens.append((.word(opening), line))
    var braces = 0
    while true {
      _ = try take(while: \.isWhitespace)
      if braces == 0, try close(closing) { return tokens.append((.word(closing), line)) }
      let token = try token()
      if token == .word("{") { braces += 1 }
      if token == .word("}") { braces -= 1 }
      tokens.append((token, line))
    }
  }

  private mutating func close(_ closing: String) throws -> Bool {
    if skip("-" + closing) {
      _ = try take(while: \.isWhitespace)
      return true
    }
    guard skip(closing) else { return skip("+" + closing) }
    if closing != "}}", rest.first == "\n" { _ = try next() }
    return true
  }

  private mutating func token() throws -> Token {
    if let pair = ["==", "!=", "<=", ">=", "//"].first(where: { skip($0) }) { return .word(pair) }
    let name = try take { $0.isLetter || $0.isNumber || $0 == "_" }
    if let number = Int32(name) { return .literal(.integer(Int(number))) }
    if !name.isEmpty { return .word(name) }
    let first = try next()
    guard first == "'" || first == "\"" else { return .word(String(first)) }
    var text = ""
    while case let character = try next(), character != first {
      text += character == "\\" ? try escaped() : String(character)
    }
    return .literal(.string(text))
  }

  private mutating func escaped() throws -> String {
    let letter = try next()
    if let digits = ["x": 2, "u": 4, "U": 8][letter],
      let scalar = UInt32(String(rest.prefix(digits)), radix: 16).flatMap(Unicode.Scalar.init)
    {
      rest = rest.dropFirst(digits)
      return String(scalar)
    }
    let known: [Character: String] = [
      "n": "\n", "t": "\t", "r": "\r", "\\": "\\", "'": "'", "\"": "\"", "\n": "",
    ]
    return known[letter] ?? "\\\(letter)"
  }

  private mutating func next() throws -> Character {
    guard let character = rest.popFirst() else {
      throw JinjaError("unclosed tag", line: line)
    }
    isAtLineStart = character == "\n"
    if isAtLineStart { line += 1 }
    return character
  }

  private mutating func take(while belongs: (Character) -> Bool) throws -> String {
    var text = ""
    while rest.first.map(belongs) == true { text.append(try next()) }
    return text
  }

  private mutating func skip(_ text: String) -> Bool {
    guard rest.starts(with: text) else { return false }
    rest = rest.dropFirst(text.count)
    isAtLineStart = false
    return true
  }
}
