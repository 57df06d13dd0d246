import ChatTemplates
import Domain
import Foundation
import BlobStore

/// A request error, in the format of the OpenAI API.
struct ChatProblem: Error {
  var status = 400
  var message: String

  init(_ message: String, status: Int = 400) {
    self.status = status
    self.message = message
  }
}

/// A request to `POST /v1/chat/completions`.
struct ChatRequest: Decodable {
  struct Message: Decodable {
    struct Part: Decodable {
      struct Address: Decodable { var url: String }
      var type: String
      var text: String?
      var imageURL: Address?

      enum CodingKeys: String, CodingKey {
        case type, text
        case imageURL = "image_url"
      }
    }
    var role: String
    var parts: [Part]

    enum CodingKeys: String, CodingKey { case role, content }

    init(from decoder: any Decoder) throws {
      let fields = try decoder.container(keyedBy: CodingKeys.self)
      role = try fields.decode(String.self, forKey: .role)
      if let text = try? fields.decode(String.self, forKey: .content) {
        parts = [Part(type: "text", text: text)]
      } else {
        parts = try fields.decode([Part].self, forKey: .content)
      }
    }
  }

  struct StreamOptions: Decodable {
    var includeUsage: Bool?
    enum CodingKeys: String, CodingKey { case includeUsage = "include_usage" }
  }

  /// A string or an array of strings.
  struct Texts: Decodable {
    var texts: [String]
    init(from decoder: any Decoder) throws {
      let value = try decoder.singleValueContainer()
      if let text = try? value.decode(String.self) {
        texts = [text]
      } else {
        texts = try value.decode([String].self)
      }
    }
  }

  struct ResponseFormat: Decodable { var type: String }

  /// A value whose presence alone is checked.
  struct Anything: Decodable { init(from _: any Decoder) {} }

  var messages: [Message]
  var maxTokens: Int?
  var maxCompletionTokens: Int?
  var temperature: Double?
  var topP: Double?
  var seed: Int64?
  var stop: Texts?
  var stream: Bool?
  var streamOptions: StreamOptions?
  var logprobs: Bool?
  var topLogprobs: Int?
  var n: Int?
  var responseFormat: ResponseFormat?
  var tools: [Anything]?
  var logitBias: [String: Double]?
  var presencePenalty: Double?
  var frequencyPenalty: Double?

  enum CodingKeys: String, CodingKey {
    case messages, temperature, seed, stop, stream, logprobs, n, tools
    case maxTokens = "max_tokens"
    case maxCompletionTokens = "max_completion_tokens"
    case topP = "top_p"
    case streamOptions = "stream_options"
    case topLogprobs = "top_logprobs"
    case responseFormat = "response_format"
    case logitBias = "logit_bias"
    case presencePenalty = "presence_penalty"
    case frequencyPenalty = "frequency_penalty"
  }

  /// - Throws: `ChatProblem` if the request is invalid or uses an unsupported feature.
  init(_ body: Data) throws {
    do {
      self = try JSONDecoder().decode(ChatRequest.self, from: body)
    } catch let error as DecodingError {
      throw ChatProblem(words(for: error))
    }
    if let n, n != 1 { throw ChatProblem("n: must be 1, got \(n)") }
    if let format = responseFormat?.type, format != "text" {
      throw ChatProblem("response_format: only text is supported, got \(format)")
    }
    let unknown = [
      ("tools", tools?.isEmpty == false), ("logit_bias", logitBias?.isEmpty == false),
      ("presence_penalty", (presencePenalty ?? 0) != 0),
      ("frequency_penalty", (frequencyPenalty ?? 0) != 0),
    ]
    if let (name, _) = unknown.first(where: \.1) {
      throw ChatProblem("\(name): not supported by this server; remove it from the request")
    }
    if let temperature, !(0...100).contains(temperature) {
      throw ChatProblem("temperature: must be between 0 and 100, got \(temperature)")
    }
    if let topP, !(topP > 0 && topP <= 1) {
      throw ChatProblem("top_p: must be greater than 0 and at most 1, got \(topP)")
    }
    if let tokens = maxCompletionTokens ?? maxTokens, tokens < 1 {
      throw ChatProblem("max_tokens: must be at least 1, got \(tokens)")
    }
    if let count = stop?.texts.count, count > Self.stopsMax {
      throw ChatProblem("stop: at most \(Self.stopsMax) strings are allowed, got \(count)")
    }
    if let stop, stop.texts.contains(where: { $0.utf8.count > Self.stopBytesMax }) {
      throw ChatProblem("stop: at most \(Self.stopBytesMax) bytes are allowed per string")
    }
    if let count = topLogprobs, !(0...20).contains(count) {
      throw ChatProblem("top_logprobs: must be between 0 and 20, got \(count)")
    }
  }

  /// Each stop string is searched for after every token.
  private static let stopsMax = 16
  private static let stopBytesMax = 1000

  /// The maximum number of tokens to generate.
  ///
  /// - Parameter limit: the model's limit; clients may request any number.
  func answerTokens(atMost limit: Int) -> Int {
    min(maxCompletionTokens ?? maxTokens ?? limit, limit)
  }

  /// The messages in the model's chat template, and the encoded image files.
  func prompt(
    in template: ChatTemplate
  ) throws -> (prompt: Domain.Prompt, images: [Digest: [UInt8]]) {
    var images: [Digest: [UInt8]] = [:]
    var list: [Domain.Message<Digest>] = []
    for message in messages {
      let isSystem = ["system", "developer"].contains(message.role)
      let role: Domain.Message<Digest>.Role =
        isSystem && (list.last?.role ?? .system) == .system
        ? .system : list.last?.role == .user ? .assistant : .user
      guard role == .system || message.role == role.rawValue else {
        throw ChatProblem("messages: after the system prompt, user and assistant must alternate")
      }
      let parts = try message.parts.map { part -> Domain.Message<Digest>.Part in
        switch part.type {
        case "text": return .text(part.text ?? "")
        case "image_url" where role == .user:
          let bytes = try image(part)
          let digest = Digest(hashing: bytes)
          images[digest] = bytes
          return .image(digest)
        case "image_url": throw ChatProblem("messages: only user messages may have images")
        default: throw ChatProblem("messages: content must be text or image_url, got \(part.type)")
        }
      }
      list.append(Domain.Message(role: role, parts: parts))
    }
    guard list.last?.role == .user else {
      throw ChatProblem("messages: the last message must be a user message")
    }
    return (template.prompt(list), images)
  }

  private func image(_ part: Message.Part) throws -> [UInt8] {
    guard let url = part.imageURL?.url, url.hasPrefix("data:"), let comma = url.firstIndex(of: ","),
      let data = Data(base64Encoded: String(url[url.index(after: comma)...]))
    else {
      throw ChatProblem("image_url: expected a base64 data URL such as data:image/png;base64,…")
    }
    return [UInt8](data)
  }
}

private func words(for error: DecodingError) -> String {
  func place(_ path: [any CodingKey]) -> String {
    path.isEmpty ? "the body" : path.map(\.stringValue).joined(separator: ".")
  }
  return switch error {
  case .keyNotFound(let key, let context): "\(place(context.codingPath + [key])) is missing"
  case .typeMismatch(_, let context), .valueNotFound(_, let context), .dataCorrupted(let context):
    "\(place(context.codingPath)): \(context.debugDescription)"
  @unknown default: "\(error)"
  }
}
