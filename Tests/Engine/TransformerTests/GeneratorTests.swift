import ComdBasics
import ComdFormats
import ComdKernels
import ModelTools
import Testing

@testable import ComdTransformer

@Suite("A generator")
struct GeneratorTests {
  /// Mixed requests: short and long, with and without images, with shared prefixes.
  func mixture(_ golden: Golden, count: Int, seed: UInt64) throws -> [GenerationInput] {
    var random = SeededRandom(seed: seed)
    func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
    let images =
      try golden.images
      + golden.images.map { image in
        ModelImage(PixelValues(channels: 3, height: 15, width: 15, values: values(675)))
      }
    let common: [Int32] = (0..<50).map { 6 + ($0 * 7) % 50 }
    return (0..<count).map { _ in
      let imageSegment = Segment.image(below(images.count))
      var segments: [Segment] = below(4) == 0 ? [imageSegment] : []
      segments += common.prefix(below(3) == 0 ? 50 : below(51)).map { .token($0) }
      if below(2) == 0 { segments.append(imageSegment) }
      segments += (0...below(below(3) == 0 ? 40 : 9)).map { _ in .token(Int32(6 + below(50))) }
      if below(6) == 0 {
        let replies = (0...below(6)).map { _ in (0...below(3)).map { _ in Int32(6 + below(4)) } }
        guard let tree = TokenTree(replies) else { preconditionFailure("all have tokens") }
        return GenerationInput(ModelInput(segments: segments, images: images), allowed: tree)
      }
      return GenerationInput(
        ModelInput(segments: segments, images: images),
        sampling: SamplingParameters(
          temperature: below(2) == 0 ? 0 : 1.5, topP: below(2) == 0 ? 1 : 0.9,
          seed: random.next()),
        maxTokens: 1 + below(12),
        stops: below(2) == 0 ? [] : (0..<4).map { _ in Int32(6 + below(50)) })
    }
  }

  /// Runs each request in its own generator, without chunked prefill, on one thread.
  func alone(_ requests: [GenerationInput], _ model: Model) throws -> [GeneratedAnswer] {
    let compute = try Compute()
    return try requests.map { try Generator(model: model, compute: compute).run([$0])[0] }
  }

  @Test(
    "gives a request the same output alone, in any batch, in any order, and with two threads",
    arguments: Precision.allCases)
  func invariance(precision: Precision) throws {
    let golden = try Golden("llava-clip")
    let model = try golden.served(precision)
    let requests = try mixture(golden, count: 40, seed: 3)
    let alone = try alone(requests, model)
    let together = Generator(model: model, compute: try Compute())
    #expect(try together.run(requests) == alone)
    let few = Generator(
      model: model, compute: try Compute(threads: 2),
      limits: GenerationLimits(batchMax: 3))
    #expect(try few.run(requests.reversed()) == alone.reversed())
    // Again, with warm feature and prefix caches.
    #expect(try few.run(requests) == alone)
    #expect(Set(alone.map(\.tokens)).count > 20)
    #expect(Set(alone.map(\.stop)).count == 2)
  }

  @Test(
    "gives bit-identical results while other requests join, finish, share pages or are canceled",
    arguments: 0..<6 as Range<UInt64>, Precision.allCases)
  func mixtures(seed: UInt64, precision: Precision) throws {
    let golden = try Golden(seed % 3 == 0 ? "llava-dinov2" : "llava-clip")
    let model = try golden.served(precision)
    let requests = try mixture(golden, count: 24, seed: 100 + seed)
    let alone = try alone(requests, model)
    var random = SeededRandom(seed: seed)
    func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
    let batchMax = 1 + below(8)
    // The KV cache size ranges from the pages of one request to those of all.
    let text = model.text
    let pageBytes = PagePool.pageBytes(
      PageLayout(
        layers: text.layerCount, rows: 32, keyValueHeads: text.keyValueHeadCount,
        headSize: text.headSize, precision: precision.matmulFormat))
    let pagesMax = 8 + below(60)
    let generator = Generator(
      model: model, compute: try Compute(threads: 1 + below(2)),
      limits: GenerationLimits(
        batchMax: batchMax, stepRowsMax: batchMax + 1 + below(70),
        keyValueBytesMax: pagesMax * pageBytes,
        prefixBytesMax: [0, pagesMax / 2, pagesMax][below(3)] * pageBytes,
        featureBytesMax: [0, 4_000, 1 << 20][below(3)], pageRows: 32))
    var answers: [Int: GeneratedAnswer] = [:]
    var gone: Set<Int> = []
    var next = 0
    while next < requests.count || generator.activeCount > 0 {
      while next < requests.count, below(3) > 0 {
        try generator.admit(requests[next], id: next)
        next += 1
      }
      if below(12) == 0, next > 0 {
        let id = below(next)
        generator.cancel(id)
        if answers[id] == nil { gone.insert(id) }
      }
      for ended in generator.step() {
        #expect(!gone.contains(ended.id) && answers[ended.id] == nil)
        answers[ended.id] = try ended.result.get()
      }
    }
    for (id, answer) in answers { #expect(answer == alone[id], "request \(id)") }
    #expect(gone.union(answers.keys) == Set(0..<requests.count) && answers.count >= 12)
    #expect(generator.pool.usedCount == 0)
  }

  @Test("computes a shared prefix once, and each image once")
  func sharing() throws {
    let golden = try Golden("llava-clip")
    let common: [Segment] = [.token(6), .image(0)] + (0..<64).map { .token(7 + $0 % 40) }
    let images = try golden.images
    let requests = (0..<6).map { index in
      GenerationInput(
        ModelInput(segments: common + [.token(Int32(10 + index)), .token(9)], images: images),
        maxTokens: 3)
    }
    func counts(_ limits: GenerationLimits) throws -> WorkCost {
      let generator = Generator(model: golden.model, compute: try Compute(), limits: limits)
      _ = try generator.run(requests)
      return generator.cost
    }
    let limits = GenerationLimits(stepRowsMax: 40, pageRows: 16)
    let (with, without) = (try counts(limits), try counts(limits.withoutCaches))
    let rows = without.tokensRead
    #expect(without.tokensCached == 0 && without.images == 6 && without.imagesCached == 0)
    // The first request computes its whole prompt; the others only their last two tokens, although
    // these share a page with the end of the common prefix.
    #expect(with.tokensRead == rows && with.tokensCached == 5 * (rows / 6 - 2))
    #expect(with.images == 6 && with.imagesCached == 5 && with.tokensWritten == 6 * 3)
    #expect(with.operations < without.operations / 2)
    #expect(
      [with.prefillSeconds, with.decodeSeconds, with.headSeconds, with.towerSeconds].allSatisfy {
        $0 > 0
      })
  }

