import ComdBasics

extension Tokenizer {
  static let fileBytesMax = 256 << 20

  /// Reads `tokenizer.json`, and `tokenizer_config.json` for the roles of tokens and the chat
  /// template. Newer folders keep the template in `chat_template.jinja`.
  ///
  /// - Throws: `FormatError` naming the key if the file is corrupt or a stage is not supported.
  public init(folder: String) throws(FormatError) {
    let path = folder + "/tokenizer.json"
    let json = try readFile(path, bytesMax: Self.fileBytesMax)
    let configPath = folder + "/tokenizer_config.json"
    let config =
      isThere(configPath)
      ? try readFile(configPath, bytesMax: Self.fileBytesMax) : Array("{}".utf8)
    try self.init(json: json, config: config, name: path, configName: configPath)
    if let template = try templateText(inFolder: folder) { chatTemplate = template }
  }

  /// Reads the bytes of both files; errors show the names as the files.
  public init(
    json: [UInt8], config: [UInt8] = Array("{}".utf8), name: String,
    configName: String = "tokenizer_config.json"
  ) throws(FormatError) {
    let document = try ConfigObject(bytes: json, name: name)
    let settings = try ConfigObject(bytes: config, name: configName)
    guard let modelObject = try document.object("model") else {
      throw document.invalid("model", .missing, "an object")
    }
    normalizers = try document.stages("normalizer", "normalizers").map(Normalizer.init)
    (splitters, isByteLevel) = try document.splitters()
    let addedTokens = try document.addedTokens()
    added = AddedTokens(addedTokens, normalizers: normalizers)

    var vocabulary = try modelObject.vocabulary()
    model = try modelObject.model(vocabulary, forbidden: added.special)
    for (index, token) in addedTokens.enumerated() {
      guard vocabulary.insert(token.content, token.id) else {
        throw document.contradiction("added_tokens[\(index)].id", token.id)
      }
    }
    self.vocabulary = vocabulary
    let around = try document.tokensAroundText(vocabulary)
    let decoders = try document.stages("decoder", "decoders").map(TokenDecoder.init)
    self.decoders = document.value("decoder") == nil ? nil : decoders
    (prefixTokens, suffixTokens) = around
    roles = try settings.roles()
    chatTemplate = try templateText(settings)
  }
}

extension Normalizer {
  fileprivate init(_ stage: ConfigObject) throws(FormatError) {
    switch try stage.string("type") {
    case "NFC": self = .nfc
    case "Prepend": self = .prepend(try stage.text("prepend"))
    case "Replace": self = .replace(try stage.plainPattern(), with: try stage.text("content"))
    case nil, .some: throw stage.unsupported("NFC, Prepend, Replace or a Sequence of them")
    }
  }
}

extension TokenDecoder {
  fileprivate init(_ stage: ConfigObject) throws(FormatError) {
    switch try stage.string("type") {
    case "ByteLevel": self = .byteLevel
    case "Replace": self = .replace(try stage.plainPattern(), with: try stage.text("content"))
    case "ByteFallback": self = .byteFallback
    case "Fuse": self = .fuse
    case "Strip":
      self = .strip(
        try stage.scalar("content", default: " "),
        start: try stage.integer("start", default: 0, in: 0...1024),
        stop: try stage.integer("stop", default: 0, in: 0...1024))
    case "Metaspace":
      self = .metaspace(try stage.scalar("replacement", default: "▁"), try stage.prependScheme())
    case nil, .some:
      throw stage.unsupported(
        "ByteLevel, Replace, ByteFallback, Fuse, Strip, Metaspace or a Sequence")
    }
  }
}

/// The parts of a tokenizer's files.
extension ConfigObject {
  fileprivate func invalid(
    _ key: String, _ problem: FormatError.Problem, _ expected: String
  ) -> FormatError {
    failure(
      key, problem, expected: expected,
      remedy: "use the tokenizer.json of a GPT-2, SmolLM, Qwen2, Llama or WordLevel tokenizer")
  }

