public import Domain
import Foundation
import JSON
import Schemas

// The formats of a task at an endpoint, which may enforce them, or ignore or reject them.

extension ReplyForm {
  /// The JSON Schema for `response_format`; nil unless this is the format of a task.
  var responseSchema: String? {
    guard case .classification(let names, _) = self else { return schema }
    // OpenAI accepts only an object at the top level.
    let answer = JSONValue.members([
      ("type", .string("string")), ("enum", .array(names.map(JSONValue.string))),
    ])
    let schema = strictSchema(.members([("properties", .members([("answer", answer)]))]))
    return String(decoding: schema.encoded(indented: false), as: UTF8.self)
  }

  /// Follows the prompt, because most servers do not show `response_format` to the model.
  var instruction: String? {
    switch self {
    case .classification(let names, _): "Answer with one of: " + names.joined(separator: ", ")
    case .json(let schema): "Answer with a JSON document of this schema: " + schema
    case .text, .scores, .preference, .choice, .features: nil
    }
  }

  /// The reply as the built-in engine would write it; nil if it does not have this format.
  func canonical(_ reply: String) -> String? {
    switch self {
    case .classification(let names, _):
      let document = JSONSchema.jsonObject.canonical(reply)
        .flatMap { try? JSONParser.parse(Array($0.utf8), .strict) }
      let text = if case .string(let text) = document?["answer"] { text } else { reply }
      return matchingChoice(text, among: names).map { names[$0] }
    case .json(let schema): return (try? JSONSchema(text: schema))?.canonical(reply)
    case .text, .scores, .preference, .choice, .features: return reply
    }
  }
}

/// The probability of each class, from the top logprobs at the first token of the answer.
///
/// - Parameter chosen: the class that the tokens spell, alone or in `{"answer": "…"}`.
/// - Returns: nil unless that token decides the answer, and every class has a token of its own
///   among the alternatives.
func classProbabilities(_ tokens: [ChatToken], of names: [String], chosen: String) -> [Double]? {
  let frame = CharacterSet(charactersIn: "\":}.").union(.whitespacesAndNewlines)
  let lowercased = names.map { $0.lowercased() }
  func owner(_ token: String) -> Int? {
    let start = token.trimmingCharacters(in: frame).lowercased()
    let owners = names.indices.filter { !start.isEmpty && lowercased[$0].hasPrefix(start) }
    return owners.count == 1 ? owners[0] : nil
  }
  let isDocument = tokens.contains { $0.token.contains("{") }
  let value = isDocument ? tokens.drop { !$0.token.contains(":") } : tokens[...]
  guard let first = value.first(where: { !$0.token.trimmingCharacters(in: frame).isEmpty }),
    owner(first.token).map({ names[$0] }) == chosen
  else { return nil }
  var weights = [Double](repeating: 0, count: names.count)
  for alternative in first.alternatives ?? [] {
    if let name = owner(alternative.token) { weights[name] += exp(alternative.logprob) }
  }
  let sum = weights.reduce(0, +)
  return weights.contains(0) ? nil : weights.map { $0 / sum }
}

extension ChatClient: Backend {
  /// How often a reply that does not have the format of its task is requested again.
  private static let invalidRetriesMax = 2

  /// Sends one request, with retries.
  ///
  /// A reply that still does not have the format of its task is returned as it is, so that it is
  /// stored and not paid for again.
  /// - Returns: the result, and the token usage of all attempts together.
  /// - Throws: `CancellationError`
  public func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    var reply = try await anyAnswer(request, images)
    var again = request
    // Greedy decoding would repeat itself.
    again.sampling.temperature = max(request.sampling.temperature, 0.7)
    for _ in 0..<Self.invalidRetriesMax {
      guard case .success(let result) = reply.outcome, request.form.canonical(result.text) == nil,
        retriesLeft > 0
      else { break }
      retriesLeft -= 1
      again.sampling.seed &+= 1
      let retry = try await anyAnswer(again, images)
      reply.usage += retry.usage
      if case .success = retry.outcome { reply.outcome = retry.outcome }
    }
    return reply
  }
}
