public import ComdBasics
public import ComdChat
import ComdData
public import ComdMessages
import Foundation

/// One prompt that is asked about every image, and the type of its answer.
public struct ImageTask: Hashable, Sendable {
  public enum AnswerType: Hashable, Sendable {
    case text
    case choice(Choices)
    /// `source` is the schema's JSON text, as models are sent it.
    case json(JSONSchema, source: String)
  }

  public var prompt: String
  public var answer: AnswerType
  /// The token limit of an answer.
  public var maxTokens: Int

  public static let defaultMaxTokens = 256

  public init(prompt: String, answer: AnswerType, maxTokens: Int = defaultMaxTokens) {
    self.prompt = prompt
    self.answer = answer
    self.maxTokens = maxTokens
  }

  public var choices: Choices? { if case .choice(let choices) = answer { choices } else { nil } }
  public var schema: String? { if case .json(_, let source) = answer { source } else { nil } }

  /// The heads of a classifier for this task, or nil if no classifier can learn it.
  public var heads: ClassHeads? {
    switch answer {
    case .text: nil
    case .choice(let choices): ClassHeads(choices: choices.names)
    case .json(let schema, _): ClassHeads(schema)
    }
  }

  /// The task for a model with this chat template or, without one, for a classifier.
  ///
  /// - Parameter isFineTuned: the model was fine-tuned on this task. It then writes the choices as
  ///   they are, and only the tokens that tell them apart have to be scored.
  public func prompt(in template: ChatTemplate?, _ precision: Precision, isFineTuned: Bool = false)
    -> TaskPrompt
  {
    let form: ReplyForm =
      switch (answer, template) {
      case (.text, _): .text
      case (.json(_, let source), _): .json(schema: source)
      case (.choice(let choices), nil), (.choice(let choices), .messages?):
        .classification(choices.names, lead: "")
      case (.choice(let choices), let template?):
        isFineTuned
          ? template.choice(of: choices.names)
          : .classification(choices.spellings, lead: template.answerLead)
      }
    var text = prompt
    // The PyTorch engine does not constrain decoding, so a model has to be told the schema.
    if template == .transformers, !isFineTuned, let schema = form.schema {
      text += "\n" + instructionToFollow(schema: schema)
    }
    return TaskPrompt(
      text: text, form: form, maxTokens: maxTokens, template: template, precision: precision)
  }
}

extension ImageTask: Codable {
  private enum CodingKeys: String, CodingKey {
    case prompt, choices, schema
    case maxTokens = "max_new_tokens"
  }

  /// - Throws: `DecodingError`, `Choices.Invalid` or `SchemaError`.
  public init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    try self.init(
      prompt: fields.decode(String.self, forKey: .prompt),
      answer: AnswerType(
        choices: fields.decodeIfPresent([String].self, forKey: .choices),
        schema: fields.decodeIfPresent(String.self, forKey: .schema)),
      maxTokens: fields.decode(Int.self, forKey: .maxTokens))
    guard ClosedRange.tokens.contains(maxTokens) else {
      throw DecodingError.dataCorruptedError(
        forKey: .maxTokens, in: fields, debugDescription: "it is out of range")
    }
  }

  public func encode(to encoder: any Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(prompt, forKey: .prompt)
    try fields.encodeIfPresent(choices?.names, forKey: .choices)
    try fields.encodeIfPresent(schema, forKey: .schema)
    try fields.encode(maxTokens, forKey: .maxTokens)
  }
}

extension ImageTask.AnswerType {
  /// The answer is free text, unless there are choices or a schema.
  init(choices: [String]?, schema: String?) throws {
    if let choices {
      self = .choice(try Choices(choices))
    } else if let schema {
      try self.init(schema: Array(schema.utf8))
    } else {
      self = .text
    }
  }