  fileprivate func unsupported(_ expected: String) -> FormatError {
    invalid("type", .unsupported(found: value("type").kind), expected)
  }

  fileprivate func contradiction(_ key: String, _ id: Int32) -> FormatError {
    invalid(key, .malformed(found: "\(id)"), "a one-to-one mapping of tokens to ids")
  }

  private func array(_ key: String) throws(FormatError) -> [JSONValue] {
    if case .array(let elements) = value(key) { return elements }
    throw invalid(key, .malformed(found: value(key).kind), "an array")
  }

  fileprivate func text(_ key: String) throws(FormatError) -> String {
    guard let text = try string(key) else { throw invalid(key, .missing, "a string") }
    return text
  }

  fileprivate func scalar(
    _ key: String, default fallback: Unicode.Scalar
  ) throws(FormatError) -> Unicode.Scalar {
    guard let text = try string(key) else { return fallback }
    guard text.unicodeScalars.count == 1, let scalar = text.unicodeScalars.first else {
      throw invalid(key, .malformed(found: "\"\(text)\""), "one character")
    }
    return scalar
  }

  /// The text of a pattern `{"String": …}`.
  fileprivate func plainPattern() throws(FormatError) -> String {
    if case .string(let text) = value("pattern")?["String"] { return text }
    throw invalid("pattern", .unsupported(found: value("pattern").kind), "{\"String\": …}")
  }

  /// The tokens of tokenizer_config.json. Those of the usual roles may be `content` of an object.
  fileprivate func roles() throws(FormatError) -> [String: String] {
    var all = members
    if case .object(let extra) = value("extra_special_tokens") { all += extra }
    var roles: [String: String] = [:]
    for member in all where member.name.hasSuffix("_token") {
      if case .string(let text) = member.value { roles[member.name] = text }
    }
    for role in Tokenizer.usualRoles {
      if case .object = value(role) {
        roles[role] = try object(role)?.string("content")
      } else {
        roles[role] = try string(role)
      }
    }
    return roles
  }

  // MARK: Stages

  /// The stage under `key`, or those in its list if it is a `Sequence`.
  fileprivate func stages(_ key: String, _ listKey: String) throws(FormatError) -> [ConfigObject] {
    try object(key)?.flattened(listKey) ?? []
  }

  private func flattened(_ listKey: String) throws(FormatError) -> [ConfigObject] {
    guard try string("type") == "Sequence" else {
      try checkWork(of: [self], key: "type")
      return [self]
    }
    var stages: [ConfigObject] = []
    for (index, stage) in try array(listKey).enumerated() {
      stages += try ConfigObject(file: file, prefix: "\(prefix)\(listKey)[\(index)].", json: stage)
        .flattened(listKey)
    }
    try checkWork(of: stages, key: listKey)
    return stages
  }

  /// Bounds the work per byte of text: each `Replace` or `Prepend` multiplies the length of the
  /// text that the next stage reads.
  private func checkWork(of stages: [ConfigObject], key: String) throws(FormatError) {
    let stagesMax = 16
    let patternBytesMax = 256
    // The factor by which stages may lengthen a text; Llama's normalizers reach 12.
    let growthMax = 64
    func bytes(_ value: JSONValue?) -> Int {
      if case .string(let text) = value { text.utf8.count } else { 0 }
    }
    var growth = 1
    for (index, stage) in stages.enumerated() {
      growth *= max(1, bytes(stage.value("content")), 1 + bytes(stage.value("prepend")))
      guard index < stagesMax, growth <= growthMax,
        bytes(stage.value("pattern")?["String"]) <= patternBytesMax
      else {
        throw invalid(
          key, .unsupported(found: "stages that take too much work"),
          "at most \(stagesMax) stages, which lengthen a text at most \(growthMax) times")
      }
    }
  }

