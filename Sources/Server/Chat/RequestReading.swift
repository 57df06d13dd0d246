import ComdBasics
import ComdFormats
import Foundation

// The members of a request. `RequestObject` rejects every member that is not named here.

extension ChatRequest {
  /// Each stop string is searched for after every token.
  private static let stopsMax = 16
  private static let stopBytesMax = 1000
  /// The maximum number of texts and images in all messages.
  static let partsMax = 4096

  /// - Throws: `ChatProblem` if the request is invalid or uses an unsupported feature.
  init(_ body: Data) throws {
    let value: JSONValue
    do {
      value = try JSONParser.parse([UInt8](body), .strict)
    } catch {
      throw ChatProblem("the body: invalid JSON at byte \(error.place): expected \(error.expected)")
    }
    self = try RequestObject.read(value, at: "") { body in
      var request = ChatRequest(messages: try Self.messages(in: &body))
      try request.readSampling(&body)
      try request.readOutput(&body)
      try Self.readInactive(&body)
      return request
    }
  }

  /// The sampling parameters of a model's `generation_config.json`, as a request without messages.
  ///
  /// - Throws: `ChatProblem` if one is invalid.
  init(defaults config: GenerationConfig) throws {
    let settings = ["temperature", "top_p", "top_k", "repetition_penalty"].map {
      ($0, config[$0] ?? .null)
    }
    self.init(messages: [])
    try RequestObject.read(.members(settings), at: "generation_config") { try readSampling(&$0) }
    // As in `transformers`, decoding is greedy unless the file asks for sampling.
    if config["do_sample"] != .bool(true) { temperature = 0 }
  }

  private mutating func readSampling(_ body: inout RequestObject) throws {
    temperature = try body.number("temperature", in: 0...100)
    topP = try body.number("top_p", in: 0...1)
    if topP == 0 { throw body.problem("top_p", "must be greater than 0") }
    // As in vLLM, both −1 and 0 disable it.
    topK = try body.integer("top_k", in: -1...Int.max).map { max(0, $0) }
    repetitionPenalty = try body.number("repetition_penalty", in: 0.001...1000)
    frequencyPenalty = try body.number("frequency_penalty", in: -2...2)
    presencePenalty = try body.number("presence_penalty", in: -2...2)
    seed = try body.integer("seed", in: Int.min...Int.max).map { Int64($0) }
  }

  private mutating func readOutput(_ body: inout RequestObject) throws {
    maxTokens = try ["max_tokens", "max_completion_tokens"]
      .compactMap { try body.integer($0, in: 1...Int.max) }.min()
    stops = try Self.stops(in: &body)
    schema = try body.object("response_format", Self.schema).flatMap(\.self)
    if schema != nil, !stops.isEmpty {
      throw body.problem("stop", "it could truncate the JSON of response_format; remove one")
    }
    stream = try body.bool("stream")
    includesUsage = try body.object("stream_options") { options in
      try options.accept("include_obfuscation", only: .bool(false))
      try options.accept("continuous_usage_stats", only: .bool(false))
      return try options.bool("include_usage") ?? false
    }
    logprobs = try body.bool("logprobs")
    topLogprobs = try body.integer("top_logprobs", in: 0...20)
    if (topLogprobs ?? 0) > 0, logprobs != true {
      throw body.problem("top_logprobs", "requires `logprobs: true`")
    }
  }

  /// Members that many clients always send, with the values that ask for what the server does
  /// anyway.
  private static func readInactive(_ body: inout RequestObject) throws {
    // There is one model, which answers to any name. The others only identify the caller.
    for name in ["model", "user", "safety_identifier", "prompt_cache_key"] {
      _ = try body.string(name)
    }
    if let n = try body.integer("n", in: Int.min...Int.max), n != 1 {
      throw body.problem("n", "must be 1, got \(n)")
    }
    _ = try body.object("chat_template_kwargs") {
      try $0.accept("enable_thinking", only: .bool(false))
    }
    try body.accept("tools", only: .array([]))
    try body.accept("tool_choice", only: .string("none"), .string("auto"))
    _ = try body.bool("parallel_tool_calls")
    try body.accept("logit_bias", only: .object([]))
    try body.accept("min_p", only: .number(0))
    try body.accept("modalities", only: .array([.string("text")]))
    try body.accept("reasoning_effort", only: .string("none"))
    try body.accept("service_tier", only: .string("auto"), .string("default"))
    try body.accept("store", only: .bool(false))
  }

