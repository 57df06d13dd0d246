import ComdData
public import ComdMessages
public import ComdSharedRules

/// One request to the augmentor, for a new instruction like each of its sources.
public struct AugmentorRequest: Hashable, Sendable {
  /// Its index in its job array, from which its seed is derived.
  public var index: Int
  /// What the new instructions are about.
  public var images: [Digest]
  /// Never empty. Several sources are sent, and answered, as a numbered list.
  public var sources: [Instruction]
  /// Whether the reply also answers the new instructions: see `Method.writesAnswers`.
  public var includesAnswers = false
  /// One for each source, if the request is for a conversation. An example with several turns is
  /// then repeated in `sources`.
  public var turns: [RequestedTurn]?

  /// The request for one instruction about the images of its source, as in the paper.
  public init(like source: Instruction) {
    index = source.id.jobIndex
    images = source.images
    sources = [source]
  }

  /// Splits the augmentor's reply into one proposal for each source.
  ///
  /// - Parameter reply: nil if the job failed permanently.
  public func proposals(in reply: GenerationResult?) -> [Proposal] {
    if let turns {
      let written = pairs(
        inConversation: reply.flatMap { withoutReasoning($0.text) } ?? "", like: turns,
        isTruncated: reply?.stop.isTruncated ?? false)
      return turns.indices.map { index in
        var proposal = Proposal(
          from: sources[index].id, images: images,
          reply: reply == nil ? nil : written[index].question)
        proposal.answer = written[index].answer
        proposal.turn = turns[index]
        return proposal
      }
    }
    guard let reply else {
      return sources.map { Proposal(from: $0.id, images: images, reply: nil) }
    }
    let text = withoutReasoning(reply.text) ?? ""
    let isTruncated = reply.stop.isTruncated
    if includesAnswers {
      let written = pairs(inList: text, like: sources.map(\.text), isTruncated: isTruncated)
      return zip(sources, written).map { source, pair in
        var proposal = Proposal(from: source.id, images: images, reply: pair.question)
        proposal.answer = pair.answer
        return proposal
      }
    }
    let (texts, complete) =
      sources.count == 1
      ? ([text], isTruncated ? 0 : 1)
      : instructions(inList: text, like: sources.map(\.text), isTruncated: isTruncated)
    return sources.indices.map { index in
      Proposal(
        from: sources[index].id, images: images, reply: texts[index], isTruncated: index >= complete
      )
    }
  }
}

extension Method {
  /// An iteration's requests for new instructions: see `instructionsToAugment` for their sources.
  ///
  /// - Parameter limit: the most requests for writing and answering them.
  public func augmentorRequests(
    from pools: Pools, assessments: [InstructionID: Assessment], fresh: [Digest], limit: Int?,
    iteration: Int, isUsable: (InstructionID) -> Bool
  ) -> [AugmentorRequest] {
    var count = limit.map(newInstructions)
    if writesAnswers {
      // A high limit would allow far more sources than there are images for.
      let images = Set(pools.cache.lazy.flatMap(\.images)).union(fresh).count
      count = count.map { min($0, newInstructionsMax(pool: pools.cache.count, images: images)) }
    }
    let sources = instructionsToAugment(
      count, in: iteration, pools: pools, assessments: assessments, isUsable: isUsable)
    return augmentorRequests(
      from: sources.compactMap { pools[$0] }, fresh: fresh, pools: pools, limit: limit,
      iteration: iteration)
  }

  /// Turns sources into requests, and chooses the image that each one is about.
  ///
  /// - Parameters:
  ///   - sources: with the most important ones first. The last ones are dropped at the limit.
  ///   - fresh: images that may have no instruction yet, in the order in which they are used.
  ///   - limit: the most requests to the augmentor, and for the teacher's answers, together.
  public func augmentorRequests(
    from sources: [Instruction], fresh: [Digest], pools: Pools, limit: Int?, iteration: Int
  ) -> [AugmentorRequest] {
    let seed = Seeds(run: self.seed).freshImages(iteration: iteration)
    let spendsLimitOnNewImages = limit != nil && minNewInstructions == nil && !fresh.isEmpty
    guard instructionsPerRequest > 1 || writesAnswers || spendsLimitOnNewImages else {
      return singleRequests(from: sources, fresh: fresh, pools: pools, limit: limit, seed: seed)
    }
    let images = imagesByUse(fresh: fresh, in: pools, seed: seed)
    let sourcesMax = newInstructionsMax(pool: pools.cache.count, images: images.count)
    return listRequests(
      from: sources.prefix(sourcesMax), about: pools.twoPasses(over: images, iteration: iteration),
      limit: limit, withAnswers: writesAnswers)
  }

