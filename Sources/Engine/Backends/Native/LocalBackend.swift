public import ComdFormats
public import ComdKernels
public import ComdMessages
import ComdPlatform
public import ComdTransformer

/// A model in this process. This is the only driver of `Generator`: workers, `comd serve` and all
/// other commands go through it.
///
/// Requests join and leave the batch between tokens (continuous batching). The decode loop runs on
/// a thread of its own while there are requests, and images are decoded on another.
public actor LocalBackend: Backend {
  /// The special tokens that are used in addition to those that a request names.
  public enum ImpliedTokens: Sendable {
    /// The result depends on the request alone, so it can be stored under the request's digest.
    case none
    /// The model's EOS tokens stop generation, as in `transformers`.
    case eos
    /// The EOS tokens stop generation, and the tokenizer's BOS token precedes the prompt. This is
    /// for text without a chat template.
    case bosAndEOS
  }

  /// The output of a request so far.
  public struct Update: Sendable {
    public var answer: GeneratedAnswer
    /// What the request has cost. It is nil until the request has ended.
    public var cost: WorkCost?
  }

  private struct Running {
    let updates: AsyncThrowingStream<Update, any Error>.Continuation
    /// Whether somebody waits for each token of it: see `generate`.
    let isInteractive: Bool
    /// The number of tokens in its last update; nil if it gets only the final one.
    var streamedTokens: Int?
  }

  private let executor = ThreadExecutor(label: "generation")
  public nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  public nonisolated let model: Model
  public nonisolated let encoder: PromptEncoder
  public nonisolated let preparation = PreparationQueue()
  public nonisolated let capacity: Int
  /// The maximum sequence length, and the size of the KV cache, in tokens.
  public nonisolated let contextMax: Int
  public nonisolated let cacheTokens: Int

  private let implied: ImpliedTokens
  private let generator: Generator
  private var running: [Int: Running] = [:]
  private var nextID = 0
  /// Limits the requests of `answer` that have started: each holds its decoded images.
  private var slots: Slots
  private var isStepping = false
  private var pacing = PrefillPacing()

  /// - Parameter compute: may be shared with another model; they then take turns on the cores.
  /// - Throws: `PromptEncoder.Mismatch` if the model has no tokenizer.
  public init(
    _ model: Model, on compute: Compute, limits: GenerationLimits, implying: ImpliedTokens = .none
  ) throws {
    encoder = try PromptEncoder(model)
    let generator = Generator(model: model, compute: compute, limits: limits)
    self.model = model
    implied = implying
    capacity = limits.batchMax
    contextMax = generator.contextMax
    cacheTokens = generator.cacheTokens
    slots = Slots(limits.batchMax)
    self.generator = generator
  }

  /// Loads a model, and lowers the limits until it fits in the available memory.
  ///
  /// - Throws: `MemoryShortage`, or `FormatError` for a corrupt or unsupported file.
  public init(
    loading path: String, _ precision: Precision, on compute: Compute,
    limits: GenerationLimits = GenerationLimits(), implying: ImpliedTokens = .none,
    towerCache: (any TowerCache)? = nil
  ) throws {
    let limits = try ModelOutline(path, precision)
      .fitting(limits, into: availableMemoryBytes(), on: compute)
    try self.init(
      Model.load(path, for: .generation(precision, on: compute), towerCache: towerCache),
      on: compute, limits: limits, implying: implying)
  }

  /// The request's `model` and `precision` are not checked.
  ///
  /// - Throws: `PromptEncoder.Mismatch` or `InputError` if the model cannot follow the request's
  ///   template or format, or `NotFinite` if its weights are corrupt.
  public func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    if let turn = slots.request() {
      await turn.wait()
      if slots.withdraw(turn) { throw CancellationError() }
    }
    defer { slots.release() }
    do {
      let cached = Set(images.map(\.digest).filter { generator.hasFeatures(of: $0.hex) })
      let (input, seconds) = try await preparation.run { () -> (GenerationInput, Double) in
        let start = ContinuousClock.now
        let input = try self.input(request, images, cached: cached)
        return (input, start.duration(to: .now) / .seconds(1))
      }
      let (id, updates) = try admit(input, isInteractive: false, streams: false)
      defer { cancel(id) }
      for try await var end in updates {
        // Decoding an image counts as part of encoding it.
        if !images.isEmpty { end.cost?.towerSeconds += seconds }
        return Reply(.success(encoder.result(of: end.answer, form: request.form)), cost: end.cost)
      }
      throw CancellationError()
    } catch let image as UnreadableImage {
      return Reply(.failure(.imageUnreadable(image.digest, image.reason)))
    } catch InputError.tooLong(let tokens, let limit) {
      return Reply(.failure(.promptTooLong(tokens: tokens, limit: limit)))
    }
  }

  /// Starts a chat request, which has more sampling parameters than a `GenerationRequest`, and
  /// whose latency matters. It is cancelled when nobody reads its updates any more.
  ///
  /// - Parameter streams: whether there is an update after every token, or only the final one.
  /// - Throws: `InputError`, or an error from loading an image.
  public func generate(_ input: GenerationInput, streams: Bool) throws
    -> AsyncThrowingStream<Update, any Error>
  {
    let (id, updates) = try admit(input, isInteractive: true, streams: streams)
    running[id]?.updates.onTermination = { [weak self] reason in
      if case .cancelled = reason { Task { await self?.cancel(id) } }
    }
    return updates
  }

  /// The number of positions that an image takes in a prompt.
  public func positions(of image: PixelValues) throws(InputError) -> Int {
    try model.arrange(image).layout.rows
  }

  // MARK: The decode loop

  private func admit(_ input: GenerationInput, isInteractive: Bool, streams: Bool) throws -> (
    id: Int, updates: AsyncThrowingStream<Update, any Error>
  ) {
    try Task.checkCancellation()
    nextID += 1
    try generator.admit(input, id: nextID)
    let (updates, continuation) = AsyncThrowingStream.makeStream(of: Update.self)
    running[nextID] = Running(
      updates: continuation, isInteractive: isInteractive, streamedTokens: streams ? 0 : nil)
    if !isStepping {
      isStepping = true
      // The task is detached, so that it leaves the actor between steps, and other requests can
      // join.
      Task.detached { while await self.step() {} }
    }
    return (nextID, updates)
  }

  private func cancel(_ id: Int) {
    if running.removeValue(forKey: id) != nil { generator.cancel(id) }
  }

  /// Runs one step for all active requests. Returns whether any is left.
  private func step() -> Bool {
    let start = ContinuousClock.now
    let isInteractive = running.values.contains(where: \.isInteractive)
    let prefills = !generator.isDecoding || pacing.allowsPrefill
    let ended = generator.step(prefills: prefills)
    pacing.record(.now - start, prefills: prefills, isInteractive: isInteractive)
    for request in ended {
      var cost = request.cost
      cost.peakBytes = generator.peakBytes
      let updates = running.removeValue(forKey: request.id)?.updates
      updates?.yield(with: request.result.map { Update(answer: $0, cost: cost) })
      updates?.finish()
    }
    for (id, request) in running {
      guard let streamed = request.streamedTokens, let answer = generator.partialAnswer(id),
        answer.tokens.count > streamed
      else { continue }
      running[id]?.streamedTokens = answer.tokens.count
      request.updates.yield(Update(answer: answer))
    }
    isStepping = generator.activeCount > 0
    return isStepping
  }

  // MARK: Preparing a request

  private struct UnreadableImage: Error {
    var digest: Digest
    var reason: String
  }

  /// - Parameter cached: images that are decoded only if their features are evicted meanwhile.
  private nonisolated func input(
    _ request: GenerationRequest, _ images: [InputImage], cached: Set<Digest>
  ) throws -> GenerationInput {
    var input = try encoder.input(
      request.prompt, request.sampling, form: request.form,
      endTokens: implied == .none ? [] : model.endTokens
    ) { digest in
      guard let processor = model.imageProcessor else { throw PromptEncoder.Mismatch.noVision }
      let image = images[digest]
      @Sendable func pixels() throws -> PixelValues {
        do {
          return try processor.pixelValues(image.read(), name: image.name)
        } catch {
          throw UnreadableImage(digest: digest, reason: "\(error)")
        }
      }
      return cached.contains(digest)
        ? .init(key: digest.hex, load: pixels) : .init(try pixels(), key: digest.hex)
    }
    if implied == .bosAndEOS {
      input.input.segments.insert(
        contentsOf: encoder.tokenizer.prefixTokens.map(Segment.token), at: 0)
    }
    return input
  }
}
