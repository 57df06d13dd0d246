import Foundation
import ComdTransformer

/// Encodes chat completion responses as JSON.
struct ChatReplyCoding: Sendable {
  let id = "chatcmpl-\(UUID().uuidString.lowercased())"
  let created = Int(Date().timeIntervalSince1970)
  let model: String
  /// The number of top logprobs that the client requested; nil: no logprobs.
  let topLogprobs: Int?
  var task: ServedTask.Reply?

  private func json(_ members: [String: Any]) -> Data {
    var object = members.merging(["id": id, "created": created, "model": model]) { own, _ in own }
    object["task"] = task?.members
    return encoded(object)
  }

  func completion(_ text: String, _ choices: [[String: Any]], _ end: ChatProgress.End) -> Data {
    json([
      "object": "chat.completion",
      "choices": [
        [
          "index": 0, "message": ["role": "assistant", "content": text],
          "logprobs": logprobs(choices), "finish_reason": end.reason,
        ]
      ], "usage": usage(end),
    ])
  }

  /// An event of a stream.
  func chunk(_ delta: [String: Any], _ choices: [[String: Any]], finish: String?) -> [UInt8] {
    event([
      "object": "chat.completion.chunk",
      "choices": [
        [
          "index": 0, "delta": delta, "logprobs": logprobs(choices),
          "finish_reason": finish ?? NSNull(),
        ] as [String: Any]
      ],
    ])
  }

  func usageChunk(_ end: ChatProgress.End) -> [UInt8] {
    event(["object": "chat.completion.chunk", "choices": [Any](), "usage": usage(end)])
  }

  static let lastEvent = Array("data: [DONE]\n\n".utf8)

  private func event(_ object: [String: Any]) -> [UInt8] {
    Array("data: ".utf8) + json(object) + Array("\n\n".utf8)
  }

  private func logprobs(_ choices: [[String: Any]]) -> Any {
    topLogprobs == nil ? NSNull() : ["content": choices]
  }

  private func usage(_ end: ChatProgress.End) -> [String: Any] {
    [
      "prompt_tokens": end.promptTokens, "completion_tokens": end.replyTokens,
      "total_tokens": end.promptTokens + end.replyTokens,
    ]
  }

  func choices(_ choices: [TokenChoice], _ engine: ChatEngine?) -> [[String: Any]] {
    guard let topLogprobs, let engine else { return [] }
    func candidate(_ candidate: TokenChoice.Candidate) -> [String: Any] {
      let (text, bytes) = engine.decode(candidate.token)
      return ["token": text, "logprob": candidate.logProbability, "bytes": bytes.map { Int($0) }]
    }
    return choices.map { choice in
      var one = candidate(choice.chosen)
      one["top_logprobs"] = choice.topLogprobs.prefix(topLogprobs).map(candidate)
      return one
    }
  }
}

func encoded(_ object: [String: Any]) -> Data {
  // All values are strings, numbers, arrays and objects.
  (try? JSONSerialization.data(
    withJSONObject: object, options: [.sortedKeys, .withoutEscapingSlashes])) ?? Data()
}
