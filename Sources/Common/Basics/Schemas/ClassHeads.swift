/// Answers as classes: what the heads of a classifier mean.
///
/// A list of choices is one head. A schema has one head for each enum, boolean and small range of
/// integers, with one more class if it may be null, and one head for each member of a set of enums.
public struct ClassHeads: Hashable, Sendable {
  public struct Head: Hashable, Sendable {
    /// The path of a field, like `card.suit`, or of a set's member, like `tags.red`.
    public let name: String
    /// The label of each class.
    public let labels: [String]
  }

  /// The shape of an answer. Values are JSON texts.
  private indirect enum Part: Hashable, Sendable {
    case choice
    case oneOf([[UInt8]])
    case subset([[UInt8]], count: ClosedRange<Int>)
    case object([Member])
  }

  private struct Member: Hashable, Sendable {
    var property: JSONSchema.Property
    var part: Part
  }

  /// A wider range of integers is a number to be read or counted, and not a set of classes.
  private static let integersMax = 32
  /// The most classes of all heads together.
  public static let classesMax = 4_096
  /// The name of the head of an answer without fields.
  public static let wholeAnswer = "answer"

  public let heads: [Head]
  private let root: Part

  /// The number of classes of each head.
  public var sizes: [Int] { heads.map(\.labels.count) }

  /// The label of each class of each head, such as `suit: hearts`. For a list of choices, it is
  /// only the choice.
  public var labels: [String] {
    heads.flatMap { head in head.labels.map { root == .choice ? $0 : "\(head.name): \($0)" } }
  }

  public init(choices: [String]) {
    heads = [Head(name: Self.wholeAnswer, labels: choices)]
    root = .choice
  }

  /// Returns nil if a part of the schema is not made of classes, as a string is not.
  public init?(_ schema: JSONSchema) {
    var heads: [Head] = []
    func label(_ value: [UInt8]) -> String {
      if case .string(let text)? = try? JSONParser.parse(value, .strict) { return text }
      return String(decoding: value, as: UTF8.self)
    }
    func part(_ schema: JSONSchema, at path: [String]) -> Part? {
      if let values = Self.values(of: schema) {
        let name = path.isEmpty ? Self.wholeAnswer : path.joined(separator: ".")
        heads.append(Head(name: name, labels: values.map(label)))
        return .oneOf(values)
      }
      switch schema {
      // Arrays of numbers have an order, and may repeat a value.
      case .array(.literals(let values), let count)
      where values.allSatisfy({ $0.starts(with: "\"".utf8) }) && count.lowerBound < values.count:
        heads += values.map {
          Head(name: (path + [label($0)]).joined(separator: "."), labels: ["false", "true"])
        }
        return .subset(values, count: count)
      case .checked(let array, [.unique]): return part(array, at: path)
      case .object(let properties):
        let members = properties.compactMap { property in
          part(property.schema, at: path + [property.name]).map {
            Member(property: property, part: $0)
          }
        }
        return members.count == properties.count ? .object(members) : nil
      default: return nil
      }
    }
    guard let root = part(schema, at: []),
      (1...Self.classesMax).contains(heads.reduce(0) { $0 + $1.labels.count })
    else { return nil }
    self.heads = heads
    self.root = root
  }

  private static func values(of schema: JSONSchema) -> [[UInt8]]? {
    switch schema {
    case .literals(let texts): texts
    case .number(let range) where range.decimals == 0 && range.units.count <= integersMax:
      range.units.map { Array(String($0).utf8) }
    case .nullable(let other):
      values(of: other).map { $0.filter { $0 != Array("null".utf8) } + [Array("null".utf8)] }
    default: nil
    }
  }

