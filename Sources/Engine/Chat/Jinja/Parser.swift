struct Statement {
  enum Kind {
    case print(Term)
    case choice(Term, [Statement], otherwise: [Statement])
    case loop([String], in: Term, where: Term?, [Statement], otherwise: [Statement])
    case set([String], attribute: String?, Term)
    case macro(String, Macro)
    case leave(Jump)
  }

  var kind: Kind
  var line: Int
}

enum Jump: String { case `break`, `continue` }

struct Macro {
  var parameters: [(name: String, fallback: Term)]
  var body: [Statement]
}

typealias Argument = (name: String?, value: Term)

/// An expression.
indirect enum Term {
  case literal(JinjaValue)
  case variable(String)
  case list([Term])
  case mapping([(Term, Term)])
  case member(Term, Term)
  /// Start, end and step.
  case slice(Term, [Term])
  case not(Term)
  case binary(String, Term, Term)
  case choice(Term, Term, otherwise: Term)
  case call(Term, [Argument])
  case filter(String, Term, [Argument])
  case test(String, Term, [Argument])
  /// The rendered output of a block of statements.
  case block([Statement])
}

/// Recursive descent.
final class Parser {
  private var rest: ArraySlice<(token: Token, line: Int)>
  /// The depth of the syntax tree being built; each operator of a chain adds one level.
  private var depth = 0

  init(_ tokens: [(token: Token, line: Int)]) { rest = tokens[...] }

  func template() throws -> [Statement] { try block(until: []).body }

  /// Reads up to one of these tags, and its name.
  private func block(until ends: [String]) throws -> (body: [Statement], end: String) {
    var body: [Statement] = []
    while let (token, line) = rest.popFirst() {
      if case .text(let text) = token {
        body.append(Statement(kind: .print(.literal(.string(text))), line: line))
      } else if token == .word("{{") {
        body.append(Statement(kind: .print(try term()), line: line))
        try expect("}}")
      } else {
        let tag = try name()
        if ends.contains(tag) { return (body, tag) }
        body.append(Statement(kind: try nested { try statement(tag) }, line: line))
        try expect("%}")
      }
    }
    if let end = ends.last { throw failure(end) }
    return (body, "")
  }

  private func body(until ends: String...) throws -> (body: [Statement], end: String) {
    try expect("%}")
    return try block(until: ends)
  }

  /// Reads all but the last `%}`.
  private func statement(_ tag: String) throws -> Statement.Kind {
    if let jump = Jump(rawValue: tag) { return .leave(jump) }
    switch tag {
    case "if":
      let condition = try term()
      let first = try body(until: "elif", "else", "endif")
      var otherwise = first.end == "else" ? try body(until: "endif").body : []
      if first.end == "elif", let line = rest.first?.line {
        otherwise = [Statement(kind: try nested { try statement("if") }, line: line)]
      }
      return .choice(condition, first.body, otherwise: otherwise)
    case "for":
      let names = try list(until: "in", name)
      let values = try binary(0)
      let filter = skip("if") ? try term() : nil
      let first = try body(until: "else", "endfor")
      let otherwise = first.end == "else" ? try body(until: "endfor").body : []
      return .loop(names, in: values, where: filter, first.body, otherwise: otherwise)
    case "set":
      var names = [try name()]
      while skip(",") { names.append(try name()) }
      let attribute = skip(".") ? try name() : nil
      return .set(
        names, attribute: attribute, try skip("=") ? term() : .block(body(until: "endset").body))
    case "macro":
      let macro = try name()
      try expect("(")
      let parameters = try list(until: ")") {
        (try name(), skip("=") ? try term() : Term.literal(.undefined))
      }
      return .macro(macro, Macro(parameters: parameters, body: try body(until: "endmacro").body))
    case "generation": return .print(.block(try body(until: "endgeneration").body))
    case _: throw JinjaError("the tag \(tag) is not supported here", line: rest.first?.line)
    }
  }

  // MARK: - Expressions

  /// The binary operators, from the lowest precedence to the highest.
  private static let operators = [
    ["or"], ["and"], ["==", "!=", "<", ">", "<=", ">=", "in", "not"], ["+", "-"], ["~"],
    ["*", "/", "//", "%"],
  ]

