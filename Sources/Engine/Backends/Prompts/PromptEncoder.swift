public import ComdBasics
public import ComdFormats
public import ComdMessages
import ComdPlatform
public import ComdTransformer

/// Encodes prompts and samples as model input. Workers run the model on it; the coordinator uses it
/// to check lengths in advance.
public struct PromptEncoder: Sendable {
  /// Why a prompt does not fit a model.
  public enum Mismatch: Error, Hashable, CustomStringConvertible {
    case noTokenizer
    case classifier
    case noVision
    case unknownControl(String)
    /// The tokenizer's vocabulary is larger than the model's.
    case otherTokenizer(tokens: Int, model: Int)
    /// This sampling parameter is out of range.
    case sampling(String)

    public var description: String {
      switch self {
      case .noTokenizer: "the model's folder has no tokenizer"
      case .classifier:
        "the model is a classifier, which writes no text: it answers only its own task, in "
          + "`comd predict` and `comd serve`"
      case .noVision: "the prompt contains an image, but the model has no vision tower"
      case .unknownControl(let name):
        "the chat template uses \(name), which is not in the model's vocabulary: "
          + "set models.ROLE.chat_template to the template the model was trained with"
      case .otherTokenizer(let tokens, let model):
        "tokenizer.json belongs to another model: it has token ids up to \(tokens - 1), but the "
          + "model's vocabulary size is \(model); download the matching tokenizer"
      case .sampling(let name): "the request's \(name) is out of range"
      }
    }
  }

  /// Texts average about 4 bytes per token. Beyond this many for each position of the context, a
  /// text is rejected without being tokenized.
  public static let textBytesPerTokenMax = 32

  public let tokenizer: Tokenizer
  let sees: Bool
  private let table = TableCache()

  /// Built for the first request with a schema.
  private final class TableCache: Sendable { let table = Mutex<TokenTable?>(nil) }

  public init(_ model: Model) throws(Mismatch) {
    try self.init(model.config, model.tokenizer, model.imageProcessor)
  }

  init(_ config: ModelConfig, _ tokenizer: Tokenizer?, _ images: ImageProcessor?) throws(Mismatch) {
    guard let tokenizer else { throw config.classifier == nil ? .noTokenizer : .classifier }
    self.tokenizer = tokenizer
    sees = config.vlm != nil && images != nil
  }

  /// The tokens of a part. Images become indices into `images`; new ones are appended to it.
  func segments(
    of part: PromptPart, first: Bool, images: inout [Digest]
  ) throws(Mismatch) -> [Segment] {
    switch part {
    case .text(let text):
      return tokenizer.encode(text, continuesText: !first).map { .token($0) }
    case .special(let name):
      guard let token = tokenizer.specialToken(name) else { throw .unknownControl(name) }
      return [.token(token)]
    case .image(let digest):
      guard sees else { throw .noVision }
      if let place = images.firstIndex(of: digest) { return [.image(place)] }
      images.append(digest)
      return [.image(images.count - 1)]
    }
  }

  /// Encodes a prompt for inference; also returns its images, in index order.
  public func read(
    _ prompt: Prompt
  ) throws(Mismatch) -> (segments: [Segment], images: [Digest]) {
    var images: [Digest] = []
    var segments: [Segment] = []
    for (place, part) in prompt.parts.enumerated() {
      segments += try self.segments(of: part, first: place == 0, images: &images)
    }
    return (segments, images)
  }

  /// Decodes a response and strips its reasoning; empty if it contains only reasoning.
  public func answer(of tokens: [Int32]) -> String {
    // Some models wrap their reasoning in special tokens, which `decode` skips.
    var marks: [Int32: String] = [:]
    for name in reasoningTokens {
      if let token = tokenizer.specialToken(name) { marks[token] = name }
    }
    var text = ""
    var rest = tokens[...]
    while let place = rest.firstIndex(where: { marks[$0] != nil }) {
      text += tokenizer.decode(Array(rest[..<place])) + (marks[rest[place]] ?? "")
      rest = rest[(place + 1)...]
    }
    return withoutReasoning(text + tokenizer.decode(Array(rest))) ?? ""
  }

  /// The token tree of the replies that a format allows; nil if it is unconstrained.
  /// - Throws: `InputError.empty` if the format allows no reply, or an empty one.
  public func read(_ form: ReplyForm) throws -> TokenTree? {
    guard let texts = form.allowedTexts else { return nil }
    let replies = texts.map { tokenizer.encode($0, continuesText: true) }
    let scoring: TokenTree.Scoring = form.scoresAllTokens ? .sequences : .branches
    guard let tree = TokenTree(replies, scoring: scoring) else { throw InputError.empty }
    return tree
  }

  /// Constrained decoding for a schema, in this model's vocabulary.
  /// - Throws: `InputError.schemaUnspellable`.
  public func constraint(_ schema: JSONSchema) throws(InputError) -> SchemaConstraint {
    let tokens = table.table.withLock { table in
      let built = table ?? TokenTable(tokenizer)
      table = built
      return built
    }
    return try SchemaConstraint(schema, tokens)
  }

  /// A training sample as tokens and image positions, with its loss mask.
  public struct EncodedSample {
    /// The segments that all conversations of the sample share.
    public var prefix: [TrainingSegment]
    /// The rest of each conversation.
    public var branches: [[TrainingSegment]]
    /// The images that the segments refer to by index.
    public var images: [Digest]
  }

  /// Encodes a training sample with its loss mask.
  public func read(_ sample: TrainingSample) throws(Mismatch) -> EncodedSample {
    var images: [Digest] = []
    func read(_ parts: [SamplePart], after count: Int) throws(Mismatch) -> [TrainingSegment] {
      var segments: [TrainingSegment] = []
      for (place, part) in parts.enumerated() {
        segments += try self.segments(of: part.part, first: count + place == 0, images: &images)
          .map { TrainingSegment($0, trained: part.trained) }
      }
      return segments
    }
    let prefix = try read(sample.parts, after: 0)
    var branches: [[TrainingSegment]] = []
    for branch in sample.branches {
      branches.append(try read(branch, after: sample.parts.count))
    }
    return EncodedSample(prefix: prefix, branches: branches, images: images)
  }
}