  fileprivate func splitters() throws(FormatError) -> ([Splitter], isByteLevel: Bool) {
    var splitters: [Splitter] = []
    var isByteLevel = false
    for stage in try stages("pre_tokenizer", "pretokenizers") {
      guard !isByteLevel else { throw stage.unsupported("nothing after ByteLevel") }
      switch try stage.string("type") {
      case "ByteLevel":
        isByteLevel = true
        if try stage.bool("add_prefix_space", default: true) { splitters.append(.prefixSpace) }
        if try stage.bool("use_regex", default: true) { splitters.append(.pattern(.gpt2)) }
      case "Digits":
        splitters.append(.digits(individual: try stage.bool("individual_digits", default: false)))
      case "Split": splitters.append(try stage.split())
      case "WhitespaceSplit": splitters.append(.whitespaceSplit)
      case "Whitespace": splitters.append(.whitespace)
      case "Metaspace":
        splitters.append(
          .metaspace(
            try stage.scalar("replacement", default: "▁"), try stage.prependScheme(),
            splits: try stage.bool("split", default: true)))
      case nil, .some:
        throw stage.unsupported(
          "ByteLevel, Digits, Split, WhitespaceSplit, Whitespace, Metaspace or a Sequence")
      }
    }
    return (splitters, isByteLevel)
  }

  fileprivate func prependScheme() throws(FormatError) -> PrependScheme {
    let legacy: PrependScheme = try bool("add_prefix_space", default: true) ? .always : .never
    return try word("prepend_scheme", default: legacy, "always, first or never")
  }

  /// A text after which words end, or a known regular expression whose matches are the words.
  private func split() throws(FormatError) -> Splitter {
    if case .string(let text) = value("pattern")?["String"] {
      let behavior = try string("behavior")
      if behavior == "MergedWithPrevious", !text.isEmpty { return .behind(text) }
      throw invalid(
        "behavior", .unsupported(found: behavior ?? "nothing"),
        "MergedWithPrevious and a pattern of at least one character")
    }
    let regex = value("pattern")?["Regex"] ?? .null
    guard let known = SplitPattern.known.first(where: { .string($0.regex) == regex }) else {
      throw invalid(
        "pattern", .unsupported(found: regex.kind), "the pattern of GPT-2, Qwen2 or Llama 3")
    }
    let behavior = try string("behavior")
    guard try behavior == (bool("invert", default: false) ? "Removed" : "Isolated") else {
      throw invalid("behavior", .unsupported(found: behavior ?? "nothing"), "Isolated")
    }
    return .pattern(known)
  }

  /// The special tokens that the post-processor adds before and after a text.
  fileprivate func tokensAroundText(
    _ vocabulary: Vocabulary
  ) throws(FormatError) -> (prefix: [Int32], suffix: [Int32]) {
    var around: (prefix: [Int32], suffix: [Int32]) = ([], [])
    for stage in try stages("post_processor", "processors") {
      switch try stage.string("type") {
      case "ByteLevel": break
      case "TemplateProcessing":
        var isAfterText = false
        for piece in try stage.array("single") {
          if piece["Sequence"] != nil {
            isAfterText = true
            continue
          }
          guard case .string(let name) = piece["SpecialToken"]?["id"], let id = vocabulary[name]
          else {
            throw stage.invalid(
              "single", .malformed(found: piece.kind), "a token of the vocabulary")
          }
          if isAfterText { around.suffix.append(id) } else { around.prefix.append(id) }
        }
      case nil, .some: throw stage.unsupported("TemplateProcessing, ByteLevel or a Sequence")
      }
    }
    return around
  }

  // MARK: Tokens and model

  private func id(_ value: JSONValue?, _ key: String) throws(FormatError) -> Int32 {
    guard let number = value?.integerValue, (0...Vocabulary.idMax).contains(number) else {
      throw invalid(key, .malformed(found: value.kind), "an id from 0 to \(Vocabulary.idMax)")
    }
    return Int32(number)
  }

