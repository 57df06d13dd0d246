public import ComdMessages
public import ComdSharedRules

/// What the user has written beyond a single instruction about a named image: a question for any
/// image, or turns that the teacher has to answer one after the other. This is not in the paper.
public struct UserExample: Hashable, Codable, Sendable {
  public enum Scope: String, Codable, Sendable {
    /// It is about the images that it names, or about none.
    case ownImages
    /// It names no image, and takes turns with the other such examples on the user's images.
    case anyImage
    case everyImage
  }

  /// Stands for the image of an example that names none.
  public static let placeholder = Digest(words: (0, 0, 0, 0))

  public var opening: InstructionDraft
  /// The user's further turns. Each is asked after the teacher's answers to those before it.
  public var followUps: [Message<Digest>]
  public var scope: Scope

  public init(_ opening: InstructionDraft, followUps: [Message<Digest>] = [], scope: Scope) {
    self.opening = opening
    self.followUps = followUps
    self.scope = scope
  }

  /// The teacher's requests, if each turn has one to itself.
  public var requests: Int { 1 + followUps.count }

  /// The opening of an example that names no image, as an instruction about this one.
  public func opening(about image: Digest) -> InstructionDraft {
    let own = opening.instruction
    return InstructionDraft(
      messages: own.messages.map { $0.mapImages { _ in image } }, type: own.type,
      lineage: own.lineage)
  }
}

/// A run's `UserExample`s, which are found by the instructions that open them.
public struct UserExamples: Sendable {
  /// Those that name no image.
  public let general: [UserExample]
  private let byOpening: [[Message<Digest>]: [UserExample]]

  public init(_ examples: [UserExample]) {
    general = examples.filter { $0.scope != .ownImages }
    byOpening = Dictionary(grouping: examples, by: \.opening.instruction.messages)
  }

  /// The examples that begin with this prompt. Several may differ in their follow-ups.
  public func opened(by prompt: [Message<Digest>]) -> [UserExample] {
    if byOpening.isEmpty { return [] }
    return byOpening[prompt] ?? byOpening[prompt.withPlaceholders] ?? []
  }

  /// The requests for the follow-ups of these prompts.
  public func followUpCount(of prompts: some Sequence<[Message<Digest>]>) -> Int {
    byOpening.isEmpty ? 0 : prompts.lazy.flatMap(opened).map(\.followUps.count).reduce(0, +)
  }

  public func followUpCount(of instructions: some Sequence<Instruction>) -> Int {
    followUpCount(of: instructions.lazy.map(\.messages))
  }

  /// `UserExample.requests` of each example in this scope.
  public func requests(of scope: UserExample.Scope) -> [Int] {
    general.filter { $0.scope == scope }.map(\.requests)
  }

  public func isForEveryImage(_ instruction: Instruction) -> Bool {
    opened(by: instruction.messages).contains { $0.scope == .everyImage }
  }

  /// Whether the instruction is an example that names no image.
  public func isGeneral(_ instruction: Instruction) -> Bool {
    opened(by: instruction.messages).contains { $0.scope != .ownImages }
  }

  /// The example for any image to which this question or follow-up belongs.
  fileprivate func forAnyImage(like instruction: Instruction) -> UserExample? {
    let opening = instruction.messages.prefix { $0.role != .assistant }
    return opened(by: Array(opening)).first { $0.scope == .anyImage }
  }

