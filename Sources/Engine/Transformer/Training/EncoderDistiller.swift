public import Formats
public import Kernels
public import ModelTypes

/// Encoder distillation: trains a student's vision encoder and projector to reproduce the image
/// tokens of a frozen model, usually the one that it was shrunk from. It needs no text.
///
/// With the student's tokens Y and the teacher's T, both (P, hiddenSize), an image's loss is
/// P · ‖Y − T‖² / ‖T‖²; the mean per token is thus the relative squared error. As in `Trainer`, a
/// result depends on the images, their order and the parameters only. Use it from one thread.
/// - Source: feature distillation, Romero et al. 2015 (FitNets), eq. 3.
public final class EncoderDistiller {
  /// One image, preprocessed for each of the models by its `singleTileProcessor`.
  public typealias Sample = (student: ModelImage, teacher: ModelImage)

  /// The range of the student's parameters that gradients cover.
  public let trainedRange: Range<Int>
  /// The cumulative cost of `gradient`, excluding its `finished` callback. The owner may reset it.
  public var cost = WorkCost()
  private let student: Model
  private let teacher: Model
  private let frozen: ImageEmbedder
  private let tower: VisionTower
  private let projector: Projector
  private let compute: Compute
  private let arena = Arena()
  private var targets = FeatureCache(bytesMax: 1 << 28)
  /// The gradient, if the caller provides no vector.
  private lazy var spare = FloatBuffer(zeros: trainedRange.count)

  /// - Throws: `EncoderMismatch`.
  public init(student: Model, teacher: Model, compute: Compute) throws(EncoderMismatch) {
    try student.config.checkEncoder(against: teacher.config)
    let own = compute.with(matmul: student.matmulFormat)
    guard let frozen = ImageEmbedder(teacher, on: compute),
      let tower = VisionTower(student, isPacked: false, compute: own, arena: arena),
      let projector = Projector(student, isPacked: false, compute: own, arena: arena)
    else { throw .noFixedResolution }
    (self.student, self.teacher, self.frozen) = (student, teacher, frozen)
    (self.tower, self.projector, self.compute) = (tower, projector, own)
    trainedRange = student.layout.range(of: .visionAndProjector)
  }

  /// The ranges of the gradient, each with the factor on its learning rate. Position embeddings
  /// are much larger than other weights, and are the ones that shrinking has changed most.
  public var parameterGroups: [ParameterGroup] {
    let all = 0..<trainedRange.count
    let table = student.layout.parameters.first {
      $0.part == .vision && $0.name.contains("position_embedding")
    }
    guard let table else { return [ParameterGroup(all)] }
    let start = table.range.lowerBound - trainedRange.lowerBound
    let end = start + table.range.count
    return [
      ParameterGroup(0..<start), ParameterGroup(start..<end, learningRateFactor: 40),
      ParameterGroup(end..<all.count),
    ]
  }

  /// The gradient of the loss, summed over the samples.
  ///
  /// - Parameters:
  ///   - gradient: (trainedRange.count), overwritten; nil: the distiller's own memory.
  ///   - finished: called once, with the whole gradient, as in `Trainer.gradient`.
  /// - Throws: `InputError`, and errors from loading an image.
  public func gradient(
    of samples: [Sample], into gradient: FloatBuffer?,
    finished: ((Range<Int>, FloatBuffer, LossSum) -> Void)? = nil
  ) throws -> LossSum {
    var stopwatch = Stopwatch()
    let goals = try samples.map { try target(of: $0.teacher) }
    cost.towerSeconds += stopwatch.lap()
    let vector = gradient ?? spare
    vector.fill(0)
    let views = GradientTargets(
      student, .visionAndProjector, GradientMemory(vector: vector), from: trainedRange.lowerBound)
    var sum = LossSum(loss: 0, tokens: 0)
    let perPass = max(1, Trainer.standardRowsPerPass / tower.config.patchCount)
    for start in stride(from: 0, to: samples.count, by: perPass) {
      let pass = start..<min(start + perPass, samples.count)
      try backward(samples[pass].map { try $0.student.load() }, Array(goals[pass]), views, &sum)
    }
    cost.trainingSeconds += stopwatch.lap()
    finished?(0..<vector.count, vector, sum)
    return sum
  }

