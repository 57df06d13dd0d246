public import ComdBasics
import ComdFormats
public import ComdKernels

/// Computes losses of samples, and their gradients for the trained parts of a model.
///
/// The result of a call depends on the samples, their order and the parameters; not on threads or
/// earlier calls. Each pass computes whole samples, together at most `rowsPerPass` tokens (a longer
/// sample has its own pass); this determines the order of summation. Scratch memory is reused. Use
/// a trainer from one thread only.
public final class Trainer {
  public static let standardRowsPerPass = 1_024

  public let model: Model
  public let trained: Trainable
  /// The range of `model.parameters` that gradients cover.
  public let trainedRange: Range<Int>
  public let rowsPerPass: Int
  /// Saves only the input of each decoder layer and recomputes the rest in the backward pass. Uses
  /// less memory at the cost of one more forward pass; the results are bit-identical.
  public let gradientCheckpointing: Bool
  private let compute: Compute
  private let arena = Arena()
  private let tower: VisionTower?
  private let projector: Projector?
  private var decoder: Decoder
  /// The peak scratch memory, in floats.
  var scratchPeak: Int { arena.peakCount }
  /// Image features, if the tower is frozen.
  private var cache = FeatureCache(bytesMax: 1 << 28)
  private let parts: GradientParts
  /// Memory for gradients when the caller provides no vector; allocated when first needed.
  private lazy var scratch = GradientMemory(scratchFor: parts)
  private lazy var spare = FloatBuffer(zeros: trainedRange.count)
  /// The cumulative cost of `gradient`, excluding its `finished` callback. The owner may reset it.
  public var cost = WorkCost()

  public init(
    model: Model, trained: Trainable, compute: Compute,
    rowsPerPass: Int = Trainer.standardRowsPerPass, gradientCheckpointing: Bool = false
  ) {
    precondition(rowsPerPass > 0, "a pass has at least one row, not \(rowsPerPass)")
    precondition(
      model.frozen.isEmpty || !model.layout.isTrained(.language, under: trained),
      "quantized weights cannot be trained")
    let compute = compute.with(matmul: model.matmulFormat)
    self.model = model
    self.trained = trained
    self.compute = compute
    self.rowsPerPass = rowsPerPass
    self.gradientCheckpointing = gradientCheckpointing
    trainedRange = model.layout.range(of: trained)
    // An inference-only model has its matrices in packed form only.
    let isPacked = { !model.isTrainable || model.layout.isPacked($0, whenTraining: trained) }
    tower = VisionTower(model, isPacked: isPacked(.vision), compute: compute, arena: arena)
    projector = Projector(model, isPacked: isPacked(.projector), compute: compute, arena: arena)
    decoder = Decoder(
      model, positions: min(model.contextLength, 1024), isPacked: isPacked(.language),
      compute: compute, arena: arena)
    parts = GradientParts(model.layout, trained: trainedRange, layers: model.text.layerCount)
  }

