import Domain
import Foundation

extension Message<String> {
  /// The message in a request. Its images are data URLs.
  fileprivate var json: [String: Any] {
    if case .text(let text)? = parts.first, parts.count == 1 {
      return ["role": role.rawValue, "content": text]
    }
    let content = parts.map { part -> [String: Any] in
      switch part {
      case .text(let text): ["type": "text", "text": text]
      case .image(let url): ["type": "image_url", "image_url": ["url": url]]
      }
    }
    return ["role": role.rawValue, "content": content]
  }
}

/// How scores and logprobs are requested, depending on the features that the server supports.
enum ScoreRequest: Int, Comparable {
  /// With top logprobs, from which expected scores are computed.
  case probabilities
  /// With a JSON schema and logprobs. This forces scores from a model that would otherwise write a
  /// preamble, or no scores at all.
  case schemaAndProbabilities
  case schema
  /// For a task at a server that has logprobs, but no `response_format`.
  case probabilitiesWithoutSchema
  case plain

  /// What is tried first.
  init(first form: ReplyForm) {
    self = form.responseSchema == nil ? .probabilities : .schemaAndProbabilities
  }

  var hasSchema: Bool { self == .schema || self == .schemaAndProbabilities }
  var hasProbabilities: Bool { self != .schema && self != .plain }

  static func < (a: ScoreRequest, b: ScoreRequest) -> Bool { a.rawValue < b.rawValue }

  /// The next, more widely supported fallback; nil if it would not change the request.
  func simpler(for form: ReplyForm) -> ScoreRequest? {
    switch form {
    case .scores: self == .schema ? .plain : ScoreRequest(rawValue: rawValue + 1)
    case .classification, .json: ScoreRequest(rawValue: rawValue + 1)
    case .preference, .choice: hasProbabilities ? .schema : nil
    case .text, .features: hasProbabilities ? .plain : nil
    }
  }
}

/// The body of `POST /chat/completions`, and its token limit (nil if it has none).
func chatBody(
  _ request: GenerationRequest, to endpoint: ChatEndpoint, _ scores: ScoreRequest,
  image: (Digest) throws -> String
) throws -> (json: Data, maxTokens: Int?) {
  let sampling = request.sampling
  var parts = request.prompt.parts
  if let instruction = request.form.instruction,
    let last = parts.lastIndex(where: { if case .text = $0 { true } else { false } }),
    case .text(let text) = parts[last]
  {
    parts[last] = .text(text + "\n" + instruction)
  }
  let messages = Message.list(from: parts.map { SamplePart($0, trained: false) })
  var body: [String: Any] = [
    "model": endpoint.model,
    "messages": try messages.map { try $0.message.mapImages(image).json },
    "max_tokens": sampling.maxTokens, "temperature": sampling.temperature,
    "top_p": sampling.topP,
    // Several servers accept only 31-bit seeds.
    "seed": Int(sampling.seed & 0x7fff_ffff), "stream": false,
  ]
  let options =
    try JSONSerialization.jsonObject(with: Data(endpoint.options.utf8)) as? [String: Any] ?? [:]
  if scores.hasProbabilities, options["logprobs"].map({ $0 as? Bool == true }) ?? true {
    // Free text needs no alternatives, but llama.cpp returns 20 by default and no logprobs for 0.
    (body["logprobs"], body["top_logprobs"]) = (true, request.form.allowedCount == 0 ? 1 : 20)
  }
  if case .scores = request.form, scores.hasSchema {
    body["response_format"] = scoresFormat
    // The JSON is longer than two numbers.
    body["max_tokens"] = max(sampling.maxTokens, 64)
  }
  let schema = scores.hasSchema ? request.form.responseSchema : nil
  if schema != nil {
    let named: [String: Any] = ["name": "answer", "strict": true, "schema": schemaMark]
    body["response_format"] = ["type": "json_schema", "json_schema": named]
  }
  for (name, value) in options {
    body[name] = value is NSNull ? nil : value
  }
  var json = try JSONSerialization.data(
    withJSONObject: body, options: [.sortedKeys, .withoutEscapingSlashes])
  if let schema, let mark = json.range(of: Data(#""schema":"\#(schemaMark)""#.utf8)) {
    json.replaceSubrange(mark, with: (#""schema":"# + schema).utf8)
  }
  return (json, (body["max_tokens"] ?? body["max_completion_tokens"]) as? Int)
}

/// Stands for a task's schema while the body is serialized, which would sort its properties.
private let schemaMark = "SCHEMA"

/// Two integer scores, with the keys that `parseJudgement` expects.
private var scoresFormat: [String: Any] {
  let score: [String: Any] = [
    "type": "integer", "minimum": scoreScale.lowerBound, "maximum": scoreScale.upperBound,
  ]
  let schema: [String: Any] = [
    "type": "object", "properties": ["answer_1": score, "answer_2": score],
    "required": ["answer_1", "answer_2"], "additionalProperties": false,
  ]
  return [
    "type": "json_schema", "json_schema": ["name": "scores", "strict": true, "schema": schema],
  ]
}
