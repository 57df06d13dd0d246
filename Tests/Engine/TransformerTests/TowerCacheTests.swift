import ComdBasics
import ComdFormats
import ComdKernels
import ComdPlatform
import ModelTools
import TestSupport
import Testing

@testable import ComdTransformer

private final class MemoryCache: TowerCache {
  private let outputs = Mutex<[String: [PixelValues: [Float]]]>([:])

  var towerCount: Int { outputs.withLock(\.count) }

  func digest(of weights: [Float]) -> [UInt8] { Array("\(weights.hashValue)".utf8) }

  func fill(_ output: FloatBuffer, tower: String, image: PixelValues, compute: () -> Void) {
    if let kept = outputs.withLock({ $0[tower]?[image] }) {
      return output.copy(from: FloatBuffer(kept))
    }
    compute()
    outputs.withLock { $0[tower, default: [:]][image] = output.array }
  }
}

@Suite("The outputs of a frozen tower")
struct TowerCacheTests {
  private let cache = MemoryCache()
  private let folder: TemporaryFolder
  private let golden: Golden

  /// A model with images of different sizes and several levels of features, and with a tower that
  /// is large enough to be cached.
  init() throws {
    (folder, golden) = (try TemporaryFolder(), try Golden("qwen3-vl"))
    var vlm = try #require(golden.model.vlm)
    vlm.tower.intermediateSize = 8_192
    try Model.random(.visionLanguage(vlm), RandomInitialisation(seed: 1))
      .save(folder: folder.path("first"))
  }

  private func load(_ name: String, for purpose: ModelPurpose = .anything) throws -> Model {
    try Model.load(folder.path(name), for: purpose, towerCache: cache)
  }

  private func gradient(
    _ model: Model, _ trained: Trainable = .projectorAndLanguage
  ) throws -> (values: [Float], cost: WorkCost) {
    let trainer = Trainer(model: model, trained: trained, compute: try Compute())
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    _ = try trainer.gradient(of: [golden.sample], into: gradient)
    return (gradient.array, trainer.cost)
  }

  private func generationCost(_ name: String, _ precision: Precision) throws -> WorkCost {
    let compute = try Compute()
    let generator = Generator(
      model: try load(name, for: .generation(precision, on: compute)), compute: compute)
    let input = ModelInput(segments: [.image(0), .image(1), .token(7)], images: try golden.images)
    _ = try generator.run([GenerationInput(input, maxTokens: 1)])
    return generator.cost
  }

  @Test("are bit-identical to the tower's output, and save its FLOPs")
  func bitIdentical() throws {
    let plain = try gradient(Model.load(folder.path("first")))
    let (first, second) = (try gradient(load("first")), try gradient(load("first")))
    #expect(first.values == plain.values && second.values == plain.values)
    #expect([plain, first, second].map(\.cost.imagesCached) == [0, 0, 2])
    #expect(first.cost.operations == plain.cost.operations)
    #expect(second.cost.operations < first.cost.operations)
  }

  @Test(
    "are reused for inference with a fine-tuned student, unless its tower was trained",
    arguments: [ParameterLayout.Part.language, .projector, .vision])
  func fineTuned(changed: ParameterLayout.Part) throws {
    let model = try load("first")
    _ = try gradient(model)
    model.parameters[model.layout.range(of: changed).upperBound - 1] += 1
    try model.save(folder: folder.path("fine-tuned"))
    #expect(try generationCost("fine-tuned", .f32).imagesCached == (changed == .vision ? 0 : 2))
  }

  @Test(
    "are the same in training as in inference, if the tower is loaded in its precision",
    .enabled(if: (try? Compute())?.canReadQuantized == true), arguments: [Precision.w8a8, .bf16])
  func inferencePrecision(precision: Precision) throws {
    func student(_ cache: MemoryCache?) throws -> Model {
      try Model.load(
        folder.path("first"), adapters: nil, seed: 1, towerCache: cache,
        frozenTower: .generation(precision, on: Compute()))
    }
    _ = try generationCost("first", precision)
    let (cached, computed) = (try gradient(student(cache)), try gradient(student(nil)))
    #expect(cached.cost.imagesCached == 2 && cached.values == computed.values)
    #expect(try computed.values != gradient(Model.load(folder.path("first"))).values)
  }

  @Test("are not shared between precisions")
  func precisions() throws {
    for precision in Precision.allCases {
      #expect(try generationCost("first", precision).imagesCached == 0)
    }
    #expect(cache.towerCount == Precision.allCases.count)
  }

  @Test("are not cached while it is trained, or if it is cheap to run")
  func notKept() throws {
    _ = try gradient(load("first"), .all)
    _ = try gradient(Model.load(golden.path, towerCache: cache))
    #expect(cache.towerCount == 0)
  }
}
