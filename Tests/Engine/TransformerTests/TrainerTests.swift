import ComdBasics
import ComdFormats
import ComdKernels
import ModelTools
import TestSupport
import Testing

@testable import ComdTransformer

@Suite("A trainer")
struct TrainerTests {
  func gradient(
    _ golden: Golden, _ samples: [TrainingInput], _ trained: Trainable = .all,
    rowsPerPass: Int = 1024, threads: Int = 1
  ) throws -> (sum: LossSum, gradient: [Float]) {
    let trainer = Trainer(
      model: golden.model, trained: trained, compute: try Compute(threads: threads),
      rowsPerPass: rowsPerPass)
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    let sum = try trainer.gradient(of: samples, into: gradient)
    return (sum, gradient.array)
  }

  func text(_ tokens: [Int32]) -> [TrainingSegment] {
    tokens.map { TrainingSegment(.token($0), trained: true) }
  }

  @Test("gives the same result for branches with a shared prefix as for separate sequences")
  func branches() throws {
    let golden = try Golden("llava-clip")
    let images = try golden.images
    let prefix = text([7]) + [TrainingSegment(.image(0), trained: false)] + text([9, 8])
    let branches = [text([11, 12, 13]), text([14]), text([15, 16, 17, 18, 19])]
    let packed = TrainingInput(images: images, prefix: prefix, branches: branches)
    var frozenPrefix = prefix
    for index in prefix.indices { frozenPrefix[index].trained = false }
    let apart = branches.enumerated().map { index, branch in
      TrainingInput(images: images, prefix: (index == 0 ? prefix : frozenPrefix) + branch)
    }
    let (sum, gradient) = try gradient(golden, [packed])
    let (sumApart, gradientApart) = try self.gradient(golden, apart)
    #expect(sum.tokens == sumApart.tokens && sum.tokens == 11)
    #expect(abs(sum.loss - sumApart.loss) < 1e-4)
    #expect(relativeDifference(gradient, gradientApart) < 1e-4)
  }

