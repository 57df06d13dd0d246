import ComdData
public import ComdMessages
public import ComdSharedRules

/// The first instructions that the teacher generates for a run that has only images.
///
/// Not in the paper, which starts from a dataset of instructions.
public struct BootstrapPlan: Hashable, Codable, Sendable {
  /// The valid values of `perImage`.
  public static let perImageRange = 1...100

  /// Distinct images, in the order of the pool.
  public var images: [Digest]
  public var perImage: Int

  public init(images: [Digest], perImage: Int) {
    self.images = images
    self.perImage = perImage
  }

  /// One request for a first instruction.
  public struct Item: Hashable, Sendable {
    public var image: Digest
    /// The instruction's index among those about its image, from 0.
    public var turn: Int

    /// Its index in `JobArray.firstInstructions`, which stays the same if other images are added.
    public var index: Int { image.jobIndex ^ turn }
  }

  /// One item for each instruction, in the order of the pool.
  public var items: [Item] {
    images.flatMap { image in (0..<perImage).map { Item(image: image, turn: $0) } }
  }
}

/// The teacher's reply to a request for a first instruction.
public struct FirstReply: Hashable, Sendable {
  public var image: Digest
  /// The instruction's index among those about its image, from 0.
  public var turn: Int
  public var type: InstructionType
  /// The raw reply; nil if the job failed permanently.
  public var text: String?
  /// The reply was truncated at the token limit.
  public var isTruncated: Bool

  public init(
    image: Digest, turn: Int, type: InstructionType, text: String?, isTruncated: Bool = false
  ) {
    self.image = image
    self.turn = turn
    self.type = type
    self.text = text
    self.isTruncated = isTruncated
  }
}

/// A reply, with the instruction that it yields or the reason why it yields none.
public struct FirstDecision: Hashable, Sendable {
  public var reply: FirstReply
  public var outcome: Result<String, ProposalRejection>

  public init(_ reply: FirstReply, _ outcome: Result<String, ProposalRejection>) {
    self.reply = reply
    self.outcome = outcome
  }

  /// Nil if the reply is rejected.
  public var instruction: String? { try? outcome.get() }
}

/// Filters the teacher's replies as `admit` filters the augmentor's: each is cleaned, and of two
/// near-duplicates about one image the first is kept. Replies that quote their prompt are rejected.
///
/// - Returns: one decision for each reply, in the same order.
public func admitFirstInstructions(
  _ replies: [FirstReply], method: Method, prompts: PromptSet
) -> [FirstDecision] {
  var index = SimilarityIndex(of: [], images: [], method: method)
  return zip(replies, 1...).map { reply, number in
    do throws(ProposalRejection) {
      guard let raw = reply.text else { throw .failed }
      if reply.isTruncated { throw .form("truncated") }
      let text = try cleanProposal(
        raw, like: "", charactersMax: Method.instructionCharactersMax(like: ""))
      let (preamble, rest) = prompts.bootstrapText(for: reply.type)
      if isEcho(text, of: words(of: preamble + "\n" + rest)) { throw .form("repeats the prompt") }
      try index.insert(text, of: [reply.image], as: InstructionID(Int64(number)))
      return FirstDecision(reply, .success(text))
    } catch {
      return FirstDecision(reply, .failure(error))
    }
  }
}

/// Whether three quarters of a reply, and at least six words, are one passage of the prompt. Small
/// models often answer a request for a question that way.
///
/// - Parameter asked: the `words` of the prompt.
func isEcho(_ reply: String, of asked: [String]) -> Bool {
  let said = words(of: reply)
  let length = max(6, (3 * said.count + 3) / 4)
  return said.indices.dropLast(length - 1).contains {
    asked.firstIndex(ofRun: Array(said[$0..<$0 + length])) != nil
  }
}

extension ProposalRejection {
  /// The category under which rejected first instructions are counted.
  public var topic: String {
    switch self {
    case .empty: "empty"
    case .form(let problem): problem
    case .tooSimilar: "near-duplicate"
    case .failed: "no reply"
    }
  }
}

extension FirstDecision: CustomStringConvertible {
  /// The instruction, or the reason for the rejection and the beginning of the reply.
  public var description: String {
    switch outcome {
    case .success(let instruction): return instruction
    case .failure(let rejection):
      guard let text = reply.text else { return rejection.topic }
      return "\(rejection.topic): \(String(text.unicodeScalars.prefix(200)).debugDescription)"
    }
  }
}
