import ComdData
public import ComdMessages
public import ComdSharedRules

// If the user's examples have follow-ups or long answers, the teacher writes several such turns
// about an image in one reply, as for LLaVA's data (Liu et al. 2023, section 3). This is not in the
// paper.

/// One question and its answer, in a request for a conversation.
public struct RequestedTurn: Hashable, Sendable {
  /// The example's wording.
  public var text: String
  /// Whether it continues the turn before it. The other turns stand alone.
  public var isFollowUp = false
  /// Whether the teacher only answers it, instead of writing a question like it.
  public var isVerbatim = false
  public var isLong = false

  public init(_ text: String, isFollowUp: Bool = false, isVerbatim: Bool = false) {
    self.text = text
    self.isFollowUp = isFollowUp
    self.isVerbatim = isVerbatim
  }

  static let followUpMark = "[follow-up]"
  static let verbatimMark = "[exact]"

  /// Its line in the prompt.
  var marked: String {
    text + (isFollowUp ? " " + Self.followUpMark : "") + (isVerbatim ? " " + Self.verbatimMark : "")
  }

  /// Its part of `Method.answersPerRequest`.
  fileprivate var weight: Int { isLong ? 3 : 1 }
}

extension [RequestedTurn] {
  fileprivate var weight: Int { map(\.weight).reduce(0, +) }
}

extension Instruction {
  /// Whether a request for a conversation can have turns like this prompt's. It has one image, and
  /// no room for a system prompt.
  fileprivate var suitsConversation: Bool {
    fitsInList && messages[0].role == .user && !messages[0].images.isEmpty
      && messages.allSatisfy { !$0.text.isEmpty }
  }
}

extension UserExamples {
  /// The user's turns up to this instruction, and its follow-ups; nil unless a request for a
  /// conversation can have them.
  fileprivate func turns(like source: Instruction) -> [RequestedTurn]? {
    let example = opened(by: source.messages).first
    let followUps = example?.followUps ?? []
    guard source.suitsConversation, followUps.allSatisfy(\.images.isEmpty) else { return nil }
    let messages = source.messages + (source.reference.map { [.assistant($0)] } ?? []) + followUps
    return messages.indices.filter { messages[$0].role == .user }.map { index in
      let text = messages[index].text
      var turn = RequestedTurn(
        text, isFollowUp: index > 0, isVerbatim: example?.scope == .everyImage)
      let answer = messages.dropFirst(index + 1).first.flatMap {
        $0.role == .assistant ? $0.text : nil
      }
      turn.isLong =
        !asksForFewWords(text, type: source.type) || words(of: answer ?? "").count > answerWordsMax
      return turn
    }
  }

  /// Whether the teacher is asked for conversations, and not for lists of short answers. It is if
  /// an example names no image, or has a follow-up or a long answer.
  public func callForConversations(in pool: [Instruction]) -> Bool {
    let forEvery = pool.filter(isForEveryImage).map(turns)
    // These have to be asked as they are, so each of them then takes a request.
    if forEvery.contains(nil) { return false }
    if forEvery.compactMap(\.self).joined().count > 1 { return true }
    return pool.contains { instruction in
      guard !isForEveryImage(instruction), let turns = turns(like: instruction) else {
        return false
      }
      return !general.isEmpty || turns.count > 1 || turns[0].isLong
    }
  }
}