  /// The gradient of the loss, summed (not averaged) over all unmasked tokens.
  ///
  /// - Parameters:
  ///   - gradient: (trainedRange.count), overwritten. Nil: the trainer uses its own memory; if the
  ///     samples fit into one pass, that is only the size of the largest layer and of all
  ///     non-layer parameters.
  ///   - imageLoss: called for each pass; adds the gradients of auxiliary losses on its images.
  ///   - finished: called once for each part of the gradient when it is complete: layers from the
  ///     last to the first, then the rest. Receives the part's range in the gradient, its values,
  ///     and the loss of all samples. Without a `gradient`, the values are valid only during the
  ///     call. After the first call, nothing is thrown.
  /// - Throws: `InputError`, and errors from loading an image.
  public func gradient(
    of samples: [TrainingInput], into gradient: FloatBuffer?,
    imageLoss: ((ImageStates) -> Void)? = nil,
    finished: ((Range<Int>, FloatBuffer, LossSum) -> Void)? = nil
  ) throws -> LossSum {
    precondition(
      gradient.map { $0.count == trainedRange.count } ?? true,
      "a gradient of \(trainedRange.count)")
    var stopwatch = Stopwatch()
    let towerSeconds = cost.towerSeconds
    defer { cost.trainingSeconds += max(0, stopwatch.lap() - (cost.towerSeconds - towerSeconds)) }
    let passes = try passes(samples)
    let memory =
      gradient == nil && passes.count <= 1 ? scratch : GradientMemory(vector: gradient ?? spare)
    memory.clear()
    let targets = GradientTargets(model, trained, memory, from: trainedRange.lowerBound)
    var unreported = Set(parts.layers.indices)
    func report(_ ranges: [Range<Int>], _ sum: LossSum) {
      let before = ContinuousClock.now
      for range in ranges { finished?(range, memory.window(range), sum) }
      stopwatch.exclude(.now - before)
    }
    let sum = try forEachPass(samples, passes) { pass, before in
      backward(pass, targets, imageLoss: imageLoss) { layer, loss in
        guard pass.isLast else { return }
        unreported.remove(layer)
        report(
          parts.layers[layer],
          LossSum(loss: before.loss + loss, tokens: before.tokens + pass.packed.targets.count))
        memory.clearLayer()
      }
    }
    for layer in unreported.sorted(by: >) { report(parts.layers[layer], sum) }
    report(parts.others, sum)
    return sum
  }

  /// The loss of samples, without a gradient. The model may be one for inference only.
  ///
  /// - Throws: `InputError`, and errors from loading an image.
  public func loss(of samples: [TrainingInput]) throws -> LossSum {
    try forEachPass(samples, passes(samples)) { pass, _ in
      let (x, rows) = embed(pass)
      decoder.forward(x, pass.packed.layout, rows)
      return decoder.loss(x, pass.packed.targets, dx: nil, gradient: nil)
    }
  }

  /// Logits of every position of a sample, branches after the prefix.
  /// - Returns: (tokens, vocabulary), newly allocated.
  public func logits(of sample: TrainingInput) throws -> FloatBuffer {
    var result = FloatBuffer(zeros: 0)
    _ = try forEachPass([sample], passes([sample]), isForLoss: false) { pass, _ in
      let (x, rows) = embed(pass)
      decoder.forward(x, pass.packed.layout, rows)
      result = FloatBuffer(zeros: pass.packed.tokens.count * model.text.vocabularySize)
      decoder.head(x, into: result, rows: pass.packed.tokens.count)
      return 0
    }
    return result
  }
}

// MARK: - Passes

extension Trainer {
  /// Packed samples, with the features of their images.
  private struct Pass {
    var firstSample: Int
    /// Whether it is the last pass of the call.
    var isLast = false
    var featureRanges: [[Range<Int>]] = []
    var packed = PackedSamples()
    /// (P, levels, featureSize) and (levels, P, hiddenSize).
    var features = FloatBuffer(zeros: 0)
    var projected = FloatBuffer(zeros: 0)
    /// The result of `Projector.forward`.
    var projection: [Projector.State] = []
    /// The tower's state for its backward pass, if it is trained.
    var vision: VisionState?
  }

  /// - Parameters:
  ///   - isForLoss: see `PackedSamples.append`.
  ///   - body: receives a pass and the sum of earlier passes; returns the pass's loss.
  private func forEachPass(
    _ samples: [TrainingInput], _ passes: [Range<Int>], isForLoss: Bool = true,
    _ body: (Pass, LossSum) -> Double
  ) throws -> LossSum {
    var sum = LossSum(loss: 0, tokens: 0)
    for range in passes {
      arena.reset()
      let seen = try samples[range].map { sample in
        var stopwatch = Stopwatch()
        let images = try sample.images.map { try cache.prepare($0, for: model) }
        if !images.isEmpty { cost.towerSeconds += stopwatch.lap() }
        try checkLength(sample, rowsPerImage: images.map(\.layout.rows))
        return images
      }
      var pass = pack(samples[range], seen, isForLoss: isForLoss)
      pass.isLast = range.upperBound == samples.count
      sum.loss += body(pass, sum)
      sum.tokens += pass.packed.targets.count
    }
    return sum
  }

