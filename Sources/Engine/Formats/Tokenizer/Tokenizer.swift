/// Converts text to tokens and back, as the `tokenizers` package does with the same tokenizer.json.
public struct Tokenizer: Sendable {
  enum Model: Sendable {
    case bytePair(BytePairModel)
    /// Looks up whole words; those that are not in the vocabulary become `unknown`.
    case wordLevel(unknown: String, id: Int32)
  }

  /// The keys in tokenizer_config.json of the roles that all tokenizers know.
  static let usualRoles = ["bos_token", "eos_token", "unk_token", "pad_token"]

  let vocabulary: Vocabulary
  let added: AddedTokens
  let normalizers: [Normalizer]
  let splitters: [Splitter]
  /// Tokens use GPT-2's byte-level alphabet.
  let isByteLevel: Bool
  let model: Model
  /// The steps that turn tokens into text. If this is nil, tokens are joined with spaces.
  let decoders: [TokenDecoder]?
  /// The tokens of `usualRoles`, and of those that a processor asks for, such as `boi_token`.
  var roles: [String: String] = [:]
  /// Tokens that the model expects before and after a text, like Llama's beginning-of-text token.
  public internal(set) var prefixTokens: [Int32] = []
  public internal(set) var suffixTokens: [Int32] = []
  /// The Jinja template that came with the tokenizer.
  public var chatTemplate: String?

  /// The highest id plus one.
  public var vocabularyCount: Int { vocabulary.texts.count }

  /// The highest id that plain text can become, plus one; plain text never becomes an added token.
  public var textTokenCount: Int {
    let last = vocabulary.texts.indices.last {
      vocabulary.texts[$0] != nil && !added.ids.contains(Int32($0))
    }
    return 1 + (last ?? -1)
  }

  public var beginToken: Int32? { roles["bos_token"].flatMap { vocabulary[$0] } }
  public var endToken: Int32? { roles["eos_token"].flatMap { vocabulary[$0] } }
  public var padToken: Int32? { roles["pad_token"].flatMap { vocabulary[$0] } }

  /// The id of a special token or another added token, like `<|im_end|>`; nil for any other text.
  public func specialToken(_ name: String) -> Int32? {
    added.tokens.last { $0.content.utf8.elementsEqual(name.utf8) }?.id
  }

  /// Encodes plain text, without prefix and suffix. The result never contains special tokens, even
  /// if the text spells one out.
  ///
  /// - Parameter continuesText: whether the text follows other tokens of the same prompt. This
  ///   matters only for tokenizers that mark the beginning of a text, but not of its parts.
  public func encode(_ text: String, continuesText: Bool = false) -> [Int32] {
    tokens(of: text, parsesSpecialTokens: false, startsText: !continuesText)
  }

  /// Encodes text, parsing special tokens and adding prefix and suffix: the default of
  /// `tokenizers`.
  public func encodeWithSpecialTokens(_ text: String) -> [Int32] {
    prefixTokens + tokens(of: text, parsesSpecialTokens: true, startsText: true) + suffixTokens
  }

  /// Encodes a prompt segment, parsing special tokens.
  public func encodeMarkup(_ text: String) -> [Int32] {
    tokens(of: text, parsesSpecialTokens: true, startsText: false)
  }

  /// A token as the vocabulary spells it.
  public func name(of token: Int32) -> String? { vocabulary.text(token) }

  /// Splits the output of a chat template into text and special tokens.
  public func splitAtSpecialTokens(_ text: String) -> [(text: String, isControl: Bool)] {
    // Some files do not mark the tokens of their template as special.
    var specialTokens = added.tokens.filter {
      ($0.isSpecial || $0.content.hasPrefix("<")) && text.utf8.contains($0.content.utf8)
    }
    for index in specialTokens.indices { specialTokens[index].isNormalized = false }
    return AddedTokens(specialTokens)
      .segments(Array(text.unicodeScalars), normalized: false, parsesSpecialTokens: true).map {
        switch $0 {
        case .text(let scalars): (string(scalars), false)
        case .token(let id): (name(of: id) ?? "", true)
        }
      }
  }

  /// The text of some tokens; ids that are not in the vocabulary are skipped.
  public func decode(_ tokens: [Int32], keepingSpecialTokens: Bool = false) -> String {
    let texts = tokens.compactMap { token in
      keepingSpecialTokens || !added.special.contains(token)
        ? added.normalizedTexts[token] ?? vocabulary.text(token) : nil
    }
    guard let decoders else { return texts.joined(separator: " ") }
    return decoders.reduce(texts) { $1.apply($0) }.joined()
  }

  private func tokens(of text: String, parsesSpecialTokens: Bool, startsText: Bool) -> [Int32] {
    var tokens: [Int32] = []
    var isFirst = startsText
    let scalars = Array(text.unicodeScalars)
    for segment in added.segments(
      scalars, normalized: false, parsesSpecialTokens: parsesSpecialTokens)
    {
      switch segment {
      case .token(let id): tokens.append(id)
      case .text(let part):
        let normal = normalizers.reduce(part) { $1.apply($0) }
        for inner in added.segments(
          normal, normalized: true, parsesSpecialTokens: parsesSpecialTokens)
        {
          switch inner {
          case .token(let id): tokens.append(id)
          case .text(let piece): encode(piece, startsText: isFirst, into: &tokens)
          }
          isFirst = false
        }
      }
      isFirst = false
    }
    return tokens
  }

  private func encode(_ text: [Unicode.Scalar], startsText: Bool, into tokens: inout [Int32]) {
    var pieces = [text]
    for splitter in splitters {
      pieces = pieces.enumerated().flatMap { index, piece in
        splitter.apply(piece, startsText: startsText && index == 0)
      }
    }
    for piece in pieces where !piece.isEmpty {
      let spelled = isByteLevel ? ByteAlphabet.encode(piece) : piece
      switch model {
      case .bytePair(let model): tokens += model.encode(spelled)
      case .wordLevel(_, let unknown):
        let id = vocabulary[string(spelled)]
        tokens.append(id.flatMap { added.special.contains($0) ? nil : $0 } ?? unknown)
      }
    }
  }
}