  @Test(
    "computes only the tokens of branches that differ and that predict something",
    arguments: ["llava-clip", "gemma3", "qwen3-vl", "qwen2-window"], FloatFormat.allCases)
  func sharedTokens(name: String, format: FloatFormat) throws {
    let golden = try Golden(name)
    let images = golden.model.vlm == nil ? [] : try golden.images
    let image = images.prefix(1).map { _ in TrainingSegment(.image(0), trained: false) }
    func asked(_ tokens: [Int32]) -> [TrainingSegment] {
      tokens.map { TrainingSegment(.token($0), trained: false) }
    }
    var random = SeededRandom(seed: 1)
    for prefix in [asked([7]) + image + asked([9]), []] {
      // With so few different tokens, many branches begin alike, and some are equal.
      var branches = (0..<12).map { _ in
        asked((0...random.below(4)).map { _ in Int32(11 + random.below(2)) })
          + text((0..<random.below(3)).map { _ in Int32(11 + random.below(2)) })
          + asked(random.below(2) == 0 ? [] : [6])
      }
      branches += [asked([11]) + image + text([12, 13]), asked([11]) + image + text([12, 14])]
      func result(_ samples: [TrainingInput]) throws -> (LossSum, [Float], rows: Int) {
        let trainer = Trainer(
          model: golden.model.with(matmul: format), trained: .projectorAndLanguage,
          compute: try Compute(threads: 2))
        let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
        let sum = try trainer.gradient(of: samples, into: gradient)
        return (sum, gradient.array, trainer.cost.tokensRead)
      }
      let packed = try result([TrainingInput(images: images, prefix: prefix, branches: branches)])
      let apart = try result(branches.map { TrainingInput(images: images, prefix: prefix + $0) })
      #expect(packed.0.tokens == apart.0.tokens && abs(packed.0.loss - apart.0.loss) < 1e-3)
      #expect(relativeDifference(packed.1, apart.1) < (format == .f32 ? 1e-4 : 0.03))
      if prefix.isEmpty, image.isEmpty { #expect(2 * packed.rows < apart.rows) }
    }
  }

  @Test("sums the gradients of two samples")
  func additive() throws {
    let golden = try Golden("llava-dinov2")
    let one = try golden.sample
    let other = TrainingInput(prefix: text([6, 7, 8, 9, 10]))
    let (both, sum) = try gradient(golden, [one, other])
    let (first, a) = try gradient(golden, [one])
    let (second, b) = try gradient(golden, [other])
    #expect(both.tokens == first.tokens + second.tokens)
    #expect(abs(both.loss - first.loss - second.loss) < 1e-4)
    #expect(relativeDifference(sum, zip(a, b).map { $0 + $1 }) < 1e-5)
  }

  @Test("is bit-identical with one thread and with two, and across calls")
  func repeatable() throws {
    let golden = try Golden("llava-dinov2")
    let samples = [try golden.sample, TrainingInput(prefix: text([6, 7, 8, 9, 10]))]
    let (sum, bits) = try gradient(golden, samples, rowsPerPass: 16)
    let (sumOfTwo, bitsOfTwo) = try gradient(golden, samples, rowsPerPass: 16, threads: 2)
    #expect(sum == sumOfTwo && bits == bitsOfTwo)
    let trainer = Trainer(
      model: golden.model, trained: .projectorAndLanguage, compute: try Compute())
    let first = FloatBuffer(zeros: trainer.trainedRange.count)
    let second = FloatBuffer(zeros: trainer.trainedRange.count)
    // The second call takes the images' features from the cache.
    _ = try trainer.gradient(of: samples, into: first)
    _ = try trainer.gradient(of: samples, into: second)
    #expect(first.array == second.array)
  }

  @Test(
    "reports each part of the gradient once, when it is complete, with or without a vector",
    arguments: [false, true], [8, 64])
  func finished(gradientCheckpointing: Bool, rowsPerPass: Int) throws {
    let golden = try Golden("llava-clip")
    // Either one pass, or three, of which only the last completes any part.
    let samples = [
      TrainingInput(prefix: text([6, 7, 8, 9, 10])), try golden.sample,
      TrainingInput(prefix: text([11, 12, 13])),
    ]
    for trained in [Trainable.projector, .projectorAndLanguage, .all] {
      let trainer = Trainer(
        model: golden.model, trained: trained, compute: try Compute(), rowsPerPass: rowsPerPass,
        gradientCheckpointing: gradientCheckpointing)
      let count = trainer.trainedRange.count
      let plain = FloatBuffer(zeros: count)
      let expected = try trainer.gradient(of: samples, into: plain)
      let layers = trained.includesLanguage ? golden.model.text.layerCount : 0
      for gradient in [FloatBuffer(zeros: count), nil, nil] {
        var told: [(range: Range<Int>, sum: LossSum)] = []
        var values: [Float?] = Array(repeating: nil, count: count)
        let sum = try trainer.gradient(
          of: samples, into: gradient,
          finished: { range, part, sum in
            #expect(values[range].allSatisfy { $0 == nil })
            values.replaceSubrange(range, with: part.array.map { $0 })
            if gradient == nil { part.fill(.nan) }
            told.append((range, sum))
          })
        #expect(sum == expected && told.allSatisfy { $0.sum == expected })
        #expect(values == plain.array && values.contains { $0 != 0 })
        // From the last layer to the first.
        let first = told.prefix(layers)
        #expect(first.count == layers)
        #expect(
          zip(first, first.dropFirst()).allSatisfy { $0.range.lowerBound >= $1.range.upperBound })
      }
    }
  }

  @Test("reports a zero gradient for no samples, also after other calls")
  func noSamples() throws {
    let golden = try Golden("llava-clip")
    let trainer = Trainer(
      model: golden.model, trained: .projectorAndLanguage, compute: try Compute())
    for samples in [[try golden.sample], []] {
      var told: [Float] = []
      let sum = try trainer.gradient(
        of: samples, into: nil, finished: { _, part, _ in told += part.array })
      #expect(told.count == trainer.trainedRange.count)
      #expect(told.contains { $0 != 0 } == !samples.isEmpty && (sum.tokens == 0) == samples.isEmpty)
    }
  }

  @Test("gives frozen parts no gradient, and trained parts the same as in full fine-tuning")
  func frozen() throws {
    let golden = try Golden("llava-clip")
    let layout = golden.model.layout
    let (_, all) = try gradient(golden, [golden.sample], .all)
    let start = layout.range(of: Trainable.all).lowerBound
    for trained in [Trainable.projector, .projectorAndLanguage] {
      let range = layout.range(of: trained)
      let (_, part) = try gradient(golden, [golden.sample], trained)
      #expect(part == Array(all[range.lowerBound - start..<range.upperBound - start]))
    }
  }