  /// Reads a file with a JSON Schema for the answers.
  ///
  /// - Throws: `SchemaError` if it is unreadable, or as `init(schema:)`.
  public init(schemaFile path: String) throws(SchemaError) {
    try self.init(schema: JSONSchema.contents(ofFile: path))
  }

  /// Reads a JSON Schema for the answers.
  ///
  /// - Throws: `SchemaError` for invalid JSON or an unsupported keyword.
  public init(schema bytes: [UInt8]) throws(SchemaError) {
    let document = try JSONSchema.read(file: bytes).document
    let source = String(decoding: strictSchema(document).encoded(indented: false), as: UTF8.self)
    self = .json(try JSONSchema(text: source), source: source)
  }
}

/// A model's valid answer to a task.
public struct TaskAnswer: Hashable, Sendable {
  /// What a student is trained to write: free text, a choice, or a JSON document.
  public var text: String
  /// The probability of the choice, or of the least probable token; nil without logprobs.
  public var confidence: Double?
  /// The probability of each choice. It is empty if they are unknown.
  public var probabilities: [Double] = []
  /// Whether the reply reached the token limit. A JSON document is complete even then.
  public var isTruncated = false
  /// Whether calibration has put this choice in the place of the model's own.
  public var isCorrected = false
}

// MARK: - Reading answers

extension ImageTask {
  /// The answer in a model's reply; nil if it has none of the task's type, or is a refusal.
  ///
  /// - Parameter prior: from `Choices.prior(from:)`; nil leaves the model's bias in place.
  public func answer(in reply: GenerationResult, prior: [Double]? = nil) -> TaskAnswer? {
    if let choices, choices.isDistribution(reply.choiceLogprobs) {
      let all = choices.probabilities(reply.choiceLogprobs, prior: prior)
      let own = choices.ownChoice(in: reply)
      let best = prior == nil ? own : all.indices.reduce(own) { all[$1] > all[$0] ? $1 : $0 }
      return TaskAnswer(
        text: choices.names[best], confidence: all[best], probabilities: all,
        isCorrected: best != own)
    }
    guard let text = withoutReasoning(reply.text).flatMap(canonical) else { return nil }
    if self.answer == .text, isRefusal(text) { return nil }
    var answer = TaskAnswer(
      text: text, confidence: reply.logprobs.min().map { PortableMath.exp(Double($0)) })
    answer.isTruncated = reply.stop.isTruncated
    return answer
  }

  /// The confidence of a model that is not fine-tuned on the task. It has none for a schema: its
  /// least probable token is one that the schema has forced on it.
  public func zeroShotConfidence(of answer: TaskAnswer) -> Double? {
    schema == nil ? answer.confidence : nil
  }

  /// A label or a reply as `TaskAnswer.text`; nil if it is not of the task's type.
  public func canonical(_ text: String) -> String? {
    switch answer {
    case .text: trimmed(text).isEmpty ? nil : trimmedAnswer(text)
    case .choice(let choices): matchingChoice(text, among: choices.names).map { choices.names[$0] }
    case .json(let schema, _): schema.canonical(text)
    }
  }

  /// An answer's text as a member of a JSON document.
  public func value(of text: String) -> JSONValue {
    guard schema != nil, let document = try? JSONParser.parse(Array(text.utf8), .strict) else {
      return .string(text)
    }
    return document
  }
}

// MARK: - Comparing answers

extension ImageTask {
  /// Whether two answers agree; JSON documents do if all their fields agree. Choices and the values
  /// of enums have to be equal, at any depth. Free text is compared by `ReferenceAnswer`, and does
  /// not agree if only a reader could tell, because a task has no judge.
  public func agree(_ a: String, _ b: String) -> Bool {
    choices == nil ? agree(value(of: a), value(of: b), at: root) : a == b
  }

  /// Whether two answers do not `agree`, although a reader might find that they do.
  public func isUndecided(_ a: String, _ b: String) -> Bool {
    choices == nil && !agree(a, b)
      && agree(value(of: a), value(of: b), at: root, acceptsUndecided: true)
  }

