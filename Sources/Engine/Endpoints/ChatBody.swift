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
  case plain

  var hasSchema: Bool { self == .schema || self == .schemaAndProbabilities }
  var hasProbabilities: Bool { self == .probabilities || self == .schemaAndProbabilities }

  static func < (a: ScoreRequest, b: ScoreRequest) -> Bool { a.rawValue < b.rawValue }

  /// The next, more widely supported fallback; nil if it would not change the request.
  func simpler(for form: ReplyForm) -> ScoreRequest? {
    switch form {
    case .scores: ScoreRequest(rawValue: rawValue + 1)
    case .preference, .choice: hasProbabilities ? .schema : nil
    case .text: hasProbabilities ? .plain : nil
    }
  }
}

/// The body of `POST /chat/completions`, and its token limit (nil if it has none).
func chatBody(
  _ request: GenerationRequest, to endpoint: ChatEndpoint, _ scores: ScoreRequest,
  image: (Digest) throws -> String
) throws -> (json: Data, maxTokens: Int?) {
  let sampling = request.sampling
  let messages = Message.list(from: request.prompt.parts.map { TrainingPart($0, trained: false) })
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
    (body["logprobs"], body["top_logprobs"]) = (true, request.form == .text ? 1 : 20)
  }
  if case .scores = request.form, scores.hasSchema {
    body["response_format"] = scoresFormat
    // The JSON is longer than two numbers.
    body["max_tokens"] = max(sampling.maxTokens, 64)
  }
  for (name, value) in options {
    body[name] = value is NSNull ? nil : value
  }
  let json = try JSONSerialization.data(
    withJSONObject: body, options: [.sortedKeys, .withoutEscapingSlashes])
  return (json, (body["max_tokens"] ?? body["max_completion_tokens"]) as? Int)
}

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
