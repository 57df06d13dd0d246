import ComdBackends
import ComdBlobStore
import ComdChat
import ComdFormats
import ComdKernels
import ComdMessages
import ComdTransformer
import Foundation
import TestSupport
import Testing

@testable import ComdWorkerRuntime

private let families = ["smolvlm", "qwen3-vl", "gemma3-vision", "internvl", "llava-chat"]

/// Importing transformers takes seconds, so all tests share one child.
private let sharedEngine = Result {
  try TorchEngine(on: .torchCPU, threads: 1, variables: torchEnvironment ?? [:]) { _ in }
}

@Suite(
  "The PyTorch engine, in f32", .serialized,
  .enabled(if: torchEnvironment != nil, "PyTorch is not installed: run `make test-tools`"))
struct TorchParityTests {
  /// One fixture in both engines, with the same weights and the same samples.
  struct Pair {
    let native: NativeObjective
    let torch: TorchObjective
    let plan: TrainingPlan
    /// For each of the native engine's trained values, the index of the same one in PyTorch.
    let torchIndices: [Int]
  }

  let engine: TorchEngine
  let compute: Compute
  let files: [Digest: [UInt8]]
  let images: [Digest]

  init() throws {
    engine = try sharedEngine.get()
    compute = try Compute()
    let contents = try [0, 1].map {
      Array(try Data(contentsOf: URL(filePath: fixture("Transformer/smolvlm/picture-\($0).png"))))
    }
    images = contents.map { Digest(hashing: $0) }
    files = Dictionary(uniqueKeysWithValues: zip(images, contents))
  }

  func ownTemplate(of path: String) throws -> ChatTemplate {
    try #require(try CheckedModel(path, nil).ownTemplate.chatTemplate(of: path))
  }

  /// Questions that share an image, a conversation, a truncated answer, two images, and none.
  func samples(in template: ChatTemplate) -> [TrainingSample] {
    func turn(_ text: String, _ images: [Digest], _ answer: String, isTruncated: Bool = false)
      -> Turn<Digest>
    {
      Turn(prompt: [.user(text, images: images)], answer: answer, isTruncated: isTruncated)
    }
    return [
      template.singleTurnSample([
        turn("what is it?", [images[0]], "a ring"), turn("how many are there?", [images[0]], "two"),
      ]),
      template.trainingSample([turn("which color?", [images[1]], "red"), turn("why?", [], "paint")]
      ),
      template.trainingSample([turn("describe it", [images[1]], "it has a", isTruncated: true)]),
      template.trainingSample([turn("are they alike?", images, "no")]),
      template.trainingSample([turn("what do bees make?", [], "honey")]),
    ]
  }

  func pair(_ family: String) throws -> Pair {
    let path = fixture("Transformer/" + family)
    var arguments = TrainingArguments(
      batch: 2, learningRate: 5e-3, epochs: 17, trained: .projectorAndLanguage, virtualRanks: 1,
      seed: 3)
    arguments.adapters = LoRAConfig(rank: 4, alpha: 8)
    let model = try Model.load(path, adapters: arguments.adapters, seed: arguments.seed)
    let encoder = try PromptEncoder(model)
    let processor = try #require(model.imageProcessor)
    let inputs = try samples(in: ownTemplate(of: path)).map { sample in
      let encoded = try encoder.read(sample)
      let pixels = try encoded.images.map {
        ModelImage(try processor.pixelValues(files[$0] ?? [], name: "the image"))
      }
      return TrainingInput(images: pixels, prefix: encoded.prefix, branches: encoded.branches)
    }
    let native = NativeObjective(
      model, arguments, inputs: inputs.map { input in { input } }, compute: compute)
    let trainer = try TorchTrainer(folder: path, arguments, on: engine)

    // transformers puts other prefixes before the names in a model's files.
    let torchIndices = try model.layout.parameters
      .filter { [.projector, .adapters].contains($0.part) }
      .flatMap { parameter in
        let suffix = parameter.name.replacing(/^(model\.|language_model\.)+/, with: "")
        return try #require(trainer.ranges.first { $0.name.hasSuffix("." + suffix) }).range
      }
    try #require(torchIndices.sorted() == Array(0..<trainer.weights.count))
    var random = SeededRandom(seed: 1)
    for (index, torchIndex) in torchIndices.enumerated() {
      // While B is zero, A has no gradient.
      if native.weights[index] == 0 { native.weights[index] = Float(random.unit() - 0.5) / 50 }
      trainer.weights[torchIndex] = native.weights[index]
    }
    let torch = TorchObjective(trainer, samples: samples(in: .transformers), baseManifest: []) {
      [files] in files[$0] ?? []
    }
    let plan = TrainingPlan(
      training: TrainingID(iteration: 1), model: images[0], dataset: images[0],
      arguments: arguments, stepsTotal: 50, checkpoint: nil)
    return Pair(native: native, torch: torch, plan: plan, torchIndices: torchIndices)
  }