  fileprivate func addedTokens() throws(FormatError) -> [AddedToken] {
    guard value("added_tokens") != nil else { return [] }
    return try array("added_tokens").enumerated().map { index, element throws(FormatError) in
      let token = try ConfigObject(file: file, prefix: "added_tokens[\(index)].", json: element)
      let content = try token.text("content")
      let special = try token.bool("special", default: false)
      return AddedToken(
        id: try token.id(token.value("id"), "id"), content: content, isSpecial: special,
        isNormalized: try token.bool("normalized", default: !special),
        isSingleWord: try token.bool("single_word", default: false),
        stripsLeft: try token.bool("lstrip", default: false),
        stripsRight: try token.bool("rstrip", default: false))
    }
  }

  fileprivate func vocabulary() throws(FormatError) -> Vocabulary {
    guard case .object(let members) = value("vocab") else {
      throw invalid("vocab", .malformed(found: value("vocab").kind), "a map from tokens to ids")
    }
    var vocabulary = Vocabulary()
    for member in members {
      let key = "vocab.\(member.name)"
      let id = try id(member.value, key)
      guard vocabulary.insert(member.name, id) else { throw contradiction(key, id) }
    }
    return vocabulary
  }

  fileprivate func model(
    _ vocabulary: Vocabulary, forbidden: Set<Int32>
  ) throws(FormatError) -> Tokenizer.Model {
    // Older files have no type: BPE is then recognised by its merges.
    switch try string("type") ?? (value("merges") == nil ? "" : "BPE") {
    case "WordLevel":
      let unknown = try text("unk_token")
      return .wordLevel(unknown: unknown, id: try id(ofUnknown: unknown, vocabulary))
    case "BPE": return .bytePair(try bytePair(vocabulary, forbidden))
    default: throw unsupported("BPE or WordLevel")
    }
  }

  private func id(ofUnknown token: String, _ vocabulary: Vocabulary) throws(FormatError) -> Int32 {
    if let id = vocabulary[token] { return id }
    throw invalid("unk_token", .missing, "\(token) in model.vocab")
  }

  private func bytePair(
    _ vocabulary: Vocabulary, _ forbidden: Set<Int32>
  ) throws(FormatError) -> BytePairModel {
    for key in ["continuing_subword_prefix", "end_of_word_suffix"] {
      if let affix = try string(key), !affix.isEmpty {
        throw invalid(key, .unsupported(found: "\"\(affix)\""), "none")
      }
    }
    if let dropout = value("dropout"), dropout.real != 0 {
      throw invalid("dropout", .unsupported(found: dropout.kind), "none")
    }
    let unknown = try string("unk_token")
    if let unknown { _ = try id(ofUnknown: unknown, vocabulary) }
    let merges = try array("merges").enumerated().map { rank, element throws(FormatError) in
      if let merge = vocabulary.merge(element) { return merge }
      throw invalid(
        "merges[\(rank)]", .malformed(found: element.kind),
        "a merge whose two tokens and result are in the vocabulary")
    }
    let options = BytePairModel.Options(
      unknown: unknown, fusesUnknown: try bool("fuse_unk", default: false),
      fallsBackToBytes: try bool("byte_fallback", default: false),
      ignoresMerges: try bool("ignore_merges", default: false))
    return BytePairModel(vocabulary, merges, options: options, forbidden: forbidden)
  }
}

extension Vocabulary {
  /// A merge is `["a", "b"]`, or `"a b"` in older files.
  fileprivate func merge(_ element: JSONValue) -> BytePairModel.Merge? {
    if case .string(let text) = element { return merge(spaced: text) }
    guard case .array(let sides) = element, sides.count == 2, case .string(let left) = sides[0],
      case .string(let right) = sides[1]
    else { return nil }
    return merge(left, right)
  }
}
