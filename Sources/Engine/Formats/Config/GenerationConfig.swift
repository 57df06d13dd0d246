public import ComdBasics

/// The defaults for generation that a model's makers chose, such as `temperature`, `top_k` and
/// `repetition_penalty`. They are saved with the fine-tuned model, for the programs that serve it.
public struct GenerationConfig: Hashable, Sendable {
  private var members: [JSONMember] = []

  private static let tokenKeys = ["bos_token_id", "eos_token_id", "pad_token_id"]
  /// These say how the file was made, not how to generate.
  private static let originKeys = ["_from_model_config", "transformers_version"]
  /// The settings that llama.cpp reads from a model's file, with their keys there.
  private static let ggufKeys: KeyValuePairs = [
    "temperature": "general.sampling.temp", "top_k": "general.sampling.top_k",
    "top_p": "general.sampling.top_p", "min_p": "general.sampling.min_p",
    "repetition_penalty": "general.sampling.penalty_repeat",
  ]
  /// Of those, this one also applies to greedy decoding.
  private static let penaltyKey = "repetition_penalty"

  /// No settings.
  public init() {}

  /// Reads `generation_config.json`, if the folder has one.
  public init(folder: String) throws(FormatError) {
    let path = folder + "/generation_config.json"
    let all = isThere(path) ? try ConfigObject(path: path).members : []
    if all.contains(where: { !(Self.tokenKeys + Self.originKeys).contains($0.name) }) {
      members = all
    }
  }

  public init(_ file: GGUFFile) {
    for (name, key) in Self.ggufKeys {
      if let number = try? file.integer(key, in: 0...Int(Int32.max)) {
        members.append(JSONMember(name: name, value: .int(number)))
      } else if let number = try? file.float(key, default: nil, in: 0...1e6) {
        members.append(JSONMember(name: name, value: .number(number)))
      }
    }
    // `transformers` ignores them otherwise.
    if members.contains(where: { $0.name != Self.penaltyKey }) {
      members.append(JSONMember(name: "do_sample", value: .bool(true)))
    }
  }

  /// A setting as the file has it, unvalidated; nil if it is absent or null.
  public subscript(name: String) -> JSONValue? { JSONValue.object(members)[name] }

  public var ggufMetadata: [String: GGUFValue] {
    var metadata: [String: GGUFValue] = [:]
    // GGUF has no `do_sample`, so a greedy model must not get the settings that it does not use.
    for (name, key) in Self.ggufKeys
    where self["do_sample"] == .bool(true) || name == Self.penaltyKey {
      let value = self[name]
      metadata[key] =
        name == "top_k"
        ? value?.integerValue.flatMap { Int32(exactly: $0) }.map { .integer(Int64($0)) }
        : value?.real.map(GGUFValue.float)
    }
    return metadata
  }

  /// Writes `generation_config.json`: the decoder's special tokens, then the settings.
  public func save(folder: String, _ text: DecoderConfig) throws(FormatError) {
    let ends = text.endTokens.map { "\($0)" }.joined(separator: ", ")
    let tokens = [
      text.beginToken.map(JSONValue.int), ends.isEmpty ? nil : .literal("[\(ends)]"),
      text.padToken.map(JSONValue.int),
    ]
    let own = zip(Self.tokenKeys, tokens).compactMap { key, value in
      value.map { JSONMember(name: key, value: $0) }
    }
    let all = own + members.filter { member in !own.contains { $0.name == member.name } }
    // These bytes are part of a student's digest, and so of the addresses of its jobs.
    let bytes = all.isEmpty ? Array("{\n\n}\n".utf8) : JSONValue.object(all).encoded(indented: true)
    try writeFile(folder + "/generation_config.json", bytes)
  }
}
