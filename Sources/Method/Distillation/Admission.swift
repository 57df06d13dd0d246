public import ComdDomain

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
/// Proposals are processed in id order of their source instructions, so the result does not depend
/// on the order of arrival. Each is cleaned, then compared with every instruction about the same
/// image, including those admitted earlier in the iteration. It is admitted only if every ROUGE-L
/// F-measure is below `method.rougeLMax`. It inherits its source's task type and system prompt, and
/// the images, unless the proposal has its own. It does not inherit earlier turns.
///
/// - Parameter prompts: a reply that quotes the augmentor's prompt is rejected.
/// - Returns: one decision per proposal, in the order processed.
/// - Precondition: every `from` is in the cache pool and occurs at most once.
/// - Source: Li et al. 2023, section 3.3.3.
public func admit(
  _ proposals: [Proposal], to pools: inout Pools, iteration: Int, method: Method,
  prompts: PromptSet? = nil
) -> [Decision] {
  let ordered = proposals.sorted { $0.from < $1.from }
  let sources = ordered.map { proposal in
    guard var source = pools[proposal.from] else {
      preconditionFailure("\(proposal.from) is not in the cache pool")
    }
    source.images = proposal.images ?? source.images
    return source
  }
  var index = SimilarityIndex(
    of: pools.cache, images: Set(sources.map(\.images)), limit: method.rougeLMax)
  var drafts: [InstructionDraft] = []
  var decisions: [Decision] = []
  for (proposal, source) in zip(ordered, sources) {
    let outcome: ProposalOutcome
    do throws(ProposalRejection) {
      guard let reply = proposal.reply else { throw .failed }
      if proposal.isTruncated { throw .form("cut off") }
      let text = try cleanProposal(
        reply, like: source.text, charactersMax: method.instructionCharactersMax)
      if let prompt = prompts?.augmentorWording(for: source.type), isEcho(text, of: prompt) {
        throw .form("repeats the prompt")
      }
      let id = InstructionID(pools.nextID.number + Int64(drafts.count))
      try index.insert(text, of: source.images, as: id)
      let system = source.explicitMessages?.filter { $0.role == .system } ?? []
      drafts.append(
        InstructionDraft(
          messages: system + [.user(text, images: source.images)], type: source.type,
          lineage: .augmented(from: source.id, iteration: iteration)))
      outcome = .admitted(id)
    } catch {
      outcome = .rejected(error)
    }
    decisions.append(Decision(from: proposal.from, outcome: outcome))
  }
  pools.refresh(with: drafts)
  return decisions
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

/// Detects near-duplicate instructions about the same image.
///
/// Words are compared as integers, and lengths before words: `2 min(m, n) / (m + n)` bounds the
/// F-measure. With a hundred instructions on an image, a proposal costs some microseconds.
struct SimilarityIndex {
  private struct Entry {
    var id: InstructionID
    var tokens: [UInt32]
    /// Kept only for a text without words.
    var text: String?
  }

  private let limit: Double
  private var entries: [[Digest]: [Entry]] = [:]
  private var numbers: [String: UInt32] = [:]

  /// - Parameter images: only instructions about these images are indexed; text-only instructions
  ///   are compared with one another.
  init(of instructions: [Instruction], images: Set<[Digest]>, limit: Double) {
    self.limit = limit
    for instruction in instructions where images.contains(instruction.images) {
      entries[instruction.images, default: []].append(entry(instruction.text, instruction.id))
    }
  }

  /// Adds the text, unless it is too similar to an instruction about the same image.
  ///
  /// A text without words, such as a row of symbols, is rejected only if it is identical to another
  /// one; the similarity is then 1.
  ///
  /// - Throws: `tooSimilar` with the most similar instruction, the oldest in a tie.
  mutating func insert(
    _ text: String, of images: [Digest], as id: InstructionID
  ) throws(ProposalRejection) {
    let new = entry(text, id)
    var nearest: (id: InstructionID, rougeL: Double)?
    for old in entries[images, default: []] {
      let value = similarity(new, old)
      if let nearest, value <= nearest.rougeL { continue }
      if value >= limit { nearest = (old.id, value) }
    }
    if let nearest { throw .tooSimilar(to: nearest.id, rougeL: nearest.rougeL) }
    entries[images, default: []].append(new)
  }

  private func similarity(_ a: Entry, _ b: Entry) -> Double {
    let m = a.tokens.count
    let n = b.tokens.count
    if m == 0, n == 0 { return a.text == b.text ? 1 : 0 }
    let bound = fMeasure(common: min(m, n), m, n)
    return bound < limit ? bound : fMeasure(common: commonSubsequence(a.tokens, b.tokens), m, n)
  }

  private mutating func entry(_ text: String, _ id: InstructionID) -> Entry {
    let tokens = words(of: text).map { word in
      let number = numbers[word] ?? UInt32(numbers.count)
      numbers[word] = number
      return number
    }
    return Entry(id: id, tokens: tokens, text: tokens.isEmpty ? text : nil)
  }
}