  func relativeError(_ values: [Float], from expected: [Float]) -> Double {
    let squares = zip(values, expected).reduce(0.0) { $0 + Double(($1.0 - $1.1) * ($1.0 - $1.1)) }
    return (squares / expected.reduce(0.0) { $0 + Double($1 * $1) }).squareRoot()
  }

  @Test("has the native engine's gradients, within 1e-4 of their norm", arguments: families)
  func gradients(family: String) throws {
    let pair = try pair(family)
    let expected = FloatBuffer(zeros: pair.native.weights.count)
    let found = FloatBuffer(zeros: expected.count)
    let all = Array(0..<pair.native.sampleCount)
    let native = try pair.native.gradient(of: all, step: 0, into: expected, finished: nil)
    let torch = try pair.torch.gradient(of: all, step: 0, into: found, finished: nil)
    let error = relativeError(pair.torchIndices.map { found[$0] }, from: expected.array)
    print("\(family): the gradients differ by \(error)")
    #expect(torch.tokens == native.tokens)
    #expect(error <= 1e-4)
  }

  @Test("has the native engine's losses over 50 steps, within 1e-3", arguments: families)
  func training(family: String) throws {
    let pair = try pair(family)
    func losses(of objective: any TrainingObjective) throws -> [Double] {
      var state = TrainingState(plan: pair.plan, objective)
      let moments = ReplicaState(zeros: state.weights.count, .f32)
      let gradient = FloatBuffer(zeros: state.weights.count)
      return try (0..<pair.plan.stepsTotal).map { step in
        let sum = try state.gradient(step: step, rank: 0, into: gradient)
        let totals = StepTotals(
          loss: sum.mean, tokens: Int64(sum.tokens),
          sumOfSquares: sumOfSquares(gradient, on: compute), attempt: 1)
        let update = CellUpdate(
          cell: 0, range: 0..<gradient.count, gradient: gradient, state: moments)
        _ = state.apply(update, step: step, totals, on: compute)
        return sum.mean
      }
    }
    let native = try losses(of: pair.native)
    let largest = try #require(zip(native, losses(of: pair.torch)).map { abs($0 - $1) }.max())
    print("\(family): the losses differ by up to \(largest)")
    // An epoch has three steps. Training has moved the loss by a hundred times the tolerance.
    let first = native.prefix(3).reduce(0, +) / 3
    let last = native[45..<48].reduce(0, +) / 3
    #expect(first - last > 0.1)
    #expect(largest <= 1e-3)
  }

  @Test(
    "has the native engine's logprobs of choices, within 1e-4 of their norm, and its greedy answers",
    arguments: families)
  func answers(family: String) async throws {
    let path = fixture("Transformer/" + family)
    let native = try LocalBackend(loading: path, .f32, on: compute, implying: .eos)
    let torch = TorchBackend(try TorchModel(folder: path, precision: .f32), on: engine)
    let choices = ["red", "rest", "resting", "green", "a ring"]
    func results(of backend: any Backend, _ template: ChatTemplate) async throws
      -> [GenerationResult]
    {
      let forms: [ReplyForm] = [
        .classification(choices, lead: template.answerLead),
        template.choice(of: ["red", "green", "blue"]), .text,
      ]
      var results: [GenerationResult] = []
      for form in forms {
        let prompt = template.prompt([.user("which color?", images: [images[0]])])
        let sampling = Sampling(
          temperature: form == .text ? 0 : 1, maxTokens: 8, seed: 0, stops: template.stops)
        let reply = try await backend.answer(
          GenerationRequest(model: images[0], prompt: prompt, sampling: sampling, form: form),
          images: prompt.images { [files] in files[$0] ?? [] })
        if case .success(let result) = reply.outcome { results.append(result) }
      }
      try #require(results.count == forms.count)
      return results
    }
    let expected = try await results(of: native, ownTemplate(of: path))
    let found = try await results(of: torch, .transformers)
    let errors = [0, 1].map {
      relativeError(found[$0].choiceLogprobs, from: expected[$0].choiceLogprobs)
    }
    print("\(family): the logprobs of choices differ by \(errors)")
    #expect(found.map(\.choiceLogprobs.count) == [5, 3, 0])
    #expect(errors.allSatisfy { $0 <= 1e-4 })
    #expect(found.map(\.text) == expected.map(\.text))
    #expect(found[2].tokens == expected[2].tokens)
    #expect(found.map(\.promptTokens) == expected.map(\.promptTokens))
  }
}