  /// Whether an answer is free text that says more than rules can compare.
  func isLongText(_ text: String) -> Bool {
    choices == nil && schema == nil && !ReferenceAnswer(text, to: prompt).isShort
  }

  /// For each top-level field of a JSON reference, whether an answer agrees in it; nil if only a
  /// reader could tell.
  public func agreementByField(_ answer: String, _ reference: String) -> [(String, Bool?)] {
    guard case .object(let members) = value(of: reference) else { return [] }
    let document = value(of: answer)
    return members.map { member in
      guard let own = document.member(member.name) else { return (member.name, false) }
      let place = root.member(member.name)
      if agree(own, member.value, at: place) { return (member.name, true) }
      return (
        member.name, agree(own, member.value, at: place, acceptsUndecided: true) ? nil : false
      )
    }
  }

  /// The paths of the schema's properties that are not objects themselves; empty without any.
  var fields: [[String]] {
    func paths(_ schema: JSONSchema) -> [[String]] {
      guard case .object(let properties) = schema else { return [[]] }
      return properties.flatMap { property in paths(property.schema).map { [property.name] + $0 } }
    }
    guard case .json(let schema, _) = answer else { return [] }
    return paths(schema).filter { !$0.isEmpty }
  }

  /// The names of the schema's fields, in the order of `fieldValues`; none without a schema.
  public var fieldNames: [String] { fields.map { $0.joined(separator: ".") } }

  /// Each field of an answer as `name: value`; the answer itself if it has no fields.
  public func fieldValues(of text: String) -> [String] {
    let values = fields.map { field in
      let value = value(of: text, at: field).encoded(indented: false)
      return field.joined(separator: ".") + ": " + String(decoding: value, as: UTF8.self)
    }
    return values.isEmpty ? [text] : values
  }

  func value(of text: String, at field: [String]) -> JSONValue {
    field.reduce(value(of: text)) { $0.member($1) ?? .null }
  }

  func agree(_ a: JSONValue, _ b: JSONValue, at place: SchemaPlace, acceptsUndecided: Bool = false)
    -> Bool
  {
    func agree(_ a: JSONValue, _ b: JSONValue, at place: SchemaPlace) -> Bool {
      self.agree(a, b, at: place, acceptsUndecided: acceptsUndecided)
    }
    switch (a, b) {
    case (.string(let text), .string(let other)):
      if text.utf8.elementsEqual(other.utf8) { return true }
      if place.hasLiteral(a) || place.hasLiteral(b) { return false }
      let reference =
        schema == nil ? ReferenceAnswer(other, to: prompt) : ReferenceAnswer(field: other)
      let match = reference.match(text)
      return match == .same || match == .undecided && acceptsUndecided
    case (.object(let members), .object(let others)):
      return members.count == others.count
        && members.allSatisfy { member in
          b.member(member.name).map { agree(member.value, $0, at: place.member(member.name)) }
            == true
        }
    case (.array(let items), .array(let others)):
      let item = place.item
      // Tags have no order; numbers, such as coordinates, have one.
      if !place.isSequence, let tags = tagCounts(items, at: item),
        let otherTags = tagCounts(others, at: item)
      {
        return tags == otherTags
      }
      return items.elementsEqual(others) { agree($0, $1, at: item) }
    default: return a == b
    }
  }

  /// An item of an array of strings, in the form in which it is compared.
  private enum ComparedTag: Hashable {
    case literal([UInt8])
    case text(String)
  }

  /// How often each item occurs; nil unless all are strings.
  private func tagCounts(_ items: [JSONValue], at place: SchemaPlace) -> [ComparedTag: Int]? {
    var tags: [ComparedTag] = []
    for item in items {
      guard case .string(let text) = item else { return nil }
      tags.append(place.hasLiteral(item) ? .literal(Array(text.utf8)) : .text(comparable(text)))
    }
    return occurrences(of: tags)
  }
}