  private static func schema(in format: inout RequestObject) throws -> JSONSchema? {
    switch try format.requiredString("type") {
    case "text": return nil
    case "json_object": return .jsonObject
    case "json_schema":
      let schema = try format.object("json_schema") { named in
        // The schema is always enforced; these do not change the output.
        _ = try (named.string("name"), named.string("description"), named.bool("strict"))
        let given = named.value("schema")
        let document = try named.required("schema", given)
        do throws(SchemaError) {
          let schema = try JSONSchema(document)
          if schema.isEnforced { return schema }
          throw SchemaError(
            path: "", reason: "decoding cannot enforce a pattern, format, set, tuple or map")
        } catch {
          let path = named.path(of: "schema") + (error.path.isEmpty ? "" : "." + error.path)
          throw ChatProblem("\(path): \(error.reason)")
        }
      }
      return try format.required("json_schema", schema)
    case let type:
      let given = JSONValue.string(type).kind
      throw format.problem("type", "must be text, json_object or json_schema, got \(given)")
    }
  }

  private static func stops(in body: inout RequestObject) throws -> [String] {
    guard let value = body.value("stop") else { return [] }
    let values = if case .array(let values) = value { values } else { [value] }
    guard values.count <= stopsMax else {
      throw body.problem("stop", "at most \(stopsMax) strings are allowed, got \(values.count)")
    }
    return try values.compactMap { value in
      guard case .string(let text) = value else {
        throw body.problem("stop", "expected strings, got \(value.kind)")
      }
      guard text.utf8.count <= stopBytesMax else {
        throw body.problem("stop", "at most \(stopBytesMax) bytes are allowed per string")
      }
      return text.isEmpty ? nil : text
    }
  }

  private static func messages(in body: inout RequestObject) throws -> [Message] {
    let values: [JSONValue]? = try body.value("messages", expected: "an array") {
      if case .array(let values) = $0 { values } else { nil }
    }
    var count = 0
    return try body.required("messages", values).enumerated().map { place, value in
      try RequestObject.read(value, at: "messages[\(place)]") { message in
        let role = try message.requiredString("role")
        let content: [JSONValue]? = try message.value("content", expected: "a string or an array") {
          switch $0 {
          case .string: [.members([("type", .string("text")), ("text", $0)])]
          case .array(let parts): parts
          default: nil
          }
        }
        let parts = try message.required("content", content)
        count += max(1, parts.count)
        guard count <= partsMax else {
          throw ChatProblem("messages: at most \(partsMax) texts and images are allowed")
        }
        // Clients send earlier responses back with these.
        for name in ["tool_calls", "annotations"] { try message.accept(name, only: .array([])) }
        let path = message.path(of: "content")
        return Message(
          role: role,
          parts: try parts.enumerated().map {
            try RequestObject.read($1, at: "\(path)[\($0)]", part)
          })
      }
    }
  }

  private static func part(_ part: inout RequestObject) throws -> Message.Part {
    switch try part.requiredString("type") {
    case "text": return .string(try part.requiredString("text"))
    case "image_url":
      let address = try part.object("image_url") { image in
        // The model always sees an image at its own resolution.
        try image.accept("detail", only: .string("auto"), .string("low"), .string("high"))
        return try image.requiredString("url")
      }
      return .image(url: try part.required("image_url", address))
    case let type:
      throw part.problem("type", "must be text or image_url, got \(JSONValue.string(type).kind)")
    }
  }
}
