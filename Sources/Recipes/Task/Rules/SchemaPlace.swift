import ComdBasics

/// What a schema allows at one place of a document. With unions, that may be several things.
struct SchemaPlace {
  /// The schemas that a value here may match. None of them is a union, is nullable, or has checks.
  private var options: [JSONSchema] = []
  private var checks: [JSONSchema.Check] = []

  init(_ schemas: [JSONSchema]) {
    for schema in schemas { add(schema) }
  }

  private mutating func add(_ schema: JSONSchema) {
    switch schema {
    case .nullable(let other): add(other)
    case .union(let others):
      for other in others { add(other) }
    case .checked(let other, let own):
      checks += own
      add(other)
    case .any, .anyObject, .literals, .number, .string, .array, .object: options.append(schema)
    }
  }

  /// The values of the enums and consts at this place, each as its JSON text.
  var literals: [[UInt8]] {
    options.flatMap { option -> [[UInt8]] in
      if case .literals(let texts) = option { texts } else { [] }
    }
  }

  func hasLiteral(_ value: JSONValue) -> Bool { literals.contains(value.encoded(indented: false)) }

  private var properties: [JSONSchema.Property] {
    options.flatMap { option -> [JSONSchema.Property] in
      if case .object(let properties) = option { properties } else { [] }
    }
  }

  var propertyNames: [String] { Set(properties.map(\.name)).sorted() }

  /// The place of an object's member, or of a map's value.
  func member(_ name: String) -> SchemaPlace {
    var schemas = properties.filter { $0.name == name }.map(\.schema)
    for case .values(let schema) in checks { schemas.append(schema) }
    return SchemaPlace(schemas)
  }

  func member(at path: [String]) -> SchemaPlace { path.reduce(self) { $0.member($1) } }

  /// The place of an array's items.
  var item: SchemaPlace {
    var schemas: [JSONSchema] = []
    for case .array(let item, _) in options { schemas.append(item) }
    for case .prefix(let first) in checks { schemas += first }
    return SchemaPlace(schemas)
  }

  /// Whether an array at this place cannot be a set: it is a tuple, or it has at least as many
  /// items as its enum has values, like a ranking or the squares of a board.
  var isSequence: Bool {
    for case .prefix in checks { return true }
    for case .array(.literals(let values), let count) in options
    where count.lowerBound >= values.count {
      return true
    }
    return false
  }
}

extension ImageTask {
  /// The place of a whole answer. Without a schema, it has no options.
  var root: SchemaPlace {
    guard case .json(let schema, _) = answer else { return SchemaPlace([]) }
    return SchemaPlace([schema])
  }
}
