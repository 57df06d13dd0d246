// Operators, functions, filters and tests. Python's methods are among the filters.

extension Interpreter {
  func member(_ key: JinjaValue, of whole: JinjaValue) throws -> JinjaValue {
    try spend(key.size)
    switch (whole, key) {
    case (.undefined, _): throw JinjaError("cannot read \(try key.text()) of an undefined value")
    case (.mapping(let members), .string(let name)): return members[name] ?? .undefined
    case (.namespace(let index), .string(let name)): return namespaces[index][name] ?? .undefined
    case (.list, .integer(let index)), (.string, .integer(let index)):
      let elements = try whole.elements()
      let place = index < 0 ? index + elements.count : index
      return elements.indices.contains(place) ? elements[place] : .undefined
    case _: return .undefined
    }
  }

  func slice(_ whole: JinjaValue, _ bounds: [JinjaValue]) throws -> JinjaValue {
    let elements = try whole.elements()
    let numbers = try bounds.map { $0 == .null ? nil : try $0.number() }
    let step = numbers[2] ?? 1
    let low = step > 0 ? 0 : -1
    let high = step > 0 ? elements.count : elements.count - 1
    let ends = zip(numbers, step > 0 ? [low, high] : [high, low]).map { given, fallback in
      given.map { min(max($0 < 0 ? $0 + elements.count : $0, low), high) } ?? fallback
    }
    let taken = try range(ends[0], ends[1], step).map { elements[$0] }
    guard case .string = whole else { return .list(taken) }
    return .string(try taken.map { try $0.text() }.joined())
  }

  private func range(_ start: Int, _ end: Int, _ step: Int) throws -> [Int] {
    guard step != 0 else { throw JinjaError("the step must not be 0") }
    try spend(abs(end - start))
    return Array(stride(from: start, to: end, by: step))
  }

  func apply(_ symbol: String, _ left: JinjaValue, _ right: JinjaValue) throws -> JinjaValue {
    switch (symbol, left, right) {
    case ("==", _, _): return .bool(left == right)
    case ("!=", _, _): return .bool(left != right)
    case ("~", _, _), ("+", .string, .string): return .string(try left.text() + right.text())
    case ("+", .list(let a), .list(let b)): return .list(a + b)
    case ("in", .string(let part), .string(let text)):
      return .bool(try part.isEmpty || split(text, at: part).count > 1)
    case ("in", _, _):
      let elements = try right.elements()
      // Comparing two mappings hashes the keys of either.
      try spend(elements.count * left.size)
      return .bool(elements.contains(left))
    case ("*", .string(let text), .integer(let count)):
      try spend(left.size * max(0, count))
      return .string(String(repeating: text, count: max(0, count)))
    case (_, .integer(let a), .integer(let b)):
      if let holds = ["<": a < b, ">": a > b, "<=": a <= b, ">=": a >= b][symbol] {
        return .bool(holds)
      }
      var results = ["+": a + b, "-": a - b, "*": a * b]
      if b != 0 {
        let remainder = (a % b + b) % b
        results["%"] = remainder
        results["//"] = (a - remainder) / b
      }
      // Numbers have 32 bits, so that nothing overflows.
      if let result = results[symbol], Int32(exactly: result) != nil { return .integer(result) }
    case _: break
    }
    throw JinjaError("\(symbol) cannot be applied to these values")
  }

  func function(_ name: String, _ arguments: Arguments) throws -> JinjaValue {
    switch name {
    case "raise_exception": throw JinjaError(try arguments[0]?.text() ?? name)
    case "dict": return .mapping(arguments.named)
    case "namespace":
      namespaces.append(arguments.named)
      return .namespace(namespaces.count - 1)
    case "range" where !arguments.positional.isEmpty:
      let given = try arguments.positional.map { try $0.number() }
      let all = (given.count == 1 ? [0] : []) + given + [1]
      return .list(try range(all[0], all[1], all[2]).map(JinjaValue.integer))
    case "strftime_now":
      // Prompts must not depend on the current date. This is the fallback date of Llama's
      // templates.
      let day = ["%d": "26", "%m": "07", "%b": "Jul", "%B": "July", "%Y": "2024"]
      return .string(
        day.reduce(try arguments[0]?.text() ?? "") { $0.replacing($1.key, with: $1.value) })
    case _: throw JinjaError("the function \(name) is not supported")
    }
  }

  func test(_ name: String, _ value: JinjaValue, _ other: JinjaValue?) throws -> Bool {
    let kinds: [String] =
      switch value {
      case .undefined: ["undefined", "iterable", "sequence"]
      case .null: ["none"]
      case .bool(let value): ["boolean", "number", "\(value)"]
      case .integer(let value): ["integer", "number", value % 2 == 0 ? "even" : "odd"]
      case .string: ["string", "iterable", "sequence"]
      case .list: ["iterable", "sequence"]
      case .mapping: ["mapping", "iterable", "sequence"]
      case .namespace: []
      }
    try spend(other?.size ?? 0)
    switch name {
    case "defined": return value != .undefined
    case "eq", "equalto", "==", "sameas": return value == other
    case "ne", "!=": return value != other
    case "in": return try apply("in", value, other ?? .undefined).isTrue
    case "undefined", "none", "boolean", "true", "false", "number", "integer", "float", "even",
      "odd", "string", "mapping", "iterable", "sequence":
      return kinds.contains(name)
    case _: throw JinjaError("the test \(name) is not supported")
    }
  }