  /// Splits samples into micro-batches. Every image counts with its maximum number of tokens, so
  /// the boundaries can be found without loading images.
  private func passes(_ samples: [TrainingInput]) throws(InputError) -> [Range<Int>] {
    let imageTokens = model.imageTokensMax
    var ranges: [Range<Int>] = []
    var start = 0
    var total = 0
    for (index, sample) in samples.enumerated() {
      let segments = ([sample.prefix] + sample.branches).joined().map(\.segment)
      try model.check(segments, images: sample.images.count)
      let rows = sample.lengths(rowsPerImage: sample.images.map { _ in imageTokens }).rows
      if index > start && total + rows > rowsPerPass {
        ranges.append(start..<index)
        start = index
        total = 0
      }
      total += rows
    }
    if start < samples.count { ranges.append(start..<samples.count) }
    return ranges
  }

  private func checkLength(_ sample: TrainingInput, rowsPerImage: [Int]) throws(InputError) {
    let lengths = sample.lengths(rowsPerImage: rowsPerImage)
    let positions = lengths.prefix + (lengths.branches.max() ?? 0)
    guard positions > 0 else { throw .empty }
    guard positions <= model.contextLength else {
      throw .tooLong(positions: positions, limit: model.contextLength)
    }
    if positions > decoder.positions {
      decoder.reach(positions: min(model.contextLength, 2 * positions))
    }
  }

  private func pack(
    _ samples: ArraySlice<TrainingInput>, _ seen: [[PreparedImage]], isForLoss: Bool
  ) -> Pass {
    var pass = Pass(firstSample: samples.startIndex)
    var feature = 0
    for (sample, images) in zip(samples, seen) {
      let placed = images.map { image in
        defer { feature += image.layout.features }
        return PackedSamples.PlacedImage(
          features: feature..<feature + image.layout.features, layout: image.layout)
      }
      pass.packed.append(sample, placed, isForLoss: isForLoss)
      pass.featureRanges.append(placed.map(\.features))
    }
    guard let tower, let projector, feature > 0 else { return pass }
    pass.features = arena.floats(feature * projector.featureColumns)
    pass.projected = arena.floats(projector.levels * feature * projector.outputs)
    let images = Array(seen.joined())
    if trained.includesVision {
      pass.vision = fillFeatures(pass.features, images, tower, projector)
    } else {
      arena.scope { _ = fillFeatures(pass.features, images, tower, projector) }
    }
    pass.projection = projector.forward(pass.features, into: pass.projected)
    return pass
  }

  /// Fills in the features of all images: from the cache, or from one run of the tower. Features
  /// of a frozen tower are cached.
  /// - Returns: the tower's saved activations for its backward pass.
  private func fillFeatures(
    _ features: FloatBuffer, _ images: [PreparedImage], _ tower: VisionTower, _ projector: Projector
  ) -> VisionState {
    var pixels: [PixelValues] = []
    var grids: [ImageGrid] = []
    for case .pixels(let values, let grid) in images.map(\.source) {
      pixels.append(values)
      grids.append(grid)
    }
    cost.images += images.count
    cost.imagesCached += images.count - pixels.count
    let state: VisionState
    if trained.includesVision {
      state = tower.forward(pixels, grids: grids, keepsLayers: true)
      cost.operations += 3 * tower.operations(grids)
    } else {
      var stopwatch = Stopwatch()
      state = tower.frozenForward(pixels, grids: grids, cost: &cost)
      cost.towerSeconds += stopwatch.lap()
    }
    let computed = projector.selectFeatures(state)
    var next = 0
    var row = 0
    for image in images {
      let count = image.layout.features * projector.featureColumns
      let target = features[row..<row + count]
      row += count
      switch image.source {
      case .computed(let kept): target.copy(from: kept)
      case .pixels:
        target.copy(from: computed[next..<next + count])
        next += count
        guard !trained.includesVision, let key = image.key else { continue }
        cache.keep(target, image.layout, of: key)
      }
    }
    return state
  }
}

// MARK: - Forward and backward of a pass