  @Test("gives a projector a zero gradient for a sample without an image")
  func noTrainingData() throws {
    let golden = try Golden("llava-clip")
    let (sum, gradient) = try gradient(
      golden, [TrainingInput(prefix: text([6, 7, 8]))], .projector)
    #expect(sum.tokens == 2 && sum.loss > 0)
    #expect(gradient.allSatisfy { $0 == 0 })
  }

  @Test("loads an image once when its features are cached by key")
  func imageCache() throws {
    let golden = try Golden("llava-clip")
    let loads = Counter()
    let image = try golden.images[0]
    let counted = ModelImage(key: "k") {
      loads.increment()
      return try image.load()
    }
    let sample = TrainingInput(
      images: [counted], prefix: [TrainingSegment(.image(0), trained: false)] + text([6, 7]))
    let trainer = Trainer(model: golden.model, trained: .projector, compute: try Compute())
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    for _ in 0..<3 { _ = try trainer.gradient(of: [sample], into: gradient) }
    #expect(loads.count == 1)
  }

  @Test("lets a caller add losses on the image features")
  func imageLoss() throws {
    let golden = try Golden("llava-dinov2")
    let sample = TrainingInput(
      images: try golden.images,
      prefix: [
        TrainingSegment(.image(0), trained: false), TrainingSegment(.image(1), trained: false),
      ])
    let trainer = Trainer(model: golden.model, trained: .all, compute: try Compute())
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    var total = 0.0
    func run() throws {
      _ = try trainer.gradient(of: [sample], into: gradient) { states in
        #expect(states.featureRanges == [[0..<16, 16..<32]])
        total = 0
        for index in 0..<states.projected.count {
          total += Double(states.projected[index]) * Double(states.projected[index]) / 2
          states.dProjected[index] += states.projected[index]
        }
        for index in 0..<states.features.count {
          total += Double(states.features[index])
          states.dFeatures?[index] += 1
        }
      }
    }
    try run()
    for name in [
      "multi_modal_projector.linear_1.weight", "vision_tower.embeddings.cls_token",
      "vision_tower.encoder.layer.0.mlp.fc1.weight",
    ] {
      let parameter = try #require(golden.model.layout[name])
      let slope = gradient[parameter.range.lowerBound - trainer.trainedRange.lowerBound + 1]
      let weight = golden.model.parameters
      let index = parameter.range.lowerBound + 1
      let (old, step) = (weight[index], Float(1e-2))
      weight[index] = old + step
      try run()
      let above = total
      weight[index] = old - step
      try run()
      weight[index] = old
      let measured = (above - total) / Double(2 * step)
      try run()
      #expect(abs(measured - Double(slope)) < 2e-2 * max(1, abs(measured)), "\(name)")
    }
  }

  @Test("rejects invalid input, and reports why")
  func refusals() throws {
    let golden = try Golden("llama")
    func refuse(_ sample: TrainingInput, _ error: InputError) {
      #expect(throws: error) { try gradient(golden, [sample]) }
    }
    refuse(TrainingInput(prefix: []), .empty)
    refuse(TrainingInput(prefix: text([67])), .tokenOutsideVocabulary(67, vocabulary: 67))
    refuse(TrainingInput(prefix: text([-1])), .tokenOutsideVocabulary(-1, vocabulary: 67))
    refuse(TrainingInput(prefix: [TrainingSegment(.image(0), trained: false)]), .cannotSee)
    refuse(
      TrainingInput(
        prefix: text(Array(repeating: 6, count: 100)),
        branches: [text(Array(repeating: 7, count: 29))]), .tooLong(positions: 129, limit: 128))
    let seeing = try Golden("llava-clip")
    #expect(throws: InputError.imageMissing(index: 1, given: 1)) {
      try gradient(
        seeing,
        [
          TrainingInput(
            images: seeing.images, prefix: [TrainingSegment(.image(1), trained: false)])
        ])
    }
    let small = ModelImage(
      PixelValues(channels: 3, height: 10, width: 15, values: values(3 * 10 * 15)))
    #expect(throws: InputError.imageSize(channels: 3, height: 10, width: 15, expected: 15)) {
      try gradient(
        seeing,
        [
          TrainingInput(images: [small], prefix: [TrainingSegment(.image(0), trained: false)])
        ])
    }
  }
}
