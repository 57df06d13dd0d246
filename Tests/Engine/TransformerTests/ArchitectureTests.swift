import ComdBasics
import ComdFormats
import ComdKernels
import ModelTools
import TestSupport
import Testing

@testable import ComdTransformer

@Suite("A model with tiles, merged patches or M-RoPE")
struct ArchitectureTests {
  /// Prefixes of the golden sample, which has two images.
  private func requests(_ golden: Golden) throws -> [GenerationInput] {
    let sample = try golden.sample
    return [0, 9, 30].flatMap { cut in
      [sample.images, sample.images.reversed()].map { images in
        GenerationInput(
          ModelInput(segments: sample.prefix.dropLast(cut).map(\.segment), images: images),
          maxTokens: 8
        )
      }
    }
  }

  @Test(
    "generates the same with its KV cache as with a full forward pass",
    arguments: Golden.withProcessors)
  func cached(name: String) throws {
    let (golden, compute) = (try Golden(name), try Compute())
    var request = try requests(golden)[0]
    request.topLogprobsCount = 1
    let answer = try Generator(model: golden.model, compute: compute).run([request])[0]
    var sample = try golden.sample
    for index in sample.prefix.indices { sample.prefix[index].trained = false }
    sample.prefix += answer.tokens.map { TrainingSegment(.token($0), trained: true) }
    let sum = try Trainer(model: golden.model, trained: .projector, compute: compute)
      .gradient(of: [sample], into: nil)
    #expect(sum.tokens == 8)
    #expect(abs(answer.choices.reduce(sum.loss) { $0 + Double($1.chosen.logProbability) }) < 1e-4)
  }

  @Test(
    "generates bit-identical output however prompts are chunked and shared",
    arguments: Golden.withProcessors, Precision.allCases)
  func chunks(name: String, precision: Precision) throws {
    let (golden, compute) = (try Golden(name), try Compute(threads: 2))
    let model = try golden.served(precision)
    var requests = try requests(golden)
    for index in requests.indices { requests[index].topLogprobsCount = 2 }
    let alone = try requests.map { try Generator(model: model, compute: compute).run([$0])[0] }
    for rows in [4, 7, 19] {
      let generator = Generator(
        model: model, compute: compute, limits: GenerationLimits(batchMax: 3, stepRowsMax: rows))
      #expect(try generator.run(requests) == alone)
      #expect(generator.cost.tokensCached > 0)
    }
  }

  @Test(
    "trains on turns that share an image as if each had its own copy",
    arguments: Golden.withProcessors)
  func branches(name: String) throws {
    let (golden, compute) = (try Golden(name), try Compute())
    let images = try golden.images
    let prefix = [Segment.token(30), .image(0)].map { TrainingSegment($0, trained: false) }
    let branches = [[Segment.token(31), .image(1), .token(32)], [.token(40), .token(41)]].map {
      $0.map { TrainingSegment($0, trained: true) }
    }
    let gradients = try [
      [TrainingInput(images: images, prefix: prefix, branches: branches)],
      branches.map { TrainingInput(images: images, prefix: prefix + $0) },
    ].map {
      try golden.model.gradients(of: $0, trained: .all, on: compute).gradients.flatMap(
        \.values.array)
    }
    #expect(relativeDifference(gradients[0], gradients[1]) < 1e-4)
  }

  @Test(
    "has PyTorch's gradient for its projector alone, also from cached features",
    arguments: Golden.withProcessors)
  func pretraining(name: String) throws {
    let golden = try Golden(name)
    let expected = try golden.model.layout.parameters.filter { $0.part == .projector }.flatMap {
      try golden.store.floats("gradient/" + $0.name)
    }
    let trainer = Trainer(
      model: golden.model, trained: .projector, compute: try Compute(), gradientCheckpointing: true)
    let gradient = FloatBuffer(zeros: expected.count)
    for _ in 0..<2 {
      let tokens = Float(try trainer.gradient(of: [golden.sample], into: gradient).tokens)
      #expect(relativeDifference(gradient.array.map { $0 / tokens }, expected) < 1e-3)
    }
  }

  @Test("that allows 16-megapixel images plans its memory for one")
  func planned() throws {
    let model = try Golden("qwen3-vl").model
    let bytes = try [1 << 20, 1 << 24].map { pixels in
      var processor = model.imageProcessor
      processor?.resize = .area(512...pixels, patch: 4, merge: 2)
      return try ModelOutline(model.config, processor).generationMemory(
        GenerationLimits(), on: Compute()
      ).total
    }
    #expect(bytes[0] == bytes[1])
  }

  @Test("whose config declares terabytes is rejected before anything is allocated")
  func terabytes() throws {
    var vlm = try #require(try Golden("smolvlm").model.vlm)
    (vlm.decoder.vocabularySize, vlm.decoder.hiddenSize) = (1 << 24, 1 << 16)
    let folder = try TemporaryFolder()
    try Golden("smolvlm").model.save(folder: folder.path)
    try ModelConfig.visionLanguage(vlm).save(folder: folder.path)
    for purpose in [ModelPurpose.anything, .generation(.int8, on: try Compute())] {
      #expect(throws: FormatError.self) { try Model.load(folder.path, for: purpose) }
    }
  }

  @Test("encodes a tile identically when the tiles exceed a frozen tower's batch")
  func manyTiles() throws {
    let golden = try Golden("qwen3-vl")
    let tower = try #require(
      VisionTower(golden.model, isPacked: true, compute: Compute(), arena: Arena()))
    let images = try golden.images.flatMap { Array(repeating: try $0.load(), count: 50) }
    let grids = try images.map(tower.config.grid)
    let outputs = [true, false].map {
      tower.forward(images, grids: grids, keepsLayers: $0).output.array
    }
    #expect(outputs[0] == outputs[1])
  }

  @Test(
    "stays close to transformers at lower precision", arguments: Golden.withProcessors,
    [Precision.bf16, .int8])
  func rounded(name: String, precision: Precision) throws {
    let golden = try Golden(name)
    let logits = try golden.served(precision).logits(of: golden.sample, on: Compute())
    #expect(
      (1e-5..<0.1).contains(relativeDifference(logits.array, try golden.store.floats("logits"))))
  }

  @Test(
    "has the same language model and tokens after a GGUF round trip",
    arguments: ["qwen3", "smolvlm", "gemma3-vision", "internvl"])
  func gguf(name: String) throws {
    let (model, folder) = (try Golden(name).model, try TemporaryFolder())
    try model.save(gguf: folder.path("a.gguf"), mmproj: folder.path("b.gguf"), precision: .f32)
    let again = try Model.load(folder.path("a.gguf"))
    let logits = try [model, again].map { model in
      let tokens = try #require(model.tokenizer).encodeWithSpecialTokens("Where? A dog.\n\nHere.")
      return try model.logits(of: model.trainingInput(tokens: tokens), on: Compute()).array
    }
    #expect(relativeDifference(logits[0], logits[1]) < 1e-5)
    let template = try #require(model.tokenizer?.chatTemplate)
    #expect(again.tokenizer?.chatTemplate?.contains(template) == true)
  }
}