  /// How the heads make up an answer, for programs that read the heads without the schema.
  ///
  /// A part of an answer has one of three forms, and the parts take the heads in their order:
  /// - `{"one_of": [values]}` is one head, whose classes are the values.
  /// - `{"subset": [values], "min": 0, "max": 2}` is a head for each value: absent, then present.
  /// - `{"fields": {name: part}}` is an object.
  public var layout: JSONValue {
    func parsed(_ values: [[UInt8]]) -> JSONValue {
      .array(values.map { (try? JSONParser.parse($0, .strict)) ?? .null })
    }
    func layout(of part: Part) -> JSONValue {
      switch part {
      case .choice: ["one_of": .array(heads[0].labels.map(JSONValue.string))]
      case .oneOf(let values): ["one_of": parsed(values)]
      case .subset(let values, let count):
        [
          "subset": parsed(values), "min": .integer(Int64(count.lowerBound)),
          "max": .integer(Int64(min(count.upperBound, values.count))),
        ]
      case .object(let members):
        ["fields": .members(members.map { ($0.property.name, layout(of: $0.part)) })]
      }
    }
    return layout(of: root)
  }

  /// The class of each head; nil unless the answer is a choice or a document of the schema.
  public func classes(of answer: String) -> [Int]? {
    func classes(_ part: Part, _ value: JSONValue?) -> [Int?] {
      switch (part, value) {
      case (.choice, _): [heads[0].labels.firstIndex(of: answer)]
      case (.oneOf(let values), let value?): [values.firstIndex(of: value.encoded(indented: false))]
      case (.subset(let values, _), .array(let items)?):
        values.map { value in items.contains { $0.encoded(indented: false) == value } ? 1 : 0 }
      case (.object(let members), let value?):
        members.flatMap { classes($0.part, value.member($0.property.name)) }
      default: [nil]
      }
    }
    let found = classes(root, try? JSONParser.parse(Array(answer.utf8), .strict))
    return found.contains(nil) ? nil : found.compactMap(\.self)
  }

  /// The answer with this class for each head. It is nil if a class does not exist, or if the
  /// schema does not allow the combination, such as too many members of a set.
  public func answer(withClasses classes: [Int]) -> String? {
    guard classes.count == heads.count else { return nil }
    let logprobs = zip(sizes, classes).map { size, chosen in
      (0..<size).map { $0 == chosen ? Float(0) : -1 }
    }
    let text = answer(logprobs).text
    return self.classes(of: text) == classes ? text : nil
  }

  /// The most probable answer, as constrained decoding would write it, and its logprob if the heads
  /// are independent. The first class wins a tie.
  ///
  /// - Parameter logprobs: for each head, one for each class.
  public func answer(_ logprobs: [[Float]]) -> (text: String, logprob: Double) {
    precondition(logprobs.map(\.count) == sizes, "one logprob for each class expected")
    var remaining = logprobs[...]
    var total = 0.0
    func best() -> Int {
      let head = remaining.removeFirst()
      let index = head.indices.reduce(0) { head[$1] > head[$0] ? $1 : $0 }
      total += Double(head[index])
      return index
    }
    func written(_ part: Part) -> [UInt8] {
      switch part {
      case .choice: return Array(heads[0].labels[best()].utf8)
      case .oneOf(let values): return values[best()]
      case .subset(let values, let count):
        let own = values.map { _ in remaining.removeFirst() }
        let logOdds = own.map { $0[1] - $0[0] }
        let size = min(max(logOdds.count { $0 > 0 }, count.lowerBound), count.upperBound)
        let chosen = values.indices.sorted { logOdds[$0] > logOdds[$1] }.prefix(size).sorted()
        for index in values.indices { total += Double(own[index][chosen.contains(index) ? 1 : 0]) }
        return "[".utf8 + Array(chosen.map { values[$0] }.joined(separator: comma)) + "]".utf8
      case .object(let members):
        let texts = members.map { $0.property.key + written($0.part) }
        return "{".utf8 + Array(texts.joined(separator: comma)) + "}".utf8
      }
    }
    let text = String(decoding: written(root), as: UTF8.self)
    return (text, total)
  }
}