extension Trainer {
  /// The input of the first layer, (T, hiddenSize), and the per-token inputs of all layers.
  private func embed(_ pass: Pass) -> (x: FloatBuffer, rows: DecoderRows) {
    let levels = (0..<(projector?.levels ?? 1)).map { _ in
      arena.floats(pass.packed.tokens.count * decoder.columns)
    }
    pass.packed.embed(into: levels, projected: pass.projected, decoder, projector)
    var rows = decoder.rows(at: pass.packed.positions, embedded: levels)
    rows.keyTokens = pass.packed.keyTokens
    return (levels[0], rows)
  }

  /// - Parameter finished: called with each layer whose gradient is complete, and the pass's loss.
  private func backward(
    _ pass: Pass, _ targets: GradientTargets, imageLoss: ((ImageStates) -> Void)?,
    finished: (Int, Double) -> Void
  ) -> Double {
    let packed = pass.packed
    let layout = packed.layout
    let (x, rows) = embed(pass)
    cost.tokensRead += packed.tokens.count
    // The forward pass, the input gradients and the weight gradients. Attention is counted as if
    // each token attended only to itself; adapters are not counted.
    cost.operations +=
      (targets.decoder == nil ? 2 : 3)
      * (model.text.layerOperations(0..<1) * Double(packed.tokens.count)
        + model.text.headOperations * Double(packed.targets.count))
    if targets.decoder == nil && targets.adapters == nil && pass.features.isEmpty {
      decoder.forward(x, layout, rows)
      return decoder.loss(x, packed.targets, dx: nil, gradient: nil)
    }
    let (layers, output) = decoder.forwardKeeping(
      x, layout, rows, gradientCheckpointing: gradientCheckpointing)
    let d = arena.floats(x.count)
    let loss = decoder.loss(output, packed.targets, dx: d, gradient: targets.decoder)
    let dAdditions = rows.additions.map { arena.floats($0.count) }
    decoder.backward(
      d, dAdditions: dAdditions, layers, layout, rows, gradient: targets.decoder,
      adapters: targets.adapters, finished: { finished($0, loss) })
    if let decoder = targets.decoder { embeddingBackward(d, packed, decoder.embedding) }
    imagesBackward([d] + dAdditions, pass, targets, imageLoss: imageLoss)
    return loss
  }

  /// Accumulates the gradients of text tokens, but not of image tokens, into the embedding's.
  private func embeddingBackward(
    _ d: FloatBuffer, _ packed: PackedSamples, _ dEmbedding: FloatBuffer
  ) {
    let columns = decoder.columns
    var row = 0
    func scatter(upTo end: Int) {
      guard end > row else { return }
      decoder.embedBackward(
        d[row * columns..<end * columns], Array(packed.tokens[row..<end]), into: dEmbedding)
    }
    for run in packed.featureRuns {
      scatter(upTo: run.row)
      row = run.row + run.count
    }
    scatter(upTo: packed.tokens.count)
  }

  private func imagesBackward(
    _ d: [FloatBuffer], _ pass: Pass, _ targets: GradientTargets,
    imageLoss: ((ImageStates) -> Void)?
  ) {
    guard let tower, let projector, let target = targets.projector, !pass.features.isEmpty else {
      return
    }
    let columns = projector.outputs
    let dProjected = arena.floats(pass.projected.count)
    dProjected.fill(0)
    pass.packed.forEachRun(in: d, projected: dProjected, newline: target.newline, columns: columns)
    {
      add(into: $1, $0, on: compute)
    }
    let dFeatures = pass.vision.map { _ in arena.floats(pass.features.count) }
    dFeatures?.fill(0)
    imageLoss?(
      ImageStates(
        featureRanges: pass.featureRanges, firstSample: pass.firstSample, features: pass.features,
        projected: pass.projected, dFeatures: dFeatures, dProjected: dProjected))
    projector.backward(dProjected, pass.projection, dFeatures: dFeatures, gradient: target)
    if let vision = pass.vision, let dFeatures, let gradient = targets.vision {
      tower.backward(
        projector.selectFeaturesBackward(dFeatures, vision), vision, gradient: gradient)
    }
  }
}