extension Method {
  /// An iteration's requests for conversations. They take the images in turn, at most twice.
  ///
  /// An example that no conversation can have, such as a multiple-choice question, takes several
  /// requests for each answer. Such examples therefore get their share of the requests, and not of
  /// the answers.
  ///
  /// - Parameters:
  ///   - fresh: images that may have no instruction yet, in the order in which they are used.
  ///   - limit: the most requests for writing and answering them.
  public func conversationRequests(
    from pools: Pools, like examples: UserExamples, assessments: [InstructionID: Assessment],
    fresh: [Digest], limit: Int?, iteration: Int, isUsable: (InstructionID) -> Bool
  ) -> [AugmentorRequest] {
    let images = imagesByUse(
      fresh: fresh, in: pools, seed: Seeds(run: seed).freshImages(iteration: iteration))
    // A conversation is one example, for which its last turn stands.
    let continued = Set(
      pools.imported.compactMap { $0.explicitMessages.map { Array($0.dropLast(2)) } })
    let given = pools.imported.filter {
      isUsable($0.id) && !continued.contains($0.messages) && !examples.isForEveryImage($0)
    }
    var known: [InstructionID: [RequestedTurn]?] = [:]
    func turns(like source: Instruction) -> [RequestedTurn]? {
      if let turns = known[source.id] { return turns }
      let turns = examples.turns(like: source)
      known[source.id] = .some(turns)
      return turns
    }

    let ids = Set(given.map(\.id))
    func draw(_ count: Int?, _ assessments: [InstructionID: Assessment]) -> [Instruction] {
      instructionsToAugment(
        count, in: iteration, pools: pools, assessments: assessments, isUsable: ids.contains
      ).compactMap { pools[$0] }
    }
    // Each new image gets the examples for every image anyway.
    let assessed = assessments.filter { pools[$0.key].map(examples.isForEveryImage) == false }
    let room = limit.map { min($0, 2 * images.count) * answersPerRequest }
    let sources: [Instruction]
    if let room, !assessed.isEmpty, minNewInstructions == nil {
      // A source with long answers takes several places. The failures have to be among the sources
      // that fit, and random ones fill what is left.
      let weight = given.map { turns(like: $0)?.weight ?? 1 }.reduce(0, +)
      sources = draw(room * given.count / max(1, weight), assessed) + draw(room, [:])
    } else {
      sources = draw(room, assessed)
    }

    let unsuited = given.count { turns(like: $0) == nil }
    let separate = listRequests(
      from: sources.filter { turns(like: $0) == nil }[...], about: images,
      limit: limit.map { $0 * unsuited / max(1, given.count) }, withAnswers: false)
    let remaining = limit.map { $0 - separate.count - separate.map(\.sources.count).reduce(0, +) }

    let taken = min(images.count, separate.count { $0.images.count == 1 })
    let order = pools.twoPasses(
      over: Array(images[taken...] + images[..<taken]), iteration: iteration)
    var filler = ConversationFiller(
      sources: sources.compactMap { source in turns(like: source).map { (source, $0) } }[...],
      examples: examples, pools: pools, capacity: answersPerRequest)
    var requests = separate
    for image in order where requests.count - separate.count < remaining ?? .max {
      if let request = filler.request(about: image, index: requests.count) {
        requests.append(request)
      }
    }
    return requests
  }
}

/// Deals the examples to one request after the other.
private struct ConversationFiller {
  typealias Source = (instruction: Instruction, turns: [RequestedTurn])

  private var sources: ArraySlice<Source>
  private let examples: UserExamples
  private let capacity: Int
  private var forEveryImage: [Source] = []
  /// The wording of the turns that each image has.
  private var asked: [Digest: Set<[String]>] = [:]

  init(sources: ArraySlice<Source>, examples: UserExamples, pools: Pools, capacity: Int) {
    self.sources = sources
    self.examples = examples
    self.capacity = capacity
    for instruction in pools.cache where instruction.images.count == 1 {
      let isForEveryImage = examples.isForEveryImage(instruction)
      // What the teacher has written stands for its example.
      if case .augmented(let id, _) = instruction.lineage, !isForEveryImage,
        let turns = pools[id].flatMap(examples.turns)
      {
        asked[instruction.images[0], default: []].insert(turns.map(\.text))
      }
      guard isForEveryImage || instruction.record != nil,
        let turns = examples.turns(like: instruction)
      else { continue }
      asked[instruction.images[0], default: []].insert(turns.map(\.text))
      if isForEveryImage, instruction.record != nil { forEveryImage.append((instruction, turns)) }
    }
  }

  /// Nil if no example is left that would be new to this image.
  mutating func request(about image: Digest, index: Int) -> AugmentorRequest? {
    var chosen: [Source] = []
    for source in forEveryImage where isNew(source, to: image) { chosen.append(source) }
    var room = capacity - chosen.flatMap(\.turns).weight
    var isFirst = true
    while let source = sources.first {
      let weight = source.turns.weight
      guard isFirst || weight <= room else { break }
      sources.removeFirst()
      isFirst = false
      room -= weight
      // A short question about another image only shows the kind, of which there can be many.
      let isKind = weight == 1 && !examples.isGeneral(source.instruction)
      if isKind || isNew(source, to: image) {
        chosen.append((source.instruction, Array(source.turns.prefix(capacity))))
      }
    }
    guard let first = chosen.first else { return nil }
    var request = AugmentorRequest(like: first.instruction)
    request.index = index
    request.images = [image]
    request.includesAnswers = true
    request.sources = chosen.flatMap { repeatElement($0.instruction, count: $0.turns.count) }
    request.turns = chosen.flatMap(\.turns)
    return request
  }

  private mutating func isNew(_ source: Source, to image: Digest) -> Bool {
    asked[image, default: []].insert(source.turns.map(\.text)).inserted
  }
}
