import ComdData
public import ComdMessages
public import ComdSharedRules

/// The augmentor's reply to a request for a new instruction.
public struct Proposal: Hashable, Sendable {
  /// The instruction that the augmentor was given.
  public var from: InstructionID
  /// The new instruction's images; nil means those of the source instruction.
  public var images: [Digest]?
  /// The raw reply; nil if the job failed permanently.
  public var reply: String?
  /// The reply was truncated at the token limit.
  public var isTruncated: Bool
  /// The answer that has come with the instruction, if any.
  public var answer: String?
  /// What was asked for, if it is a turn of a conversation.
  public var turn: RequestedTurn?
  /// The result of `cleanText`, if a `ProposalReader` has computed it ahead.
  var cleaned: Result<String, ProposalRejection>?

  public init(
    from: InstructionID, images: [Digest]? = nil, reply: String?, isTruncated: Bool = false
  ) {
    self.from = from
    self.images = images
    self.reply = reply
    self.isTruncated = isTruncated
  }
}

/// The outcome of one proposal.
public struct Decision: Hashable, Sendable {
  public var from: InstructionID
  public var outcome: ProposalOutcome
}

/// Ends an iteration: filters all proposals and adds the admitted ones to the pools.
///
/// Each proposal is cleaned, then compared with every instruction about the same image, including
/// those admitted before it. It is admitted unless `method.duplicates` finds it too similar to one.
/// It inherits its source's task type and system prompt, and the images, unless the proposal has
/// its own. It does not inherit earlier turns. A follow-up has the proposal before it as its
/// context, and is rejected unless that is admitted with an answer.
///
/// - Parameter prompts: a reply that quotes the augmentor's prompt is rejected.
/// - Returns: one decision per proposal, in the same order.
/// - Precondition: every `from` is in the cache pool.
/// - Source: Li et al. 2023, section 3.3.3.
public func admit(
  _ proposals: [Proposal], to pools: inout Pools, iteration: Int, method: Method,
  prompts: PromptSet? = nil
) -> [Decision] {
  let sources = proposals.map { proposal in
    guard var source = pools[proposal.from] else {
      preconditionFailure("\(proposal.from) is not in the cache pool")
    }
    source.images = proposal.images ?? source.images
    return source
  }
  var index = SimilarityIndex(
    of: pools.cache, images: Set(sources.map(\.images)), method: method)
  let promptWords = Dictionary(
    uniqueKeysWithValues: Set(sources.map(\.type)).map { type in
      (type, words(of: prompts?.augmentorWording(for: type) ?? ""))
    })
  var drafts: [InstructionDraft] = []
  var decisions: [Decision] = []
  // The previous proposal with its answer; nil if it lacks one, or is rejected.
  var conversation: [Message<Digest>]?
  for (proposal, source) in zip(proposals, sources) {
    let outcome: ProposalOutcome
    let earlier = conversation
    conversation = nil
    do throws(ProposalRejection) {
      let text = try (proposal.cleaned ?? proposal.cleanText(like: source)).get()
      if proposal.turn?.isVerbatim != true, isEcho(text, of: promptWords[source.type] ?? []) {
        throw .form("repeats the prompt")
      }
      let id = InstructionID(pools.nextID.number + Int64(drafts.count))
      let messages: [Message<Digest>]
      if proposal.turn?.isFollowUp == true {
        // The same words ask something else after another turn, so it is no duplicate.
        guard let earlier else { throw .form("follows a turn without an answer") }
        messages = earlier + [.user(text)]
      } else {
        do throws(ProposalRejection) {
          try index.insert(text, of: source.images, as: id)
        } catch {
          if proposal.turn?.isVerbatim != true { throw error }
        }
        let system = source.explicitMessages?.filter { $0.role == .system } ?? []
        messages = system + [.user(text, images: source.images)]
      }
      drafts.append(
        InstructionDraft(
          messages: messages, type: source.type,
          lineage: .augmented(from: source.id, iteration: iteration)))
      conversation = proposal.answer.map { messages + [.assistant($0)] }
      outcome = .admitted(id)
    } catch {
      outcome = .rejected(error)
    }
    decisions.append(Decision(from: proposal.from, outcome: outcome))
  }
  pools.refresh(with: drafts)
  return decisions
}

extension Proposal {
  /// The instruction in the reply.
  func cleanText(like source: Instruction) -> Result<String, ProposalRejection> {
    if let turn, turn.isVerbatim { return .success(turn.text) }
    guard let reply else { return .failure(.failed) }
    if isTruncated { return .failure(.form("truncated")) }
    let example = turn?.text ?? source.text
    return Result { () throws(ProposalRejection) in
      try cleanProposal(
        reply, like: example, charactersMax: Method.instructionCharactersMax(like: example))
    }
  }
}

/// Returns the decisions about the proposals that `admit` would reject, each taken on its own.
public func rejections(
  of proposals: [Proposal], in pools: Pools, iteration: Int, method: Method, prompts: PromptSet
) -> [Decision] {
  let decisions = proposals.flatMap { proposal in
    var scratch = pools
    return admit([proposal], to: &scratch, iteration: iteration, method: method, prompts: prompts)
  }
  return decisions.filter { if case .rejected = $0.outcome { true } else { false } }
}
