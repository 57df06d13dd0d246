public import ComdBasics
import ComdFormats
public import ComdKernels

/// The inference engine, with continuous batching and chunked prefill: requests join and leave at
/// every step, and prompts are prefilled in chunks while other requests decode.
///
/// An output depends only on the model and its request, not on other requests, their order, chunks,
/// threads or caches. Shared image features and prompt prefixes are computed once; the kernels are
/// batch-invariant, so the results are bit-identical. The generator does not detect parameter
/// changes: create a new one. Use a generator from one thread only.
///
/// The KV cache is paged and allocated as tokens arrive. A request starts only if the pages for its
/// longest possible output are free or held only by the prefix cache. A running request is
/// therefore never preempted; the cost is reserved memory that short outputs do not use.
public final class Generator {
  public let model: Model
  public let limits: GenerationLimits
  /// The maximum sequence length, prompt and output together.
  public let contextMax: Int
  let compute: Compute
  let arena = Arena()
  let decoder: Decoder
  let tower: VisionTower?
  let projector: Projector?
  var features: FeatureCache
  var images = ImageNumbers()
  var pool: PagePool
  var prefixes: PrefixCache
  /// The running requests, in order of arrival.
  var requests: [RunningRequest] = []
  var constrained = ConstrainedRequests()
  /// The batch of a step, reused between steps to avoid allocations.
  let batch: PagedBatch
  var positions = RowPositions()
  var weights: [Double] = []
  private var scheduler: StepScheduler
  /// The sum over all requests that have ended.
  public private(set) var cost = WorkCost()

  /// A request that has ended.
  public struct Ended: Sendable {
    public var id: Int
    /// The answer, or `NotFinite`.
    public var result: Result<GeneratedAnswer, any Error>
    public var cost: WorkCost
  }

  /// A request waits for a shared prefix that another is computing only if it saves this many
  /// tokens.
  private static let awaitedRowsMin = 8

  public init(model: Model, compute: Compute, limits: GenerationLimits = GenerationLimits()) {
    let compute = compute.with(matmul: model.matmulFormat)
    self.model = model
    self.compute = compute
    self.limits = limits
    contextMax = min(limits.contextMax ?? model.contextLength, model.contextLength)
    tower = VisionTower(model, isPacked: true, compute: compute, arena: arena)
    projector = Projector(model, isPacked: true, compute: compute, arena: arena)
    decoder = Decoder(model, positions: contextMax, isPacked: true, compute: compute, arena: arena)
    features = FeatureCache(bytesMax: limits.featureBytesMax, countMax: ImageNumbers.keysMax)
    let layout = PageLayout(
      layers: model.text.layerCount, rows: limits.pageRows,
      keyValueHeads: model.text.keyValueHeadCount, headSize: model.text.headSize,
      precision: model.isTrainable ? .f32 : model.matmulFormat)
    pool = PagePool(layout, bytesMax: limits.keyValueBytesMax)
    prefixes = PrefixCache(
      pagesMax: min(
        limits.prefixBytesMax / PagePool.pageBytes(layout),
        limits.batchMax * layout.pages(contextMax)),
      pageRows: limits.pageRows)
    batch = PagedBatch(layout)
    scheduler = StepScheduler(
      batchMax: limits.batchMax, rowsMax: max(limits.stepRowsMax, limits.batchMax + 1))
  }

  /// Admitted requests whose result `step` has not returned yet.
  public var activeCount: Int { requests.count }

  /// Whether any request has finished prefill.
  public var isDecoding: Bool { requests.contains { !$0.isReading } }
  /// The capacity of the KV cache in tokens, for all requests together.
  public var cacheTokens: Int { pool.capacity * pool.layout.rows }

  /// The most memory that was in use so far, in bytes: weights, KV cache, activations and cached
  /// image features. The tokenizer and the rest of the process are not included.
  public var peakBytes: Int {
    model.weightBytes + pool.allocatedBytes + 4 * arena.peakCount + features.bytes
  }

  /// Whether the features of the image with this key are cached, so that its pixels are not needed.
  public func hasFeatures(of key: String) -> Bool { features.features(of: key) != nil }