  func filter(_ name: String, _ value: JinjaValue, _ arguments: Arguments) throws -> JinjaValue {
    switch name {
    case "safe": return value
    case "default":
      let replacesFalse = arguments[1, "boolean"]?.isTrue == true
      let isMissing = value == .undefined || (replacesFalse && !value.isTrue)
      return isMissing ? arguments[0] ?? .string("") : value
    case "get":
      let found = try member(arguments[0] ?? .null, of: value)
      return found == .undefined ? arguments[1] ?? .null : found
    case "length", "count": return .integer(try value.elements().count)
    case "list", "keys": return .list(try value.elements())
    case "first": return try value.elements().first ?? .undefined
    case "last": return try value.elements().last ?? .undefined
    case "reverse": return try slice(value, [.null, .null, .integer(-1)])
    case "items", "dictsort":
      return .list(try value.elements().map { .list([$0, try member($0, of: value)]) })
    case "join":
      // As a method, it belongs to the separator.
      if case .list(let parts) = arguments[0] {
        return try join(parts.map { try $0.text() }, value.text())
      }
      return try join(value.elements().map { try $0.text() }, arguments[0]?.text() ?? "")
    case "map", "sort":
      guard let key = arguments.named["attribute"] else {
        throw JinjaError("\(name) is supported only with an attribute")
      }
      let pairs = try value.elements().map { (key: try member(key, of: $0), item: $0) }
      for pair in pairs { try spend(pair.key.size) }
      return .list(
        name == "map"
          ? pairs.map(\.key)
          : try pairs.sorted { try $0.key.text().precedes($1.key.text()) }.map(\.item))
    case "select", "reject", "selectattr", "rejectattr":
      let first = name.hasSuffix("attr") ? 1 : 0
      return .list(
        try value.elements().filter { item in
          let tested = first == 0 ? item : try member(arguments[0] ?? .null, of: item)
          let holds = try arguments[first].map {
            try test(charged($0.text()), tested, arguments[first + 1])
          }
          return (holds ?? tested.isTrue) == name.hasPrefix("select")
        })
    case _: return try textFilter(name, value, arguments)
    }
  }

  private func textFilter(_ name: String, _ value: JinjaValue, _ arguments: Arguments) throws
    -> JinjaValue
  {
    func argument(_ index: Int) throws -> String { try arguments[index]?.text() ?? "" }
    var text: String { get throws { try value.text() } }
    switch name {
    case "string": return .string(try text)
    case "int": return .integer(Int(try Int32(text) ?? 0))
    case "upper": return .string(try text.uppercased())
    case "lower": return .string(try text.lowercased())
    case "capitalize":
      let scalars = try text.unicodeScalars
      return .string(
        Substring(scalars.prefix(1)).uppercased() + Substring(scalars.dropFirst()).lowercased())
    case "startswith": return .bool(try text.utf8.starts(with: argument(0).utf8))
    case "endswith":
      return .bool(try text.utf8.reversed().starts(with: argument(0).utf8.reversed()))
    case "replace":
      return try join(split(text, at: argument(0), most: arguments[2]?.number()), argument(1))
    case "split" where arguments[0] == nil:
      let words = try text.unicodeScalars.split(whereSeparator: \.properties.isWhitespace)
      return .list(words.map { .string(String($0)) })
    case "split":
      return .list(
        try split(text, at: argument(0), most: arguments[1]?.number()).map(JinjaValue.string))
    case "trim", "strip", "lstrip", "rstrip":
      let removed = try arguments[0].map { Set(try $0.text().unicodeScalars) }
      func goes(_ scalar: Unicode.Scalar) -> Bool {
        removed?.contains(scalar) ?? scalar.properties.isWhitespace
      }
      var rest = try text.unicodeScalars.drop { name != "rstrip" && goes($0) }
      while name != "lstrip", rest.last.map(goes) == true { rest = rest.dropLast() }
      return .string(String(rest))
    case _: throw JinjaError("the filter or method \(name) is not supported")
    }
  }

  private func split(_ text: String, at separator: String, most: Int? = nil) throws -> [String] {
    guard !separator.isEmpty else { throw JinjaError("the separator must not be empty") }
    try spend(text.utf8.count * (separator.utf8.count / 16))
    let most = most.flatMap { $0 < 0 ? nil : $0 } ?? .max
    return text.parts(between: separator, splitsMax: most)
  }

  private func join(_ parts: [String], _ separator: String) throws -> JinjaValue {
    try spend(parts.count * separator.utf8.count)
    return .string(parts.joined(separator: separator))
  }
}
