public import Domain
public import Formats
public import Transformer

/// Turns prompts and samples into the input of a model: on workers, which compute with it, and at
/// the coordinator, which checks its length beforehand.
public struct PromptReader: Sendable {
  /// Why a prompt does not fit a model.
  public enum Mismatch: Error, Hashable, CustomStringConvertible {
    case noTokenizer
    case noVision
    case unknownControl(String)
    /// The tokenizer has more tokens than the model knows.
    case otherTokenizer(tokens: Int, model: Int)

    public var description: String {
      switch self {
      case .noTokenizer: "the model's folder has no tokenizer"
      case .noVision: "the prompt shows a picture, the model cannot see"
      case .unknownControl(let name):
        "the conversation template writes \(name), which is no token of the model: "
          + "set models.…conversation to the template it was trained with"
      case .otherTokenizer(let tokens, let model):
        "tokenizer.json is that of another model: it has tokens up to \(tokens - 1), the model "
          + "knows \(model): fetch the one that belongs to it"
      }
    }
  }

  public let tokenizer: Tokenizer
  let sees: Bool

  public init(_ model: Model) throws(Mismatch) {
    guard let tokenizer = model.tokenizer else { throw .noTokenizer }
    self.tokenizer = tokenizer
    sees = model.imageToken != nil && model.imageProcessor != nil
  }

  /// For a model that is not loaded.
  init(_ files: ModelFiles) throws(Mismatch) {
    guard let tokenizer = files.tokenizer else { throw .noTokenizer }
    self.tokenizer = tokenizer
    sees = files.seesPictures
  }

  /// The tokens of a part. Pictures become indices into `images`; new ones are appended to it.
  func pieces(
    of part: PromptPart, first: Bool, images: inout [Digest]
  ) throws(Mismatch) -> [Piece] {
    switch part {
    case .text(let text):
      return tokenizer.encode(text, continuesText: !first).map { .token($0) }
    case .control(let name):
      guard let token = tokenizer.controlToken(name) else { throw .unknownControl(name) }
      return [.token(token)]
    case .image(let digest):
      guard sees else { throw .noVision }
      if let place = images.firstIndex(of: digest) { return [.image(place)] }
      images.append(digest)
      return [.image(images.count - 1)]
    }
  }

  /// Reads a prompt to answer; also returns its pictures, in the order of their indices.
  public func read(
    _ prompt: Prompt
  ) throws(Mismatch) -> (pieces: [Piece], images: [Digest]) {
    var images: [Digest] = []
    var pieces: [Piece] = []
    for (place, part) in prompt.parts.enumerated() {
      pieces += try self.pieces(of: part, first: place == 0, images: &images)
    }
    return (pieces, images)
  }

  /// What a model has said with these tokens, without its thoughts; empty if it has only thought.
  public func answer(of tokens: [Int32]) -> String {
    // Some models have control tokens around their thoughts, which `decode` leaves out.
    var marks: [Int32: String] = [:]
    for name in thoughtControls {
      if let token = tokenizer.controlToken(name) { marks[token] = name }
    }
    var text = ""
    var rest = tokens[...]
    while let place = rest.firstIndex(where: { marks[$0] != nil }) {
      text += tokenizer.decode(Array(rest[..<place])) + (marks[rest[place]] ?? "")
      rest = rest[(place + 1)...]
    }
    return withoutThoughts(text + tokenizer.decode(Array(rest))) ?? ""
  }

  /// The replies that a form allows; nil if it allows any.
  /// - Throws: `InputError.empty` if the form allows none, or one without tokens.
  public func read(_ form: ReplyForm) throws -> TokenTree? {
    guard let texts = form.allowedTexts else { return nil }
    guard let tree = TokenTree(texts.map { tokenizer.encode($0, continuesText: true) }) else {
      throw InputError.empty
    }
    return tree
  }

  /// Reads a sample to train on, with its loss mask; also returns its pictures.
  public func read(
    _ sample: TrainingSample
  ) throws(Mismatch) -> (
    prefix: [TrainingPiece], branches: [[TrainingPiece]], images: [Digest]
  ) {
    var images: [Digest] = []
    func read(_ parts: [TrainingPart], after count: Int) throws(Mismatch) -> [TrainingPiece] {
      var pieces: [TrainingPiece] = []
      for (place, part) in parts.enumerated() {
        pieces += try self.pieces(of: part.part, first: count + place == 0, images: &images)
          .map { TrainingPiece($0, trained: part.trained) }
      }
      return pieces
    }
    let prefix = try read(sample.parts, after: 0)
    var branches: [[TrainingPiece]] = []
    for branch in sample.branches {
      branches.append(try read(branch, after: sample.parts.count))
    }
    return (prefix, branches, images)
  }
}