  /// An image processor that does not resize can still make several tiles.
  private func singleTile(_ pixels: PixelValues) throws(InputError) -> PixelValues {
    guard pixels.tileCount == 1 else { throw .imageTiles(found: pixels.tileCount, expected: 1) }
    return pixels
  }

  /// The teacher's tokens, (levels, P, hiddenSize).
  private func target(of image: ModelImage) throws -> FloatBuffer {
    cost.images += 1
    if let key = image.key, let kept = targets.features(of: key) {
      cost.imagesCached += 1
      return kept.features
    }
    let pixels = try image.load()
    let tokens = try frozen.tokens(of: singleTile(pixels))
    if let key = image.key { targets.keep(tokens, try teacher.arrange(pixels).1, of: key) }
    return tokens
  }

  private func backward(
    _ images: [PixelValues], _ goals: [FloatBuffer], _ views: GradientTargets, _ sum: inout LossSum
  ) throws {
    guard let dTower = views.vision, let dProjector = views.projector else {
      preconditionFailure("the vision tower and the projector are trained")
    }
    arena.reset()
    let grids = try images.map { try projector.vlm.grid(of: singleTile($0)) }
    let tokens = projector.vlm.featureCount(of: grids[0])
    let state = tower.forward(images, grids: grids, keepsLayers: true)
    let features = projector.selectFeatures(state)
    // The student's tokens; then their errors; then the gradient.
    let errors = arena.floats(images.count * tokens * projector.outputs)
    let projection = projector.forward(features, into: errors)
    for (error, goal) in zip(errors.split(into: images.count), goals) {
      addScaled(into: error, goal, by: -1, on: compute)
      let weight = Double(tokens) / max(sumOfSquares(goal, on: compute), 1e-12)
      sum.loss += weight * sumOfSquares(error, on: compute)
      sum.tokens += tokens
      scale(error, by: Float(2 * weight), on: compute)
    }
    let dFeatures = arena.floats(features.count)
    dFeatures.fill(0)
    projector.backward(errors, projection, dFeatures: dFeatures, gradient: dProjector)
    tower.backward(projector.selectFeaturesBackward(dFeatures, state), state, gradient: dTower)
    cost.operations += 3 * tower.operations(grids)
  }
}

/// One model's image tokens cannot be the targets for another's.
public enum EncoderMismatch: Error, Hashable, Sendable, CustomStringConvertible {
  case noFixedResolution
  /// The `model_type`s differ, so the tokens are meant for another language model.
  case families(student: String, teacher: String)
  /// (image tokens, hidden size) of one tile.
  case shapes(student: [Int], teacher: [Int])

  public var description: String {
    switch self {
    case .noFixedResolution:
      "encoder distillation needs two vision-language models with tiles of a fixed resolution"
    case .families(let student, let teacher):
      "a \(teacher) model's image tokens mean nothing to a \(student) student; name the model that "
        + "the student was shrunk from"
    case .shapes(let student, let teacher):
      "encoder distillation needs image tokens of the same number and size, but they are "
        + "\(student) for the student and \(teacher) for the encoder's teacher"
    }
  }
}

extension ModelConfig {
  /// Checks that this student can be trained to reproduce the image tokens of `teacher`.
  public func checkEncoder(against teacher: ModelConfig) throws(EncoderMismatch) {
    func shape(_ config: ModelConfig) throws(EncoderMismatch) -> [Int] {
      guard case .visionLanguage(let vlm) = config, !vlm.tower.traits.takesAnySize,
        vlm.resolutions == nil, vlm.featureLevels == 1
      else { throw .noFixedResolution }
      let patches = vlm.tower.featureCount(patches: vlm.tower.patchCount, vlm.featureSelection)
      return [patches / vlm.patchesPerFeature, vlm.decoder.hiddenSize]
    }
    let (own, other) = (try shape(self), try shape(teacher))
    if own != other { throw .shapes(student: own, teacher: other) }
    if let a = vlm, let b = teacher.vlm, a.modelType != b.modelType {
      throw .families(student: a.modelType, teacher: b.modelType)
    }
  }
}

extension Model {
  /// The model's image processor, changed to make one tile of every image.
  public var singleTileProcessor: ImageProcessor? {
    vlm.flatMap { imageProcessor?.oneTile(of: $0.tower.imageSize, insteadOf: $0.tower.imageSize) }
  }
}
