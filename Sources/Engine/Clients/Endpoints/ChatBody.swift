import ComdBasics
import ComdMessages
import Foundation

extension Message<String> {
  /// The message in a request. Its images are data URLs.
  fileprivate var json: JSONValue {
    if case .text(let text)? = parts.first, parts.count == 1 {
      return ["content": .string(text), "role": .string(role.rawValue)]
    }
    let content = parts.map { part -> JSONValue in
      switch part {
      case .text(let text): ["text": .string(text), "type": "text"]
      case .image(let url): ["image_url": ["url": .string(url)], "type": "image_url"]
      }
    }
    return ["content": .array(content), "role": .string(role.rawValue)]
  }
}

/// How scores and logprobs are requested, depending on the features that the server supports.
enum ScoreRequest: Int, Comparable {
  /// The request asks for top logprobs, from which expected scores are computed.
  case probabilities
  /// The request has a JSON schema and asks for logprobs. The schema forces scores from a model
  /// that would otherwise write a preamble, or no scores at all.
  case schemaAndProbabilities
  case schema
  /// This is for a task at a server that has logprobs, but no `response_format`.
  case probabilitiesWithoutSchema
  case plain

  /// The form of request that is tried first for a format of reply.
  init(first form: ReplyForm) {
    if form == .instructions {
      self = .schema
    } else {
      self = form.responseSchema == nil ? .probabilities : .schemaAndProbabilities
    }
  }

  var hasSchema: Bool { self == .schema || self == .schemaAndProbabilities }
  var hasProbabilities: Bool { self != .schema && self != .plain }

  static func < (a: ScoreRequest, b: ScoreRequest) -> Bool { a.rawValue < b.rawValue }

  /// The key under which a server's refusal of this request is stored. It includes the schema,
  /// because a server may refuse one schema and take another.
  func name(for form: ReplyForm) -> String {
    "\(self) " + (form == .text ? "text" : form.responseSchema ?? "scores")
  }

  /// The next, more widely supported fallback; nil if it would not change the request.
  func simpler(for form: ReplyForm) -> ScoreRequest? {
    switch form {
    case .instructions: self == .plain ? nil : .plain
    case .scores: self == .schema ? .plain : ScoreRequest(rawValue: rawValue + 1)
    case .classification, .json: ScoreRequest(rawValue: rawValue + 1)
    case .preference, .choice: hasProbabilities ? .schema : nil
    case .text, .features, .selfTest: hasProbabilities ? .plain : nil
    }
  }
}

/// The sampling parameters that a server takes. Hosted APIs refuse some, depending on the model.
struct RequestParameters: Equatable {
  private var refused: Set<String>
  private var accepted: Set<String> = []
  /// How many alternatives to each token are requested for a constrained reply.
  private(set) var topLogprobs = RequestParameters.topLogprobsMax
  /// OpenAI's limit, which is also vLLM's default.
  static let topLogprobsMax = 20
  /// The parameters that a server may refuse.
  static let names = ["max_tokens", "top_p", "seed", "temperature"]

  init(refused: Set<String> = []) { self.refused = refused }

  /// Tells the user how requests change once a parameter has been refused.
  static func change(without name: String) -> String {
    name == "max_tokens" ? "with `max_completion_tokens`" : "without `\(name)`"
  }

  /// The parameters that change the result of this request, without those that the server has
  /// refused.
  func members(for sampling: Sampling) -> [String: JSONValue] {
    let limit = refused.contains("max_tokens") ? "max_completion_tokens" : "max_tokens"
    var members = [limit: number(sampling.maxTokens), "temperature": number(sampling.temperature)]
    if sampling.temperature > 0 {
      // Several servers accept only 31-bit seeds.
      members["top_p"] = number(sampling.topP)
      members["seed"] = number(Int(sampling.seed & 0x7fff_ffff))
    }
    return members.filter { !refused.contains($0.key) }
  }

  mutating func accept(_ sent: Set<String>) { accepted.formUnion(sent) }

  /// Stops sending the parameter that an error message names, unless the server has accepted it
  /// before: then only its value is wrong.
  ///
  /// - Returns: that parameter; nil if sending the request again would not help.
  mutating func refuse(oneOf sent: Set<String>, namedIn message: String) -> String? {
    let message = message.lowercased().replacing("_", with: "")
    let words = Set(message.split { !$0.isLetter && $0 != "-" })
    // Without a token limit that the server knows, an answer could cost any amount.
    let isUnknown = message.contains(/maxcompletiontokens|support|unknown|unrecognized|permitted/)
    let refusable = isUnknown ? Self.names : Self.names.filter { $0 != "max_tokens" }
    let name = refusable.first { name in
      let isNamed = words.contains(name.replacing("_", with: "")[...])
      return isNamed && sent.contains(name) && !accepted.contains(name)
    }
    if let name { refused.insert(name) }
    return name
  }

