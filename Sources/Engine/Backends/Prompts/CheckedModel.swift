public import ComdChat
public import ComdFormats
import ComdKernels
public import ComdMessages
import ComdTransformer

/// A run's model whose files the coordinator has validated: it has a tokenizer that contains the
/// special tokens of the run's chat template.
public struct CheckedModel: Sendable {
  private let files: ModelFiles
  private let encoder: PromptEncoder
  /// The maximum tokens of a prompt and its answer; an image takes `imageTokens` of them.
  public let contextLength: Int
  private let imageTokens: Int

  /// - Parameter template: how the run formats the model's conversations; nil if it has none.
  /// - Throws: `FormatError` for a file that is corrupt, missing or not supported, or
  ///   `PromptEncoder.Mismatch`.
  public init(_ path: String, _ template: ChatTemplate?) throws {
    files = try ModelFiles(path)
    encoder = try PromptEncoder(files.config, files.tokenizer, files.imageProcessor)
    let outline = ModelOutline(files.config, files.imageProcessor)
    contextLength = outline.text.contextLength
    imageTokens = outline.imageTokens
    let size = outline.text.vocabularySize
    if encoder.tokenizer.textTokenCount > size {
      throw PromptEncoder.Mismatch.otherTokenizer(
        tokens: encoder.tokenizer.textTokenCount, model: size)
    }
    for name in template?.specialTokens ?? [] {
      guard let token = encoder.tokenizer.specialToken(name), token < size else {
        throw PromptEncoder.Mismatch.unknownControl(name)
      }
    }
  }

  public var path: String { files.path }
  /// The files that workers need.
  public var paths: [String] { files.paths }
  public var ownTemplate: OwnTemplate { OwnTemplate(encoder.tokenizer, files.config) }
  public var seesImages: Bool { files.seesImages }
  /// `model_type` of a vision-language model; nil for a text model.
  public var modelType: String? { files.config.vlm?.modelType }
  /// Whether the model has a vision tower but no image processor config.
  public var lacksImageProcessor: Bool { files.config.vlm != nil && !files.seesImages }

  /// See `ModelFiles.checkWeights`.
  public func checkWeights(
    onProgress: @escaping @Sendable (_ done: Int, _ all: Int) -> Void
  ) throws(FormatError) {
    try files.checkWeights(onProgress: onProgress)
  }

  /// The length of a training sample in tokens. Conversations with a shared prefix count together:
  /// they do not attend to each other, but the context length also bounds a training step's memory.
  public func length(of sample: TrainingSample) -> Int {
    length(of: sample.allParts.map(\.part))
  }

  /// The length of a prompt in tokens, without its answer.
  public func length(of prompt: Prompt) -> Int { length(of: prompt.parts) }

  /// The size of something that does not fit a model's context.
  public enum Oversize: Hashable, Sendable {
    case tokens(Int)
    /// The text is too long to be worth tokenizing.
    case textBytes(Int)
  }

  /// Nil if the sample fits the model's context.
  public func oversize(of sample: TrainingSample) -> Oversize? {
    oversize(of: sample.allParts.map(\.part), in: contextLength)
  }

  /// Nil if the prompt fits the model's context together with an answer of at least one token.
  public func oversize(of prompt: Prompt) -> Oversize? {
    oversize(of: prompt.parts, in: contextLength - 1)
  }

  /// Skips tokenization for texts that are certainly short enough, or far too long.
  private func oversize(of parts: [PromptPart], in limit: Int) -> Oversize? {
    var bytes = 0
    for case .text(let text) in parts { bytes += text.utf8.count }
    if bytes / PromptEncoder.textBytesPerTokenMax > limit { return .textBytes(bytes) }
    if let most = lengthAtMost(of: parts), most <= limit { return nil }
    let tokens = length(of: parts)
    return tokens > limit ? .tokens(tokens) : nil
  }

  private func length(of parts: [PromptPart]) -> Int {
    parts.enumerated().reduce(0) { length, part in
      switch part.element {
      case .text(let text):
        length + encoder.tokenizer.encode(text, continuesText: part.offset > 0).count
      case .special: length + 1
      case .image: length + imageTokens
      }
    }
  }

  /// An upper bound: each token covers at least one ASCII character, and some tokenizers add a
  /// prefix token to a text. Nil if the text is not ASCII.
  private func lengthAtMost(of parts: [PromptPart]) -> Int? {
    var length = 0
    for part in parts {
      switch part {
      case .text(let text):
        guard text.utf8.allSatisfy({ $0 < 0x80 }) else { return nil }
        length += text.utf8.count + 1
      case .special: length += 1
      case .image: length += imageTokens
      }
    }
    return length
  }
}