  /// Asks the examples that name no image about these images, as they are written.
  ///
  /// Those for every image get half of the requests, and what the others do not need. The two kinds
  /// take the unused images from opposite ends, so that none of those gets a second example before
  /// all have one. Any prefix of the result is a plan for a lower limit.
  ///
  /// - Parameters:
  ///   - unused: images that have no instruction yet; `used` follow them.
  ///   - asked: prompts that are not repeated.
  ///   - mix: the turns that the examples for any image take; if it is empty, each has one.
  public func deal(
    over unused: [Digest], then used: [Digest] = [], besides asked: Set<[Message<Digest>]> = [],
    mix: [UserExample] = [], requests: Int, seed: UInt64
  ) -> [InstructionDraft] {
    var seen: Set<[Message<Digest>]> = []
    let distinct = general.filter { seen.insert($0.opening.instruction.messages).inserted }
    let forEvery = distinct.filter { $0.scope == .everyImage }
    var random = SeededRandom(seed: seed, "dealt examples")
    let others = random.shuffled(distinct.filter { $0.scope == .anyImage })
    let turns = mix.isEmpty ? others : mix
    let forward = unused + used
    let backward = unused.reversed() + used

    var asked = asked
    var dealt: [InstructionDraft] = []
    var every = (next: 0, requests: 0)
    var other = (next: 0, requests: 0)
    while true {
      let hasEvery = every.next < forEvery.count * forward.count
      let hasOther = other.next < others.count * backward.count
      let takesEvery = hasEvery && (!hasOther || every.requests <= other.requests)
      let draft: InstructionDraft
      if takesEvery {
        let (image, example) = every.next.quotientAndRemainder(dividingBy: forEvery.count)
        draft = forEvery[example].opening(about: forward[image])
        every.next += 1
      } else if hasOther {
        let (pass, image) = other.next.quotientAndRemainder(dividingBy: backward.count)
        draft = turns[(image + pass) % turns.count].opening(about: backward[image])
        other.next += 1
      } else {
        return dealt
      }
      guard asked.insert(draft.instruction.messages).inserted else { continue }
      let cost = 1 + followUpCount(of: [draft.instruction])
      if every.requests + other.requests + cost > requests { return dealt }
      if takesEvery { every.requests += cost } else { other.requests += cost }
      dealt.append(draft)
    }
  }
}

extension Method {
  /// The examples that name no image, as new instructions about the images that need them most.
  ///
  /// Beside examples with their own images, they leave the augmentor its share of the limit. After
  /// an assessment, an example is asked more often if the student has failed at it. The paper's
  /// method has the augmentor write all instructions after the first iteration.
  public func dealtInstructions(
    _ examples: UserExamples, to pools: Pools, assessments: [InstructionID: Assessment] = [:],
    fresh: [Digest], limit: Int, iteration: Int = 0
  ) -> [InstructionDraft] {
    guard !examples.general.isEmpty, iteration == 0 || asksAboutNewImages else { return [] }
    let imported = pools.imported
    let sources = imported.filter(examples.isGeneral)
    let sourceIDs = Dictionary(
      sources.map { ($0.messages.withPlaceholders, $0.id) }, uniquingKeysWith: min)
    let available = UserExamples(
      sourceIDs.sorted { $0.value < $1.value }.flatMap { examples.opened(by: $0.key) })
    let anyImage = sources.count { !examples.isForEveryImage($0) }
    let own = imported.count - sources.count

    let images = imagesByUse(fresh: fresh, in: pools, seed: seed)
    let shown = Set(pools.cache.lazy.flatMap(\.images))
    let forEvery = available.requests(of: .everyImage).reduce(0, +)
    let rest = limit - min(limit, (limit + imported.count) / 2, forEvery * images.count)
    let forAugmentor = rest * own / max(1, own + anyImage)
    func example(of id: InstructionID) -> UserExample? { pools[id].flatMap(available.forAnyImage) }
    let assessed = assessments.filter { example(of: $0.key) != nil }
    let mix = instructionsToAugment(
      assessed.isEmpty ? 0 : rest - forAugmentor, in: iteration, pools: pools, assessments: assessed
    ) { example(of: $0) != nil }
    let dealt = available.deal(
      over: images.filter { !shown.contains($0) }, then: images.filter(shown.contains),
      besides: Set(pools.cache.map(\.messages)), mix: mix.compactMap(example),
      requests: limit - forAugmentor, seed: seed)
    return dealt.compactMap { draft in
      sourceIDs[draft.instruction.messages.withPlaceholders].map { source in
        var copy = draft
        copy.instruction.lineage = .augmented(from: source, iteration: iteration)
        return copy
      }
    }
  }
}

extension [Message<Digest>] {
  fileprivate var withPlaceholders: Self { map { $0.mapImages { _ in UserExample.placeholder } } }

  /// Whether the prompt has earlier turns.
  public var isFollowUp: Bool { contains { $0.role == .assistant } }
}