  /// The most instructions that one phase adds to a pool of this size: two lists with answers about
  /// each image, or one without, or else as many as the pool has. A small folder would otherwise
  /// get as many as the limit allows.
  public func newInstructionsMax(pool: Int, images: Int) -> Int {
    max(pool, images * (writesAnswers ? 2 * answersPerRequest : instructionsPerRequest))
  }

  /// The requests for instructions about these images, like random ones of `examples`.
  ///
  /// - Parameter images: each one allows one request, and the answers to its instructions.
  public func validationRequests(about images: [Digest], like examples: [Instruction])
    -> [AugmentorRequest]
  {
    var random = SeededRandom(seed: seed, "validation sources")
    let count = images.count * instructionsPerRequest
    let sources = random.dealing(count, from: examples.filter { $0.images.count == 1 })
    return listRequests(
      from: sources[...], about: images, limit: images.count + count, withAnswers: false)
  }

  /// Each source is used once.
  private func singleRequests(
    from sources: [Instruction], fresh: [Digest], pools: Pools, limit: Int?, seed: UInt64
  ) -> [AugmentorRequest] {
    var seen: Set<InstructionID> = []
    let distinct = sources.filter { seen.insert($0.id).inserted }
    let affordable = distinct.prefix(limit.map(newInstructions) ?? .max).sorted { $0.id < $1.id }
    let images = freshImages(for: affordable, from: fresh, in: pools, seed: seed)
    return affordable.map { source in
      var request = AugmentorRequest(like: source)
      if let image = images[source.id] { request.images = [image] }
      return request
    }
  }

  /// The requests take the images in turn. A source with several images or none keeps its own.
  ///
  /// - Parameter withAnswers: whether the sources that suit it get lists with answers. The others
  ///   have lists of their own, and each takes a further request for its answer.
  func listRequests(
    from sources: ArraySlice<Instruction>, about images: [Digest], limit: Int?, withAnswers: Bool
  ) -> [AugmentorRequest] {
    var requests: [AugmentorRequest] = []
    // The last list with answers, and the last one without.
    var openLists: [Bool: Int] = [:]
    var imagesTaken = 0
    var remaining = limit ?? .max
    // A few sources may be repeated for every image.
    var suitsList: [InstructionID: Bool] = [:]
    for source in sources {
      let includesAnswer = withAnswers && (suitsList[source.id] ?? source.suitsAnswerList)
      suitsList[source.id] = includesAnswer
      let capacity = includesAnswer ? answersPerRequest : instructionsPerRequest
      let answerRequests = includesAnswer ? 0 : 1
      if source.fitsInList, remaining >= answerRequests, let list = openLists[includesAnswer],
        requests[list].sources.count < capacity
      {
        requests[list].sources.append(source)
        remaining -= answerRequests
      } else if remaining >= 1 + answerRequests {
        var request = AugmentorRequest(like: source)
        request.index = requests.count
        request.includesAnswers = includesAnswer
        if source.images.count == 1, !images.isEmpty {
          request.images = [images[imagesTaken % images.count]]
          imagesTaken += 1
        }
        if source.fitsInList { openLists[includesAnswer] = request.index }
        requests.append(request)
        remaining -= 1 + answerRequests
      }
    }
    return requests
  }
}

extension [AugmentorRequest] {
  /// The first requests that a limit covers, together with the answers that they leave open.
  ///
  /// - Parameter unansweredFraction: see `ListTrial`.
  public func within(_ limit: Int?, unansweredFraction: Double) -> [AugmentorRequest] {
    guard var remaining = limit.map(Double.init) else { return self }
    return prefix { request in
      let open = request.includesAnswers ? unansweredFraction : 1
      remaining -= 1 + open * Double(request.sources.count)
      return remaining >= 0
    }
  }
}

/// The unused images in their order, and then those with the fewest instructions.
func imagesByUse(fresh: [Digest], in pools: Pools, seed: UInt64) -> [Digest] {
  var uses: [Digest: Int] = [:]
  var used: [Digest] = []
  for instruction in pools.cache where instruction.images.count == 1 {
    let image = instruction.images[0]
    if uses[image] == nil { used.append(image) }
    uses[image, default: 0] += 1
  }
  var random = SeededRandom(seed: seed)
  let leastUsedFirst = random.shuffled(used).sorted { uses[$0, default: 0] < uses[$1, default: 0] }
  return fresh.filter { uses[$0] == nil } + leastUsedFirst
}

extension Instruction {
  /// Whether an instruction like this one is a single line about a single image.
  var fitsInList: Bool { images.count == 1 && ChoiceQuestion(text) == nil }
}
