import ComdBasics

extension Tokenizer {
  /// Writes `tokenizer.json` and `tokenizer_config.json` so that `transformers` opens the folder.
  public func save(folder: String) throws(FormatError) {
    try writeFile(folder + "/tokenizer.json", encoded())
    try writeFile(folder + "/tokenizer_config.json", encodedConfig())
    // Processors do not look into the tokenizer's settings.
    if let chatTemplate { try writeFile(folder + "/chat_template.jinja", Array(chatTemplate.utf8)) }
  }

  /// The bytes of tokenizer.json; equal tokenizers give equal bytes.
  public func encoded() -> [UInt8] {
    let document: JSONValue = [
      "version": "1.0", "truncation": .null, "padding": .null,
      "added_tokens": .array(added.tokens.sorted { $0.id < $1.id }.map(json)),
      "normalizer": sequence(normalizers.map(json), "normalizers"),
      "pre_tokenizer": sequence(preTokenizers(), "pretokenizers"),
      "post_processor": postProcessor(),
      // Without a decoder, tokens are joined by spaces; with an empty one, by nothing.
      "decoder": decoders == []
        ? ["type": "Sequence", "decoders": .array([])]
        : sequence(decoders?.map(json) ?? [], "decoders"),
      "model": modelJSON(),
    ]
    return document.encoded(indented: true)
  }

  private func encodedConfig() -> [UInt8] {
    var members: ConfigMembers = [
      ("tokenizer_class", "PreTrainedTokenizerFast"),
      ("clean_up_tokenization_spaces", .bool(false)),
    ]
    var others = roles.mapValues(JSONValue.string)
    for role in Self.usualRoles {
      if let text = others.removeValue(forKey: role) { members.append((role, text)) }
    }
    if !others.isEmpty {
      members.append(("extra_special_tokens", .members(others.sorted { $0.key < $1.key })))
    }
    return JSONValue.members(members).encoded(indented: true)
  }

  private func preTokenizers() -> [JSONValue] {
    guard isByteLevel else { return splitters.map { json($0) } }
    // ByteLevel includes the prefix space and the pattern, which are always the last splitters.
    var before = splitters
    let usesRegex = before.last == .pattern(.gpt2)
    if usesRegex { before.removeLast() }
    let addsSpace = before.last == .prefixSpace
    if addsSpace { before.removeLast() }
    return before.map { json($0) } + [byteLevel(addsSpace: addsSpace, usesRegex: usesRegex)]
  }

  private func postProcessor() -> JSONValue {
    if prefixTokens.isEmpty && suffixTokens.isEmpty { return .null }
    func part(_ name: String, _ type: Int64) -> [JSONValue] {
      func piece(_ kind: String, _ id: String) -> JSONValue {
        [kind: ["id": .string(id), "type_id": .integer(type)]]
      }
      func special(_ id: Int32) -> JSONValue { piece("SpecialToken", vocabulary.text(id) ?? "") }
      return prefixTokens.map(special) + [piece("Sequence", name)] + suffixTokens.map(special)
    }
    let used = Set(prefixTokens + suffixTokens).sorted().map { id -> (String, JSONValue) in
      let text = vocabulary.text(id) ?? ""
      return (
        text, ["id": .string(text), "ids": .array([.int(id)]), "tokens": .array([.string(text)])]
      )
    }
    return [
      "type": "TemplateProcessing", "single": .array(part("A", 0)),
      "pair": .array(part("A", 0) + part("B", 1)), "special_tokens": .members(used),
    ]
  }

  private func modelJSON() -> JSONValue {
    let entries = vocabulary.texts.enumerated().compactMap { id, text -> JSONMember? in
      text.map { JSONMember(name: $0, value: .integer(Int64(id))) }
    }
    switch model {
    case .wordLevel(let unknown, _):
      return ["type": "WordLevel", "vocab": .object(entries), "unk_token": .string(unknown)]
    case .bytePair(let model):
      let merges = model.pairs.map { pair in
        JSONValue.array([pair.left, pair.right].map { .string(vocabulary.text($0) ?? "") })
      }
      return [
        "type": "BPE", "dropout": .null,
        "unk_token": model.options.unknown.map(JSONValue.string) ?? .null,
        "continuing_subword_prefix": .null, "end_of_word_suffix": .null,
        "fuse_unk": .bool(model.options.fusesUnknown),
        "byte_fallback": .bool(model.options.fallsBackToBytes),
        "ignore_merges": .bool(model.options.ignoresMerges),
        "vocab": .object(entries), "merges": .array(merges),
      ]
    }
  }
}

/// One stage as itself, several as a `Sequence`, none as null.
private func sequence(_ stages: [JSONValue], _ listKey: String) -> JSONValue {
  stages.count > 1 ? ["type": "Sequence", listKey: .array(stages)] : stages.first ?? .null
}

private func json(_ token: AddedToken) -> JSONValue {
  [
    "id": .int(token.id), "content": .string(token.content),
    "single_word": .bool(token.isSingleWord), "lstrip": .bool(token.stripsLeft),
    "rstrip": .bool(token.stripsRight), "normalized": .bool(token.isNormalized),
    "special": .bool(token.isSpecial),
  ]
}

private func byteLevel(addsSpace: Bool, usesRegex: Bool) -> JSONValue {
  [
    "type": "ByteLevel", "add_prefix_space": .bool(addsSpace), "trim_offsets": .bool(true),
    "use_regex": .bool(usesRegex),
  ]
}

private func replacement(_ pattern: String, _ content: String) -> JSONValue {
  ["type": "Replace", "pattern": ["String": .string(pattern)], "content": .string(content)]
}

private func split(_ pattern: JSONValue, _ behavior: JSONValue) -> JSONValue {
  ["type": "Split", "pattern": pattern, "behavior": behavior, "invert": .bool(false)]
}

private func json(_ normalizer: Normalizer) -> JSONValue {
  switch normalizer {
  case .nfc: ["type": "NFC"]
  case .prepend(let text): ["type": "Prepend", "prepend": .string(text)]
  case .replace(let pattern, let content): replacement(pattern, content)
  }
}

private func metaspace(_ mark: Unicode.Scalar, _ scheme: PrependScheme, _ splits: Bool) -> JSONValue
{
  [
    "type": "Metaspace", "replacement": .string(String(mark)),
    "prepend_scheme": .string(scheme.rawValue), "split": .bool(splits),
  ]
}

private func json(_ splitter: Splitter) -> JSONValue {
  switch splitter {
  case .pattern(let pattern): split(["Regex": .string(pattern.regex)], "Isolated")
  case .digits(let individual): ["type": "Digits", "individual_digits": .bool(individual)]
  case .behind(let text): split(["String": .string(text)], "MergedWithPrevious")
  case .whitespaceSplit: ["type": "WhitespaceSplit"]
  case .whitespace: ["type": "Whitespace"]
  case .metaspace(let mark, let scheme, let splits): metaspace(mark, scheme, splits)
  case .prefixSpace: preconditionFailure("a prefix space is part of ByteLevel and written with it")
  }
}

private func json(_ decoder: TokenDecoder) -> JSONValue {
  switch decoder {
  case .byteLevel: byteLevel(addsSpace: true, usesRegex: true)
  case .replace(let pattern, let content): replacement(pattern, content)
  case .byteFallback: ["type": "ByteFallback"]
  case .fuse: ["type": "Fuse"]
  case .strip(let scalar, let start, let stop):
    ["type": "Strip", "content": .string(String(scalar)), "start": .int(start), "stop": .int(stop)]
  case .metaspace(let mark, let scheme): metaspace(mark, scheme, true)
  }
}