  /// Adds a request; it waits for a batch slot and for memory.
  ///
  /// - Parameter id: not negative, and not that of another active request.
  /// - Throws: `InputError`, and errors from loading an image; the request is then not added.
  public func admit(_ request: GenerationInput, id: Int) throws {
    precondition(id >= 0 && !isActive(id), "duplicate request \(id)")
    var stopwatch = Stopwatch()
    let prompt = try prompt(of: request.input)
    var cost = WorkCost()
    cost.images = request.input.segments.count { if case .image = $0 { true } else { false } }
    // Held until the vision tower encodes them.
    cost.imagesCached = cost.images
    if cost.images > 0 { cost.towerSeconds = stopwatch.lap() }
    guard prompt.rows > 0 else { throw InputError.empty }
    guard let tree = request.allowed else {
      var new = RunningRequest(id: id, request, prompt, contextMax: contextMax)
      new.cost = cost
      try check(new)
      add(new)
      return
    }
    let contextMax = contextMax
    let entry = ConstrainedRequests.Entry(
      tree: tree, temperature: request.sampling.temperature, promptTokens: prompt.rows
    ) { branch in
      var asked = prompt
      for token in branch.prefix { asked.append(token) }
      return RunningRequest(id: 0, request, asked, contextMax: contextMax)
    }
    if let longest = tree.branches.max(by: { $0.prefix.count < $1.prefix.count }) {
      try check(entry.request(longest))
    }
    for var request in constrained.begin(id, entry) {
      if request.sharesPrompt { request.cost = cost }
      add(request)
    }
  }

  private func isActive(_ id: Int) -> Bool {
    constrained.contains(id) || requests.contains { $0.id == id }
  }

  private func check(_ new: RunningRequest) throws {
    guard new.prompt.rows <= contextMax else {
      throw InputError.tooLong(positions: new.prompt.rows, limit: contextMax)
    }
    if let schema = new.request.schema {
      let size = model.text.vocabularySize
      let last = schema.table.bytes.count - 1
      guard last < size else {
        throw InputError.tokenOutsideVocabulary(Int32(last), vocabulary: size)
      }
      guard !new.request.stops.isEmpty else { throw InputError.schemaUnspellable }
      guard schema.tokensNeeded <= new.tokenBudget else {
        throw InputError.schemaTooLong(tokens: schema.tokensNeeded, limit: new.tokenBudget)
      }
    }
    let bytes = pool.layout.pages(new.rowsMax) * PagePool.pageBytes(pool.layout)
    guard bytes <= limits.keyValueBytesMax else {
      throw InputError.overMemory(bytes: bytes, limit: limits.keyValueBytesMax)
    }
  }

  private func add(_ new: RunningRequest, priority: Int = 0) {
    requests.append(new)
    scheduler.add(
      new.id, priority: priority, promptRows: new.prompt.rows,
      lookahead: new.prompt.positions.lookahead)
  }

  /// A running request's output so far; nil if it is not active. `stop` is meaningless.
  public func partialAnswer(_ id: Int) -> GeneratedAnswer? {
    place(of: id).map { answer(at: $0, .maxTokens) }
  }

  /// Cancels a request if it is active; `step` will not return it.
  public func cancel(_ id: Int) {
    for branch in constrained.cancel(id) { remove(branch) }
    remove(id)
  }

  private func remove(_ id: Int) {
    guard let place = place(of: id) else { return }
    for page in requests[place].pages { pool.release(page) }
    requests.remove(at: place)
    scheduler.remove(id)
  }

  /// Runs one step: decodes a token for every running request and prefills the next prompt chunks.
  ///
  /// - Parameter prefills: false: the step only decodes.
  /// - Returns: the requests that ended, in no particular order.
  public func step(prefills: Bool = true) -> [Ended] {
    var ended: [Ended] = []
    func end(_ id: Int, _ result: Result<GeneratedAnswer, any Error>) {
      let cost = place(of: id).map { requests[$0].cost } ?? WorkCost()
      self.cost += cost
      defer { remove(id) }
      guard ConstrainedRequests.isBranch(id) else {
        return ended.append(Ended(id: id, result: result, cost: cost))
      }
      switch constrained.take(id, result, cost) {
      case nil: break
      case .continues(let requests):
        // Ahead of other waiting requests, while the prompt is still cached.
        for request in requests where !handOver(from: id, to: request) {
          add(request, priority: 1)
        }
      case .ended(let whole):
        ended.append(whole)
        cancel(whole.id)
      }
    }
    let parts = scheduler.next(prefills: prefills) { begin($0) }
    for (id, result) in run(parts) { end(id, result) }
    return ended
  }
}

