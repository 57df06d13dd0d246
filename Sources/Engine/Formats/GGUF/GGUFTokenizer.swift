extension GGUFFile {
  /// Reads the tokenizer from the metadata: `gpt2` (byte-level BPE) with a known splitting rule, or
  /// `llama` (SentencePiece BPE).
  public func tokenizer() throws(FormatError) -> Tokenizer {
    guard case .strings(let texts) = metadata["tokenizer.ggml.tokens"],
      texts.count <= Vocabulary.idMax
    else {
      throw unexpected("tokenizer.ggml.tokens", expected: "at most \(Vocabulary.idMax) strings")
    }
    var vocabulary = Vocabulary()
    for (id, text) in texts.enumerated() {
      guard vocabulary.insert(text, Int32(id)) else {
        throw failure(
          "tokenizer.ggml.tokens", .malformed(found: "\"\(text)\" twice"),
          expected: "unique tokens")
      }
    }
    let added = try addedTokens(texts)
    var tokenizer: Tokenizer
    switch try string("tokenizer.ggml.model") {
    case "gpt2": tokenizer = try byteLevel(vocabulary, added)
    case "llama": tokenizer = try sentencePiece(vocabulary, added)
    case let other:
      throw failure(
        "tokenizer.ggml.model", .unsupported(found: "\"\(other)\""), expected: "gpt2 or llama")
    }
    for (role, name) in zip(Tokenizer.usualRoles, ["bos", "eos", "unknown", "padding"]) {
      let key = "tokenizer.ggml.\(name)_token_id"
      guard let id = try token(key) else { continue }
      guard let text = vocabulary.text(id) else {
        throw failure(key, .malformed(found: "\(id)"), expected: "an id in the vocabulary")
      }
      tokenizer.roles[role] = text
    }
    if try bool("tokenizer.ggml.add_bos_token", default: !tokenizer.isByteLevel) {
      tokenizer.prefixTokens = tokenizer.beginToken.map { [$0] } ?? []
    }
    if try bool("tokenizer.ggml.add_eos_token", default: false) {
      tokenizer.suffixTokens = tokenizer.endToken.map { [$0] } ?? []
    }
    if metadata["tokenizer.chat_template"] != nil {
      tokenizer.chatTemplate = try string("tokenizer.chat_template")
    }
    return tokenizer
  }

  /// Special tokens (type 3) and user-defined tokens (type 4).
  private func addedTokens(_ texts: [String]) throws(FormatError) -> AddedTokens {
    guard let value = metadata["tokenizer.ggml.token_type"] else { return AddedTokens([]) }
    guard case .integers(let types) = value, types.count == texts.count else {
      throw unexpected("tokenizer.ggml.token_type", expected: "one type per token")
    }
    let added = texts.indices.compactMap { id in
      types[id] == 3 || types[id] == 4
        ? AddedToken(id: Int32(id), content: texts[id], isSpecial: types[id] == 3) : nil
    }
    return AddedTokens(added)
  }

  private func byteLevel(
    _ vocabulary: Vocabulary, _ added: AddedTokens
  ) throws(FormatError) -> Tokenizer {
    let key = "tokenizer.ggml.pre"
    let rule = try string(key)
    guard let splitters = ggufSplitters[rule] else {
      throw failure(
        key, .unsupported(found: "\"\(rule)\""), expected: "gpt-2, smollm, qwen2 or llama-bpe")
    }
    let options = BytePairModel.Options(ignoresMerges: rule == "llama-bpe")
    guard case .strings(let written) = metadata["tokenizer.ggml.merges"] else {
      throw failure("tokenizer.ggml.merges", .missing, expected: "strings")
    }
    let merges = try written.enumerated().map { rank, text throws(FormatError) in
      guard let merge = vocabulary.merge(spaced: text) else {
        throw failure(
          "tokenizer.ggml.merges[\(rank)]", .malformed(found: "\"\(text)\""),
          expected: "a merge whose two tokens and result are in the vocabulary")
      }
      return merge
    }
    let model = BytePairModel(vocabulary, merges, options: options, forbidden: added.special)
    return Tokenizer(
      vocabulary: vocabulary, added: added, normalizers: rule == "qwen2" ? [.nfc] : [],
      splitters: splitters, isByteLevel: true, model: .bytePair(model), decoders: [.byteLevel])
  }

  /// SentencePiece's BPE merges the neighbours whose common token has the highest score. The
  /// equivalent list of merges has every way to split a token into two tokens, ranked by score.
  /// - Source: transformers, `convert_slow_tokenizer.generate_merges`.
  private func sentencePiece(
    _ vocabulary: Vocabulary, _ added: AddedTokens
  ) throws(FormatError) -> Tokenizer {
    let key = "tokenizer.ggml.scores"
    guard case .floats(let scores) = metadata[key], scores.count == vocabulary.texts.count,
      scores.allSatisfy(\.isFinite)
    else {
      throw unexpected(key, expected: "one finite score per token")
    }
    let addsSpace = try bool("tokenizer.ggml.add_space_prefix", default: true)
    let unknown = try token("tokenizer.ggml.unknown_token_id").flatMap { vocabulary.text($0) }
    let merges = scoredMerges(vocabulary, scores, added.special)
    let options = BytePairModel.Options(
      unknown: unknown, fusesUnknown: true, fallsBackToBytes: true)
    return Tokenizer(
      vocabulary: vocabulary, added: added,
      normalizers: (addsSpace ? [.prepend("▁")] : []) + [.replace(" ", with: "▁")],
      splitters: [], isByteLevel: false,
      model: .bytePair(
        BytePairModel(vocabulary, merges, options: options, forbidden: added.special)),
      decoders: [.replace("▁", with: " "), .byteFallback, .fuse]
        + (addsSpace ? [.strip(" ", start: 1, stop: 0)] : []))
  }
}

/// The rules that `tokenizer.ggml.pre` names.
let ggufSplitters: [String: [Splitter]] = [
  "gpt-2": [.pattern(.gpt2)], "smollm": [.digits(individual: true), .pattern(.gpt2)],
  "qwen2": [.pattern(.qwen2(digitsMax: 1))], "llama-bpe": [.pattern(.qwen2(digitsMax: 3))],
]

private func scoredMerges(
  _ vocabulary: Vocabulary, _ scores: [Double], _ special: Set<Int32>
) -> [BytePairModel.Merge] {
  // A token of n characters can be split in n − 1 places; longer tokens than this are not words.
  let scalarsMax = 256
  var scored: [(merge: BytePairModel.Merge, priority: (Double, Int, Int))] = []
  for (id, text) in vocabulary.texts.enumerated() {
    guard let text, !special.contains(Int32(id)) else { continue }
    let scalars = text.unicodeScalars
    guard scalars.count <= scalarsMax else { continue }
    for (leftCount, cut) in scalars.indices.enumerated().dropFirst() {
      guard let left = vocabulary[String(scalars[..<cut])], !special.contains(left),
        let right = vocabulary[String(scalars[cut...])], !special.contains(right)
      else { continue }
      let merge = BytePairModel.Merge(pair: .init(left: left, right: right), result: Int32(id))
      scored.append((merge, (scores[id], leftCount, scalars.count - leftCount)))
    }
  }
  // Ties keep the order of the vocabulary.
  return scored.sorted { $0.priority > $1.priority }.map { $0.merge }
}