  /// Lowers `topLogprobs` to the limit that an error message states, as in "`top_logprobs` must be
  /// less than or equal to 5". If it only names the parameter, 5 is tried, the lowest usual limit.
  ///
  /// - Returns: whether the limit is now lower than `sent`.
  mutating func lowerTopLogprobs(below sent: Int, asIn message: String) -> Bool {
    let message = message.lowercased()
    guard let name = message.firstRange(of: "logprobs") else { return false }
    // Neither `gpt-5` nor `4.1` is a number here.
    let words = message[name.upperBound...].replacing(/\b0-/, with: " ")
      .split { !$0.isLetter && !$0.isNumber && !"-._".contains($0) }
    let stated = words.compactMap { Int($0.trimmingCharacters(in: ["."])) }
    let guessed = message.contains(/top_?logprobs/) ? [5] : []
    func highest(_ limits: [Int]) -> Int? { limits.filter { 0 < $0 && $0 < sent }.max() }
    guard let limit = highest(stated) ?? highest(guessed) else { return false }
    topLogprobs = min(topLogprobs, limit)
    return true
  }
}

/// The body of `POST /chat/completions`.
struct ChatBody {
  var json: Data
  /// The token limit in the body, or nil if it has none.
  var maxTokens: Int?
  /// The sampling parameters that comd has chosen, and not `extra_body`.
  var parameters: Set<String>
  /// The value of `top_logprobs`, if comd has chosen one.
  var topLogprobs: Int?
}

func chatBody(
  _ request: GenerationRequest, to endpoint: ChatEndpoint, _ scores: ScoreRequest,
  _ parameters: RequestParameters, image: (Digest) throws -> String
) throws -> ChatBody {
  var sampling = request.sampling
  // The JSON is longer than two numbers.
  if case .scores = request.form, scores.hasSchema {
    sampling.maxTokens = max(sampling.maxTokens, 64)
  }
  var parts = request.prompt.parts
  if let instruction = request.form.instruction,
    let last = parts.lastIndex(where: { if case .text = $0 { true } else { false } }),
    case .text(let text) = parts[last]
  {
    parts[last] = .text(text + "\n" + instruction)
  }
  let messages = Message.list(from: parts.map { SamplePart($0, trained: false) })
  var options: [String: JSONValue] = [:]
  if case .object(let members) = try JSONParser.parse(Array(endpoint.options.utf8), .strict) {
    for member in members { options[member.name] = member.value }
  }
  var body = parameters.members(for: sampling)
  if options["max_completion_tokens"]?.integerValue != nil { body["max_tokens"] = nil }
  let chosen = Set(body.keys).subtracting(options.keys)
  body["model"] = .string(endpoint.model)
  body["stream"] = .bool(false)
  body["messages"] = .array(try messages.map { try $0.message.mapImages(image).json })
  if scores.hasProbabilities, options["logprobs"] ?? .bool(true) == .bool(true) {
    // Free text needs no alternatives, but llama.cpp returns 20 by default and no logprobs for 0.
    body["logprobs"] = .bool(true)
    body["top_logprobs"] = number(request.form.allowedCount == 0 ? 1 : parameters.topLogprobs)
  }
  if scores.hasSchema, let schema = request.form.responseSchema {
    body["response_format"] = responseFormat("answer", schema: .literal(schema))
  } else if scores.hasSchema, case .scores = request.form {
    body["response_format"] = responseFormat("scores", schema: scoresSchema)
  }
  for (name, value) in options { body[name] = value == .null ? nil : value }
  let json = JSONValue.members(body.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
  return ChatBody(
    json: Data(json.encoded(indented: false)),
    maxTokens: (body["max_tokens"] ?? body["max_completion_tokens"])?.integerValue,
    parameters: chosen,
    topLogprobs: options["top_logprobs"] == nil ? body["top_logprobs"]?.integerValue : nil)
}

private func number(_ value: Int) -> JSONValue { .integer(Int64(value)) }

private func number(_ value: Double) -> JSONValue {
  Int(exactly: value).map(number) ?? .number(value)
}

private func responseFormat(_ name: String, schema: JSONValue) -> JSONValue {
  [
    "json_schema": ["name": .string(name), "schema": schema, "strict": .bool(true)],
    "type": "json_schema",
  ]
}

/// Two integer scores, with the keys that `parseJudgment` expects.
private var scoresSchema: JSONValue {
  let score: JSONValue = [
    "maximum": number(scoreScale.upperBound), "minimum": number(scoreScale.lowerBound),
    "type": "integer",
  ]
  return [
    "additionalProperties": .bool(false), "properties": ["answer_1": score, "answer_2": score],
    "required": .array(["answer_1", "answer_2"]), "type": "object",
  ]
}
