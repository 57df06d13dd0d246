/// Runs the statements of a template, once.
final class Interpreter {
  /// The innermost scope is last.
  private var scopes: [[String: JinjaValue]]
  private var macros: [String: Macro] = [:]
  var namespaces: [[String: JinjaValue]] = []
  private var output = ""
  private var depth = 0
  /// Every value that is computed and every name that is looked up costs its size in bytes, which
  /// limits both time and memory.
  private var budget = 2_000_000

  init(_ variables: [String: JinjaValue]) { scopes = [variables] }

  func spend(_ cost: Int) throws {
    budget -= cost
    if budget < 0 || depth > 200 { throw JinjaError("the evaluation limit was exceeded") }
  }

  /// Pays for hashing or comparing a name, and returns it.
  func charged(_ name: String) throws -> String {
    try spend(name.utf8.count)
    try name.checkMarks()
    return name
  }

  func text(of statements: [Statement]) throws -> String {
    let before = output
    defer { output = before }
    output = ""
    _ = try run(statements)
    return output
  }

  private func run(_ statements: [Statement]) throws -> Jump? {
    depth += 1
    defer { depth -= 1 }
    for statement in statements {
      do {
        try spend(8)
        if let jump = try run(statement.kind) { return jump }
      } catch let error as JinjaError {
        throw JinjaError(error.reason, line: error.line ?? statement.line)
      }
    }
    return nil
  }

  private func run(_ statement: Statement.Kind) throws -> Jump? {
    switch statement {
    case .print(let term):
      let text = try value(term).text()
      output += text
    case .choice(let condition, let body, let otherwise):
      return try run(value(condition).isTrue ? body : otherwise)
    case .loop(let names, let term, let condition, let body, let otherwise):
      let items = try value(term).elements().filter { item in
        try within(bound(names, item)) { try condition.map(value)?.isTrue ?? true }
      }
      if items.isEmpty { return try run(otherwise) }
      for (index, item) in items.enumerated() {
        var scope = try bound(names, item)
        scope["loop"] = loop(at: index, items)
        if try within(scope, { try run(body) }) == .break { break }
      }
    case .set(let names, nil, let term):
      for (name, new) in try bound(names, value(term)) { scopes[scopes.count - 1][name] = new }
    case .set(let names, let attribute?, let term):
      guard case .namespace(let index) = try value(.variable(names[0])) else {
        throw JinjaError("\(names[0]) is not a namespace")
      }
      let name = try charged(attribute)
      let new = try value(term)
      namespaces[index][name] = new
    case .macro(let name, let macro): macros[try charged(name)] = macro
    case .leave(let jump): return jump
    }
    return nil
  }

  private func loop(at index: Int, _ items: [JinjaValue]) -> JinjaValue {
    let left = items.count - index
    return .mapping([
      "index0": .integer(index), "index": .integer(index + 1), "length": .integer(items.count),
      "revindex0": .integer(left - 1), "revindex": .integer(left),
      "first": .bool(index == 0), "last": .bool(left == 1),
      "previtem": items[..<index].last ?? .undefined,
      "nextitem": items[(index + 1)...].first ?? .undefined,
    ])
  }

  private func bound(_ names: [String], _ value: JinjaValue) throws -> [String: JinjaValue] {
    try spend(16)
    for name in names { try spend(1 + name.utf8.count) }
    let values = names.count == 1 ? [value] : try value.elements()
    guard values.count == names.count else {
      throw JinjaError("expected \(names.count) values to unpack")
    }
    return Dictionary(zip(names, values)) { $1 }
  }

  private func within<Result>(_ scope: [String: JinjaValue], _ body: () throws -> Result) rethrows
    -> Result
  {
    scopes.append(scope)
    defer { scopes.removeLast() }
    return try body()
  }

  // MARK: - Expressions

  private func value(_ term: Term) throws -> JinjaValue {
    depth += 1
    defer { depth -= 1 }
    try spend(1)
    let result = try compute(term)
    try spend(result.size)
    if case .string(let text) = result { try text.checkMarks() }
    return result
  }

  private func compute(_ term: Term) throws -> JinjaValue {
    switch term {
    case .literal(let value): return value
    case .variable(let name):
      for scope in scopes.reversed() {
        if let value = scope[try charged(name)] { return value }
      }
      return .undefined
    case .list(let terms): return .list(try terms.map(value))
    case .mapping(let pairs):
      return .mapping(Dictionary(try pairs.map { (try value($0).text(), try value($1)) }) { $1 })
    case .member(let whole, let key): return try member(value(key), of: value(whole))
    case .slice(let whole, let bounds): return try slice(value(whole), bounds.map(value))
    case .not(let term): return .bool(try !value(term).isTrue)
    case .binary(let symbol, let left, let right):
      let first = try value(left)
      guard symbol == "and" || symbol == "or" else { return try apply(symbol, first, value(right)) }
      return first.isTrue == (symbol == "or") ? first : try value(right)
    case .choice(let condition, let term, let otherwise):
      return try value(value(condition).isTrue ? term : otherwise)
    case .call(.member(let whole, .literal(.string(let name))), let given),
      .filter(let name, let whole, let given):
      return try filter(charged(name), value(whole), arguments(given))
    case .call(.variable(let name), let given):
      guard let macro = macros[try charged(name)] else {
        return try function(name, arguments(given))
      }
      return try call(macro, arguments(given))
    case .call: throw JinjaError("the value is not callable")
    case .test(let name, let term, let given):
      return .bool(try test(charged(name), value(term), arguments(given)[0]))
    case .block(let body): return .string(try text(of: body))
    }
  }

  private func arguments(_ given: [Argument]) throws -> Arguments {
    var arguments = Arguments()
    for (name, term) in given {
      if let name {
        let name = try charged(name)
        let new = try value(term)
        arguments.named[name] = new
      } else {
        arguments.positional.append(try value(term))
      }
    }
    return arguments
  }

  /// A macro can access the template's variables, but not those of its caller.
  private func call(_ macro: Macro, _ arguments: Arguments) throws -> JinjaValue {
    let before = scopes
    defer { scopes = before }
    scopes = [before[0], [:]]
    for (index, (name, fallback)) in macro.parameters.enumerated() {
      try spend(8 + name.utf8.count)
      scopes[1][name] = try arguments[index, name] ?? value(fallback)
    }
    return .string(try text(of: macro.body))
  }
}

struct Arguments {
  var positional: [JinjaValue] = []
  var named: [String: JinjaValue] = [:]

  subscript(index: Int, name: String = "") -> JinjaValue? {
    positional.dropFirst(index).first ?? named[name]
  }
}