// MARK: - Starting requests

extension Generator {
  func place(of id: Int) -> Int? { requests.firstIndex { $0.id == id } }

  /// Pages reserved for running requests but not yet allocated.
  private var promisedPages: Int {
    requests.reduce(0) {
      $1.hasBegun ? $0 + pool.layout.pages($1.rowsMax) - $1.pages.count : $0
    }
  }

  /// Starts a request if memory allows: takes the cached pages of its prefix, reserves the others.
  private func begin(_ id: Int) -> StepScheduler.Start {
    guard let place = place(of: id) else { preconditionFailure("no request \(id)") }
    let keys = requests[place].prompt.keys
    // The last prompt token is always computed: it predicts the first output token.
    let match = prefixes.find(keys, rowsMax: keys.count - 1)
    if isComputedByOthers(keys, beyond: match.rows) { return .held }
    let own = pool.layout.pages(requests[place].rowsMax) - match.pages.count
    let unused = match.pages.count { !pool.isUsed($0) }
    guard pool.usedCount + promisedPages + unused + own <= pool.capacity else { return .noMemory }
    requests[place].hasBegun = true
    for page in match.pages { pool.use(page) }
    requests[place].pages = match.pages
    requests[place].length = match.pages.count * pool.layout.rows
    if let partial = match.partial, let page = takePage(sparing: partial.page) {
      pool.memory(page).copy(from: pool.memory(partial.page))
      requests[place].pages.append(page)
      requests[place].length += partial.rows
    }
    let cached = requests[place].length
    // The branches of a constrained reply have one prompt, which counts once.
    requests[place].cost.tokensCached = requests[place].sharesPrompt ? cached : 0
    requests[place].cost.tokensRead = keys.count - cached + requests[place].cost.tokensCached
    return .now(cachedRows: cached)
  }

  /// Transfers the batch slot and pages of a finished branch to a branch that continues it, which
  /// then computes only its own tokens.
  ///
  /// - Returns: false if they were already transferred, or the new branch would need another page.
  private func handOver(from id: Int, to next: RunningRequest) -> Bool {
    guard let place = place(of: id) else { return false }
    let ended = requests[place]
    guard pool.layout.pages(next.rowsMax) == ended.pages.count,
      next.prompt.keys.starts(with: ended.prompt.keys)
    else { return false }
    var next = next
    next.hasBegun = true
    next.pages = ended.pages
    next.length = ended.length
    next.cost.tokensRead = next.prompt.rows - ended.length
    requests[place] = next
    scheduler.replace(
      id, by: next.id, promptRows: next.prompt.rows, lookahead: next.prompt.positions.lookahead)
    return true
  }

  /// Whether a running request is computing a longer prefix of this prompt, which will be cached.
  private func isComputedByOthers(_ keys: [Int], beyond rows: Int) -> Bool {
    requests.contains { other in
      guard other.hasBegun, other.isReading, other.sharesPrompt else { return false }
      let common = min(commonCount(keys[...], other.prompt.keys[...]), keys.count - 1)
      let pages = pool.layout.pages(common)
      let kept = min(pages * pool.layout.rows, other.prompt.rows)
      return common >= rows + Self.awaitedRowsMin && other.length < kept
        && pages <= prefixes.pagesMax
    }
  }

  private func takePage(sparing spared: PagePool.Page? = nil) -> PagePool.Page? {
    if pool.isEmpty && !prefixes.evictUnused(in: &pool, sparing: spared) { return nil }
    return pool.take()
  }

  /// Allocates pages for the tokens that the next pass computes.
  func extend(_ place: Int, by rows: Int) {
    requests[place].length += rows
    while requests[place].pages.count < pool.layout.pages(requests[place].length) {
      guard let page = takePage() else { preconditionFailure("a reserved page is missing") }
      requests[place].pages.append(page)
    }
  }

  /// Adds a prompt's computed tokens to the prefix cache; only whole pages until prefill completes.
  func share(_ place: Int) {
    let keys = requests[place].prompt.keys
    let length = requests[place].length
    let rows = length < keys.count ? length / pool.layout.rows * pool.layout.rows : keys.count
    prefixes.keep(keys, rows: rows, pages: requests[place].pages, in: &pool)
  }
}