  @Test("keeps decoding during a long prefill, and lets a short prompt overtake it")
  func longPrompt() throws {
    let golden = try Golden("llama")
    let generator = Generator(
      model: golden.model, compute: try Compute(),
      limits: GenerationLimits(batchMax: 4, stepRowsMax: 8))
    func request(_ length: Int, _ maxTokens: Int) -> GenerationInput {
      GenerationInput(
        ModelInput(tokens: (0..<Int32(length)).map { 10 + ($0 + Int32(length)) % 50 }),
        maxTokens: maxTokens)
    }
    try generator.admit(request(4, 6), id: 1)
    #expect(generator.step().isEmpty)
    try generator.admit(request(100, 1), id: 2)
    try generator.admit(request(5, 2), id: 3)
    var order: [Int] = []
    while generator.activeCount > 0 { order += generator.step().map(\.id) }
    #expect(order == [3, 1, 2])
  }

  @Test(
    "decodes greedily with the argmax of a full forward pass",
    arguments: ["llava-dinov2", "llava-siglip", "llava-next"])
  func greedy(name: String) throws {
    let golden = try Golden(name)
    let images = try golden.images
    var sample = TrainingInput(
      images: images,
      prefix: [.token(6), .image(0), .token(9), .image(1), .token(12)].map {
        TrainingSegment($0, trained: false)
      })
    let input = ModelInput(segments: sample.prefix.map(\.segment), images: images)
    let answer = try Generator(model: golden.model, compute: Compute())
      .run([GenerationInput(input, maxTokens: 8)])[0]
    let imageTokens = try golden.tokens.filter { $0 == golden.model.imageToken }
    #expect(answer.promptTokens == imageTokens.count + 3 && answer.stop == .maxTokens)
    let compute = try Compute()
    for token in answer.tokens {
      let logits = try golden.model.logits(of: sample, on: compute).array
      #expect(
        argmax(FloatBuffer(Array(logits.suffix(golden.model.text.vocabularySize))))
          == token)
      sample.prefix.append(TrainingSegment(.token(token), trained: false))
    }
  }

  @Test(
    "gives the same output for tiled images alone and batched, with cached features")
  func tiles() throws {
    let golden = try Golden("llava-next")
    let images = try golden.images
    let requests = [[0], [1], [0, 1], [1, 0]].map { order in
      let segments = order.flatMap { [Segment.image($0), .token(Int32(9 + $0))] }
      return GenerationInput(
        ModelInput(segments: segments, images: images),
        sampling: SamplingParameters(temperature: 0.9, topP: 1, seed: UInt64(order[0])),
        maxTokens: 6)
    }
    let alone = try requests.map {
      try Generator(model: golden.model, compute: Compute()).run([$0])[0]
    }
    let together = Generator(model: golden.model, compute: try Compute(threads: 2))
    #expect(try together.run(requests) == alone)
    #expect(try together.run(requests.reversed()) == alone.reversed())
  }

  @Test("rejects an image without its tiles, and tiles for a model without tiling")
  func wrongTiles() throws {
    let next = try Golden("llava-next")
    let (tiled, one) = (
      try next.images[0].load(),
      PixelValues(channels: 3, height: 15, width: 15, values: values(675))
    )
    func refusal(_ golden: Golden, _ imageSegment: PixelValues) throws -> InputError? {
      let input = ModelInput(segments: [.image(0)], images: [ModelImage(imageSegment)])
      let generator = Generator(model: golden.model, compute: try Compute())
      return #expect(throws: InputError.self) {
        try generator.admit(GenerationInput(input, maxTokens: 1), id: 0)
      }
    }
    #expect(try refusal(next, one) == .imageTiles(found: 1, expected: nil))
    #expect(try refusal(Golden("llava-clip"), tiled) == .imageTiles(found: 4, expected: 1))
  }

  @Test(
    "decodes greedily like a full forward pass with every decoder, far beyond the window",
    arguments: ["llama3", "mistral", "qwen2-window", "gemma3"], Precision.allCases)
  func greedyDecoders(name: String, precision: Precision) throws {
    let model = try Golden(name).served(precision)
    let compute = try Compute()
    let requests = [3, 19, 26].map { length in
      GenerationInput(
        ModelInput(tokens: (0..<Int32(length)).map { 6 + ($0 * 7) % 40 }), maxTokens: 20)
    }
    let answers = try Generator(model: model, compute: compute).run(requests)
    for (request, answer) in zip(requests, answers) {
      var sample = TrainingInput(
        prefix: request.input.segments.map { TrainingSegment($0, trained: false) })
      #expect(answer.tokens.count == 20)
      for token in answer.tokens {
        let logits = try model.logits(of: sample, on: compute)
        let last = logits[logits.count - model.text.vocabularySize..<logits.count]
        #expect(argmax(last) == token)
        sample.prefix.append(TrainingSegment(.token(token), trained: false))
      }
      #expect(try Generator(model: model, compute: compute).run([request]) == [answer])
    }
  }

  @Test("stops at a stop token, at the token limit, or when the context is full")
  func stops() throws {
    let golden = try Golden("llama")
    let generator = Generator(
      model: golden.model, compute: try Compute(),
      limits: GenerationLimits(contextMax: 10))
    let input = ModelInput(tokens: [6, 7, 8, 9, 10, 11])
    let free = try generator.run([GenerationInput(input, maxTokens: 100)])[0]
    #expect(free.stop == .contextFull && free.tokens.count == 5)
    let short = try generator.run([GenerationInput(input, maxTokens: 2)])[0]
    #expect(short.stop == .maxTokens && short.tokens == Array(free.tokens.prefix(2)))
    let third = free.tokens[2]
    let stopped = try generator.run([GenerationInput(input, maxTokens: 100, stops: [third])])[0]
    #expect(stopped.stop == .stopToken)
    #expect(stopped.tokens == Array(free.tokens.prefix { $0 != third }))
  }

  @Test("admits requests while others are running")
  func continuous() throws {
    let golden = try Golden("llama")
    let requests = [3, 5, 4].map { length in
      GenerationInput(
        ModelInput(tokens: (0..<Int32(length)).map { 10 + $0 }), maxTokens: 2 * length)
    }
    let compute = try Compute()
    let alone = try requests.map {
      try Generator(model: golden.model, compute: compute).run([$0])[0]
    }
    let generator = Generator(
      model: golden.model, compute: compute,
      limits: GenerationLimits(batchMax: 2))
    try generator.admit(requests[0], id: 70)
    #expect(generator.step().isEmpty)
    try generator.admit(requests[1], id: 71)
    #expect(generator.activeCount == 2)
    var answers: [Int: GeneratedAnswer] = [:]
    var waiting: GenerationInput? = requests[2]
    while generator.activeCount > 0 || waiting != nil {
      if let request = waiting, generator.activeCount < 2 {
        try generator.admit(request, id: 72)
        waiting = nil
      }
      for ended in generator.step() { answers[ended.id] = try ended.result.get() }
    }
    #expect([70, 71, 72].map { answers[$0] } == alone)
  }

  @Test("rejects requests that it can never serve, and continues")
  func refusals() throws {
    let golden = try Golden("llama")
    let generator = Generator(
      model: golden.model, compute: try Compute(),
      limits: GenerationLimits(keyValueBytesMax: 15_000, contextMax: 60, pageRows: 16))
    func refuse(_ request: GenerationInput, _ error: InputError) {
      #expect(throws: error) { try generator.admit(request, id: 1) }
    }
    func tokens(_ count: Int) -> ModelInput {
      ModelInput(tokens: Array(repeating: 6, count: count))
    }
    refuse(GenerationInput(tokens(61), maxTokens: 1), .tooLong(positions: 61, limit: 60))
    refuse(GenerationInput(tokens(0), maxTokens: 1), .empty)
    refuse(GenerationInput(ModelInput(segments: [.image(0)]), maxTokens: 1), .cannotSee)
    // 2 layers × keys and values × 16 × 4 bytes = 256 bytes a position; 64 positions are 4 pages.
    refuse(GenerationInput(tokens(59), maxTokens: 40), .overMemory(bytes: 16_384, limit: 15_000))
    #expect(try generator.run([GenerationInput(tokens(3), maxTokens: 4)])[0].tokens.count == 4)
  }
}
