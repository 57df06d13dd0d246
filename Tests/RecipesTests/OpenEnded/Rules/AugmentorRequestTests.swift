import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("The augmentor's list")
struct AugmentorListTests {
  private func proposals(in text: String?, stop: StopReason = .stopToken, sources: Int64 = 3)
    -> [Proposal]
  {
    var request = AugmentorRequest(like: instruction(1))
    request.sources = (1...sources).map { instruction($0) }
    request.images = [imageDigest(9)]
    let reply = text.map { GenerationResult(text: $0, tokens: [], stop: stop, promptTokens: 0) }
    return request.proposals(in: reply)
  }

  @Test(
    "gives each source its item, in any common format",
    arguments: [
      "1. Who?\n2. Why?\n3. How?", "1) Who?\r\n\r\n(2) Why?\r\n  3: How?",
      "Here are 3 questions:\n\n1. Who?\n2. Why?\n3. How?\n\nI hope that these help!",
      "**1.** Who?\n2. **Why?**\n### 3. How?", "- Who?\n* Why?\n• How?", "Who?\nWhy?\nHow?",
      "１．Who?\n2、Why?\n3：How?", "3. How?\n1. Who?\n2. Why?\n4. When?",
      "1. Who?\n2. Why?\n3. How?\nAnswers:\n1. Al\n2. For fun\n3. Fast",
      "Question 1: Who?\n2. **Reasoning:**\nWhy?\n3.\nHow?",
      "<think>\n1. Look.\n2. Ask.\n</think>\n1. Who?\n2. Why?\n3. How?",
    ])
  func formats(reply: String) {
    let expected = zip(Int64(1)..., ["Who?", "Why?", "How?"]).map { number, text in
      Proposal(from: InstructionID(number), images: [imageDigest(9)], reply: text)
    }
    #expect(proposals(in: reply) == expected)
  }

  @Test("does not shift the items after one that is missing or skipped")
  func missingItem() {
    #expect(proposals(in: "1. Who?\n3. How?").map(\.reply) == ["Who?", "", "How?"])
    #expect(proposals(in: "1. Who?\n2. N/A\n3. How?").map(\.reply) == ["Who?", "", "How?"])
  }

  @Test("keeps its complete items if it is truncated")
  func truncated() {
    let found = proposals(in: "1. Who?\n2. Why is the", stop: .maxTokens)
    #expect(found.map(\.isTruncated) == [false, true, true])
  }

  @Test(
    "has no items if the reply is a refusal or unfinished reasoning",
    arguments: [
      "I cannot help with that.", "I am sorry.\nI cannot see the image.", "",
      "<think>\n1. Who?\n2. Why?\n3. How?", "99999999999999999999999. Who?",
    ])
  func noItems(reply: String) {
    #expect(proposals(in: reply).map(\.reply) == ["", "", ""])
  }

  @Test("fails for every source if its job has failed")
  func failed() {
    #expect(proposals(in: nil).map(\.reply) == [nil, nil, nil])
  }

  @Test("is not split into lines if there is only one source")
  func single() {
    let question = "Which?\nA. iron\nB. gold"
    #expect(proposals(in: "<think>hm</think>" + question, sources: 1).map(\.reply) == [question])
  }
}

@Suite("The requests to the augmentor")
struct AugmentorRequestTests {
  /// Image 1 has nine instructions, image 2 has one, and image 3 has two.
  private let listable = (Array(repeating: 1, count: 9) + [2, 3, 3]).map {
    draft("What?", of: imageDigest($0))
  }
  private let unlistable = [
    draft("What is 2 + 2?", of: nil), draft("Which?\nA. iron\nB. gold", of: imageDigest(4)),
    InstructionDraft(
      images: [imageDigest(5), imageDigest(6)], text: "What differs?", type: .conversation,
      lineage: .imported(record: "", turn: 0)),
  ]

  /// - Parameter repeats: how often each instruction is a source.
  private func requests(
    from drafts: [InstructionDraft], repeats: Int = 1, perRequest: Int = 4, fresh: [UInt64] = [],
    limit: Int? = nil
  ) -> [AugmentorRequest] {
    var method = Method()
    method.hasListPrompt = perRequest > 1
    let pools = Pools(imported: drafts)
    return method.augmentorRequests(
      from: Array(repeatElement(pools.cache, count: repeats).joined()),
      fresh: fresh.map(imageDigest), pools: pools, limit: limit, iteration: 1)
  }

  @Test("and their answers use the limit, and never exceed it", arguments: [1, 4])
  func limit(perRequest: Int) {
    func cost(_ requests: [AugmentorRequest]) -> Int {
      requests.count + requests.flatMap(\.sources).count
    }
    var random = SeededRandom(seed: 1)
    for limit in 0...32 {
      let drafts = random.shuffled(listable + unlistable)
      let most = min(limit, cost(requests(from: drafts, perRequest: perRequest)))
      let limited = requests(from: drafts, perRequest: perRequest, limit: limit)
      #expect((most - 1...most).contains(cost(limited)), "\(limit)")
      #expect(limited.allSatisfy { $0.sources.count <= perRequest })
      #expect(Set(limited.map(\.index)).count == limited.count)
    }
  }

  @Test("drop the last sources at the limit")
  func dropped() {
    let lists = requests(from: listable, limit: 8).map { $0.sources.map(\.id.number) }
    #expect(lists == [[1, 2, 3, 4], [5, 6]])
  }

  @Test("are about unused images first, and then about those with the fewest instructions")
  func images() {
    let found = requests(from: listable, repeats: 2, fresh: [101, 1, 100])
    #expect(found.flatMap(\.images) == [101, 100, 2, 3, 1].map(imageDigest))
  }

  @Test("put no source with choices, or without exactly one image, into a list")
  func alone() {
    let found = requests(from: [listable[0]] + unlistable + [listable[1]], fresh: [100, 101])
    #expect(found.map { $0.sources.map(\.id.number) } == [[1, 5], [2], [3], [4]])
    let images: [[UInt64]] = [[100], [], [101], [5, 6]]
    #expect(found.map(\.images) == images.map { $0.map(imageDigest) })
  }

  @Test("have one list for each image of a small folder, however high the limit is")
  func smallFolder() {
    #expect(requests(from: listable, repeats: 20, fresh: [100, 101], limit: 1_000).count == 5)
  }

  @Test("without lists have each source once, about its own image")
  func withoutLists() {
    let expected = Pools(imported: listable).cache.map(AugmentorRequest.init(like:))
    #expect(requests(from: listable, repeats: 2, perRequest: 1) == expected)
  }

  @Test("for validation have a full list for each held-out image, and no other image")
  func validation() {
    let images = [100, 101, 102].map(imageDigest)
    let examples = Pools(imported: [unlistable[0], unlistable[2]] + listable.prefix(2)).cache
    let found = Method().validationRequests(about: images, like: examples)
    #expect(found.flatMap(\.images) == images)
    #expect(found.map(\.sources.count) == [4, 4, 4])
  }
}