  private func term() throws -> Term {
    try nested {
      let value = try binary(0)
      guard skip("if") else { return value }
      return .choice(
        try binary(0), value, otherwise: skip("else") ? try term() : .literal(.undefined))
    }
  }

  private func binary(_ level: Int) throws -> Term {
    if level == Self.operators.count { return try nested(postfix) }
    if level == 2, skip("not") { return .not(try nested { try binary(level) }) }
    return try nested {
      var left = try binary(level + 1)
      while let symbol = Self.operators[level].first(where: skip) {
        depth += 1
        if symbol == "not" { try expect("in") }
        let right = try binary(level + 1)
        left = symbol == "not" ? .not(.binary("in", left, right)) : .binary(symbol, left, right)
      }
      return left
    }
  }

  private func postfix() throws -> Term {
    if skip("-") { return .binary("-", .literal(.integer(0)), try nested(postfix)) }
    var value = try primary()
    while let symbol = [".", "[", "(", "|", "is"].first(where: skip) {
      depth += 1
      value = try nested {
        switch symbol {
        case ".": .member(value, .literal(try literal() ?? .string(name())))
        case "[": try index(of: value)
        case "(": .call(value, try arguments())
        case "|": .filter(try name(), value, skip("(") ? try arguments() : [])
        case _: try skip("not") ? .not(test(of: value)) : test(of: value)
        }
      }
    }
    return value
  }

  private func test(of value: Term) throws -> Term {
    let test = try name()
    if skip("(") { return .test(test, value, try arguments()) }
    let takesOne = ["eq", "equalto", "ne", "sameas", "in"].contains(test)
    return .test(test, value, takesOne ? [(nil, try primary())] : [])
  }

  private func index(of value: Term) throws -> Term {
    var parts: [Term] = []
    repeat {
      parts.append(
        [.word(":"), .word("]")].contains(rest.first?.token) ? .literal(.null) : try term())
    } while skip(":")
    try expect("]")
    return parts.count == 1 ? .member(value, parts[0]) : .slice(value, parts + [.literal(.null)])
  }

  private func primary() throws -> Term {
    if let first = literal() {
      guard case .string(var text) = first else { return .literal(first) }
      while let more = literal() { text += try more.text() }
      return .literal(.string(text))
    }
    if skip("[") { return .list(try list(until: "]", term)) }
    if skip("{") {
      return .mapping(
        try list(until: "}") {
          let key = try term()
          try expect(":")
          return (key, try term())
        })
    }
    if skip("(") {
      let first = try term()
      if skip(",") { return .list([first] + (try list(until: ")", term))) }
      try expect(")")
      return first
    }
    let word = try name()
    let constants: [String: JinjaValue] = [
      "true": .bool(true), "false": .bool(false), "none": .null,
    ]
    return constants[word.lowercased()].map(Term.literal) ?? .variable(word)
  }

  private func arguments() throws -> [Argument] {
    try list(until: ")") {
      let label = rest.dropFirst().first?.token == .word("=") ? try name() : nil
      if label != nil { try expect("=") }
      return (label, try term())
    }
  }

  // MARK: - Tokens

  private func nested<Result>(_ read: () throws -> Result) throws -> Result {
    let before = depth
    defer { depth = before }
    depth += 1
    guard depth < 150 else { throw JinjaError("nested too deeply", line: rest.first?.line) }
    return try read()
  }

  private func list<Element>(until end: String, _ read: () throws -> Element) throws -> [Element] {
    var elements: [Element] = []
    while !skip(end) {
      elements.append(try read())
      if rest.first?.token != .word(end) { try expect(",") }
    }
    return elements
  }

  private func literal() -> JinjaValue? {
    guard case .literal(let value) = rest.first?.token else { return nil }
    rest.removeFirst()
    return value
  }

  private func name() throws -> String {
    guard case .word(let word) = rest.first?.token,
      word.first?.isLetter == true || word.first == "_"
    else { throw failure("a name") }
    rest.removeFirst()
    return word
  }

  private func skip(_ word: String) -> Bool {
    rest.first?.token == .word(word) && rest.popFirst() != nil
  }

  private func expect(_ word: String) throws { if !skip(word) { throw failure(word) } }

  private func failure(_ expected: String) -> JinjaError {
    JinjaError("expected \(expected)", line: rest.first?.line)
  }
}
