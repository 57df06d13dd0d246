import ComdBasics
import ComdBlobStore
import ComdChat
import ComdFormats
import ComdMessages
import ComdTransformer
import Foundation

/// A request error, in the format of the OpenAI API.
public struct ChatProblem: Error, CustomStringConvertible {
  var status: Int
  var message: String
  public var description: String { message }

  public init(_ message: String, status: Int = 400) {
    self.status = status
    self.message = message
  }
}

/// A request to `POST /v1/chat/completions`. `RequestReading.swift` parses and validates it.
struct ChatRequest {
  struct Message {
    enum Part {
      case string(String)
      case image(url: String)

      var text: String? { if case .string(let text) = self { text } else { nil } }
      var imageURL: String? { if case .image(let url) = self { url } else { nil } }
    }
    var role: String
    var parts: [Part]
  }

  var messages: [Message]
  var maxTokens: Int?
  var temperature: Double?
  var topP: Double?
  var topK: Int?
  var repetitionPenalty: Double?
  var frequencyPenalty: Double?
  var presencePenalty: Double?
  var seed: Int64?
  /// Stop strings; none is empty.
  var stops: [String] = []
  var stream: Bool?
  /// Whether a stream ends with the token counts.
  var includesUsage: Bool?
  var logprobs: Bool?
  var topLogprobs: Int?
  /// The schema of `response_format`, or nil for free text.
  var schema: JSONSchema?

  /// The sampling parameters; a request without a seed gets a random one.
  ///
  /// - Parameter defaults: the model's values for those that the request omits.
  func sampling(defaults: ChatRequest) -> SamplingParameters {
    var sampling = SamplingParameters(
      temperature: temperature ?? defaults.temperature ?? 1, topP: topP ?? defaults.topP ?? 1,
      seed: seed.map { UInt64(bitPattern: $0) } ?? .random(in: 0...UInt64.max))
    sampling.topK = topK ?? defaults.topK ?? 0
    sampling.repetitionPenalty = repetitionPenalty ?? defaults.repetitionPenalty ?? 1
    sampling.frequencyPenalty = frequencyPenalty ?? 0
    sampling.presencePenalty = presencePenalty ?? 0
    return sampling
  }

  /// The maximum number of tokens to generate.
  ///
  /// - Parameter limit: the model's limit; clients may request any number.
  func answerTokens(atMost limit: Int) -> Int {
    min(maxTokens ?? limit, limit)
  }

  /// The messages in the model's chat template, and the encoded image files.
  func prompt(
    in template: ChatTemplate
  ) throws -> (prompt: ComdMessages.Prompt, images: [Digest: [UInt8]]) {
    var images: [Digest: [UInt8]] = [:]
    var list: [ComdMessages.Message<Digest>] = []
    for message in messages {
      let isSystem = ["system", "developer"].contains(message.role)
      let role: ComdMessages.Message<Digest>.Role =
        switch list.last?.role {
        case nil, .system?: isSystem ? .system : .user
        case .user?: .assistant
        case .assistant?: .user
        }
      guard role == .system || message.role == role.rawValue else {
        throw ChatProblem("messages: after the system prompt, user and assistant must alternate")
      }
      let parts = try message.parts.map { part -> ComdMessages.Message<Digest>.Part in
        switch part {
        case .string(let text): return .text(text)
        case .image(let url) where role == .user:
          let bytes = try image(url)
          let digest = Digest(hashing: bytes)
          images[digest] = bytes
          return .image(digest)
        case .image: throw ChatProblem("messages: only user messages may have images")
        }
      }
      list.append(ComdMessages.Message(role: role, parts: parts))
    }
    guard list.last?.role == .user else {
      throw ChatProblem("messages: the last message must be a user message")
    }
    return (template.prompt(list), images)
  }

  func image(_ url: String) throws -> [UInt8] {
    guard let bytes = try? DataURL.decode(url) else {
      throw ChatProblem("image_url: expected a base64 data URL such as data:image/png;base64,…")
    }
    return bytes
  }
}
