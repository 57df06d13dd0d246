public import ComdDomain

/// One request to the augmentor, for a new instruction like each of its sources.
public struct AugmentorRequest: Hashable, Sendable {
  /// Its index in its job array, from which its seed is derived.
  public var index: Int
  /// What the new instructions are about.
  public var images: [Digest]
  /// Never empty. Several sources are sent, and answered, as a numbered list.
  public var sources: [Instruction]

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
    guard let reply else {
      return sources.map { Proposal(from: $0.id, images: images, reply: nil) }
    }
    let text = withoutReasoning(reply.text) ?? ""
    let items = sources.count == 1 ? [1: [text]] : listItems(in: text, count: sources.count)
    let lastNumber = items.keys.max() ?? 0
    return zip(sources, 1...).map { source, number in
      Proposal(
        from: source.id, images: images, reply: instruction(in: items[number] ?? [], like: source),
        isTruncated: reply.stop.isTruncated && number >= lastNumber)
    }
  }
}

/// The lines of each item of a list, by its number from 1. Lines without numbers are a list only if
/// there are `count` of them, which a refusal rarely has.
private func listItems(in text: String, count: Int) -> [Int: [String]] {
  let lines = nonBlankLines(of: text.replacing("**", with: ""))
  var items: [(number: Int, lines: [String])] = []
  for line in lines {
    if let (number, rest) = numbered(line) {
      items.append((number, [rest]))
    } else if !items.isEmpty {
      items[items.count - 1].lines.append(line)
    }
  }
  if items.isEmpty, lines.count == count {
    items = zip(1..., lines).map { number, line in
      (number, [trimmed(line.drop { "-•*".contains($0) })])
    }
  }
  return Dictionary(items.map { ($0.number, $0.lines) }) { first, _ in first }
}

/// Splits a line such as `2. text`, `(2) text` or `Question 2: text`.
private func numbered(_ line: String) -> (number: Int, rest: String)? {
  let start = line.drop { "# (".contains($0) }.trimmingPrefix("Question ")
  let digits = start.prefix(while: \.isNumber)
  let rest = start.dropFirst(digits.count)
  guard let number = Int(folded(String(digits))), let mark = rest.first, ".):．）：、".contains(mark)
  else { return nil }
  return (number, trimmed(rest.dropFirst()))
}

/// An item's instruction, without a heading before it or remarks after it; empty if the augmentor
/// has skipped the source.
private func instruction(in item: [String], like source: Instruction) -> String {
  let hasHeading = item.count > 1 && (item[0].isEmpty || item[0].hasSuffix(":"))
  let lines = item.dropFirst(hasHeading ? 1 : 0)
  guard let first = lines.first, !first.hasPrefix("N/A") else { return "" }
  let formatInstructions = lines.dropFirst().prefix { source.text.contains($0) }
  return ([first] + formatInstructions).joined(separator: "\n")
}

extension Method {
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
    guard instructionsPerRequest > 1 || spendsLimitOnNewImages else {
      return singleRequests(from: sources, fresh: fresh, pools: pools, limit: limit, seed: seed)
    }
    let images = imagesByUse(fresh: fresh, in: pools, seed: seed)
    let sourcesMax = newInstructionsMax(pool: pools.cache.count, images: images.count)
    return listRequests(from: sources.prefix(sourcesMax), about: images, limit: limit)
  }

  /// The most instructions that one phase adds to a pool of this size: one list about each image,
  /// or as many as the pool has. A small folder would otherwise get as many as the limit allows.
  public func newInstructionsMax(pool: Int, images: Int) -> Int {
    max(pool, images * instructionsPerRequest)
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
    return listRequests(from: sources[...], about: images, limit: images.count + count)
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
  private func listRequests(
    from sources: ArraySlice<Instruction>, about images: [Digest], limit: Int?
  ) -> [AugmentorRequest] {
    var requests: [AugmentorRequest] = []
    var lastList: Int?
    var imagesTaken = 0
    var remaining = limit ?? .max
    for source in sources {
      if source.fitsInList, remaining >= 1, let list = lastList,
        requests[list].sources.count < instructionsPerRequest
      {
        requests[list].sources.append(source)
        remaining -= 1
      } else if remaining >= 2 {
        var request = AugmentorRequest(like: source)
        request.index = requests.count
        if source.images.count == 1, !images.isEmpty {
          request.images = [images[imagesTaken % images.count]]
          imagesTaken += 1
        }
        if source.fitsInList { lastList = request.index }
        requests.append(request)
        remaining -= 2
      }
    }
    return requests
  }
}

/// The unused images in their order, and then those with the fewest instructions.
private func imagesByUse(fresh: [Digest], in pools: Pools, seed: UInt64) -> [Digest] {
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
