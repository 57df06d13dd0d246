import ComdBlobStore
import ComdFormats
import ComdKernels
import ComdMessages
import ComdTransformer
import ComdWire
import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdWorkerRuntime

extension FloatBuffer {
  fileprivate var bytes: [UInt8] { Array(payload.bytes) }
}

extension TrainingState {
  fileprivate init(
    plan: TrainingPlan, model: Model, inputs: [TrainingInput], validation: [TrainingInput] = [],
    compute: Compute
  ) {
    self.init(
      plan: plan,
      NativeObjective(
        model, plan.arguments, inputs: inputs.map { input in { input } },
        validation: validation.map { input in { input } }, compute: compute))
  }

  fileprivate var native: NativeObjective {
    get throws { try #require(objective as? NativeObjective) }
  }
}

@Suite("The training state")
struct TrainingStateTests {
  let path = fixture("Transformer/llama-bias")
  let student: Model
  let compute: Compute

  init() throws {
    student = try Model.load(path)
    compute = try Compute()
  }

  func plan(
    _ adapters: LoRAConfig?, gradientFormat: FloatFormat = .f32, seed: UInt64 = 3
  ) -> TrainingPlan {
    var arguments = TrainingArguments(
      batch: 2, learningRate: 1e-2, warmupRatio: 0, trained: .projectorAndLanguage,
      virtualRanks: 1, seed: seed)
    arguments.adapters = adapters
    arguments.gradientCheckpointing = adapters != nil
    arguments.gradientFormat = gradientFormat
    return TrainingPlan(
      training: TrainingID(iteration: 1), model: Digest(words: (1, 0, 0, 0)),
      dataset: Digest(words: (2, 0, 0, 0)),
      arguments: arguments, stepsTotal: 3, checkpoint: nil)
  }

  func state(_ plan: TrainingPlan) throws -> TrainingState {
    let inputs = (0..<6).map { (sample: Int) -> TrainingInput in
      let tokens = (0..<9).map { (place: Int) -> Int32 in Int32(6 + (7 * sample + 5 * place) % 50) }
      return TrainingInput(prefix: tokens.map { TrainingSegment(.token($0), trained: true) })
    }
    let model = try Model.load(path, adapters: plan.arguments.adapters, seed: plan.arguments.seed)
    return TrainingState(plan: plan, model: model, inputs: inputs, compute: compute)
  }

  /// Runs one step on a single worker; `moments` cover the whole vector.
  /// - Returns: the weight update, if the gradient format sends one.
  @discardableResult
  func advance(_ state: inout TrainingState, _ moments: ReplicaState, step: Int) throws -> [Float] {
    let gradient = FloatBuffer(zeros: state.weights.count)
    let sum = try state.gradient(step: step, rank: 0, into: gradient)
    state.plan.arguments.gradientFormat.round(gradient, on: compute)
    let totals = StepTotals(
      loss: sum.mean, tokens: Int64(sum.tokens),
      sumOfSquares: sumOfSquares(gradient, on: compute), attempt: 1)
    let count = gradient.count
    return [0..<count / 3, count / 3..<count].flatMap { range in
      state.apply(
        CellUpdate(
          cell: 0, range: range, gradient: gradient[range], state: moments[range]),
        step: step, totals, on: compute)?.array ?? []
    }
  }

  @Test("measures the validation loss at the end of each epoch, which changes no weight")
  func validation() throws {
    var plan = plan(LoRAConfig(rank: 2))
    (plan.arguments.stopsEarly, plan.arguments.epochs, plan.stepsTotal) = (true, 2, 4)
    let inputs = [[7, 8, 9], [10, 11, 12, 13, 14]].map { (tokens: [Int32]) in
      TrainingInput(prefix: tokens.map { TrainingSegment(.token($0), trained: true) })
    }
    let model = try Model.load(path, adapters: plan.arguments.adapters, seed: 1)
    var state = TrainingState(
      plan: plan, model: model, inputs: [inputs[0]], validation: [inputs[1]], compute: compute)
    let moments = ReplicaState(zeros: state.weights.count, .f32)
    var moved: [Float] = []
    for step in 0..<4 {
      let before = state.weights.array
      try advance(&state, moments, step: step)
      moved.append(zip(before, state.weights.array).map { abs($0 - $1) }.max() ?? 0)
    }
    #expect(moved[1] == 0 && moved[3] == 0 && moved[2] > 0 && moved[2] < 0.8 * moved[0])
    let expected = try Trainer(model: model, trained: .projectorAndLanguage, compute: compute)
      .loss(of: [inputs[1]])
    let sum = try state.gradient(step: 3, rank: 0, into: nil)
    #expect(sum.loss == expected.loss && sum.tokens == 4)
  }

  @Test(
    "is saved in bf16 only if its answers are rounded anyway, and its update survives",
    arguments: [(Precision.w8a8, 1e-2, true), (.f32, 1e-2, false), (.w8a8, 1e-7, false)])
  func encoding(inference: Precision, rate: Double, isBF16: Bool) throws {
    var plan = plan(LoRAConfig(rank: 2))
    (plan.arguments.savesBF16, plan.arguments.learningRate) = (true, rate)
    plan.arguments.inferencePrecision = inference
    var state = try state(plan)
    // As in a published model.
    try roundToBF16(state.native.model.parameters, on: compute)
    try advance(&state, ReplicaState(zeros: state.weights.count, .f32), step: 0)
    #expect(try state.native.encoding == (isBF16 ? .bf16 : .f32))
  }

  @Test("moves the projector at its own learning rate")
  func projectorRate() throws {
    var plan = plan(LoRAConfig(rank: 2))
    plan.arguments.projectorLearningRate = 1e-3
    let model = try Model.load(
      fixture("Transformer/smolvlm"), adapters: plan.arguments.adapters, seed: 1)
    let image = Image(width: 20, height: 20, pixels: (0..<1_200).map { UInt8($0 % 251) })
    let oneTile = try #require(model.imageProcessor?.limited(toSide: 16))
    let input = TrainingInput(
      images: [ModelImage(try oneTile.pixelValues(of: image))],
      prefix: [
        TrainingSegment(.image(0), trained: false), TrainingSegment(.token(7), trained: true),
      ])
    var state = TrainingState(plan: plan, model: model, inputs: [input], compute: compute)
    let before = model.parameters.array
    try advance(&state, ReplicaState(zeros: state.weights.count, .f32), step: 0)
    let moved = zip(before, model.parameters.array).map { abs($0 - $1) / 1e-3 }
    let parts: [ParameterLayout.Part] = [.projector, .adapters]
    #expect(parts.map { moved[model.layout.range(of: $0)].max()?.rounded() } == [1, 10])
  }

  @Test("saves the student's stop tokens, so that other programs stop at them")
  func ends() throws {
    let sample = TrainingSample([
      SamplePart(.special("<|im_start|>"), trained: false),
      SamplePart(.text("Yes."), trained: true),
      SamplePart(.special("<|im_end|>"), trained: true),
    ])
    // The config's EOS token is 1, which is <|im_end|>; <think> is token 2.
    let thinking = TrainingSample([SamplePart(.special("<think>"), trained: true)])
    let qwen = try Model.load(fixture("Transformer/qwen3"))
    #expect(qwen.endingGeneration(asIn: [sample]).endTokens == [1])
    #expect(qwen.endingGeneration(asIn: [sample, thinking]).endTokens == [1, 2])
    let folder = try TemporaryFolder()
    try student.endingGeneration(at: [9, 7]).save(folder: folder.path)
    let settings = try String(
      contentsOfFile: folder.path + "/generation_config.json", encoding: .utf8)
    #expect(settings.contains("\"eos_token_id\": [\(student.endTokens[0]), 9, 7]"))
  }

  @Test("follows its master weights by bf16 updates that carry over the rounding error")
  func changes() throws {
    var first = try state(plan(nil, gradientFormat: .bf16))
    var exact = try state(plan(nil))
    let before = first.weights.array
    let moments = ReplicaState(from: first.weights, .bf16)
    let plain = ReplicaState(from: exact.weights, .f32)
    #expect(plain.master == nil)
    var weights = before
    for step in 0..<3 {
      let last = try #require(moments.master?.array)
      let behind = zip(last, weights).map { $0 - $1 }
      let changes = try advance(&first, moments, step: step)
      try advance(&exact, plain, step: step)
      #expect(changes.count == weights.count)
      #expect(changes.allSatisfy { $0.bitPattern & 0xffff == 0 })
      let master = try #require(moments.master?.array)
      for place in weights.indices {
        // The update is the difference to the master weight, rounded to the nearest bf16.
        let wanted = master[place] - weights[place]
        #expect(abs(changes[place] - wanted) <= abs(wanted) / 256)
        weights[place] += changes[place]
      }
      #expect(first.weights.array == weights)
      // The rounding error is carried over to a later update.
      #expect(step == 0 || behind.contains { $0 != 0 })
    }
    // Rounding the weights themselves would cause an error of up to 1/512 of a weight, more than a
    // step changes it. Here the error is only a fraction of the last update.
    let master = try #require(moments.master?.array)
    let distance = zip(weights, master).map { abs($0 - $1) }.max() ?? 1
    let moved = zip(before, master).map { abs($0 - $1) }.max() ?? 0
    #expect(moved > 0.01 && distance < moved / 256)
    let apart = zip(weights, exact.weights.array).map { abs($0 - $1) }.max() ?? 1
    #expect(apart > 0 && apart < moved / 4)
  }

  /// A blob client with only a local cache and no other source.
  private func blobs(_ folder: TemporaryFolder) throws -> (client: BlobClient, cache: BlobCache) {
    let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    let cache = try BlobCache(path: folder.path + "/blobs", log: log)
    let client = BlobClient(
      client: try MessageClient(endpoint: "tcp://127.0.0.1:1", security: .plainForBenchmarks),
      cache: cache,
      peering: BlobPeering(
        name: "w0", endpoint: "tcp://127.0.0.1:1", coordinator: { "" }, keys: try .generate(),
        guests: AllowList()),
      log: log)
    return (client, cache)
  }

  @Test(
    "resumes from a checkpoint's shards as if it had never stopped",
    arguments: [nil, LoRAConfig(rank: 3, alpha: 6, targets: [.query, .up, .down])],
    FloatFormat.allCases)
  func checkpoint(adapters: LoRAConfig?, gradientFormat: FloatFormat) async throws {
    let folder = try TemporaryFolder()
    let (blobs, cache) = try blobs(folder)
    var first = try state(plan(adapters, gradientFormat: gradientFormat))
    let count = first.weights.count
    let moments = ReplicaState(from: first.weights, gradientFormat)
    for step in 0..<2 { try advance(&first, moments, step: step) }
    let saved = try (0..<8).map { shard in
      let range = shardRange(shard, of: count, shards: 8)
      let copy = ShardCopy(first.weights[range], moments[range])
      return SavedShard(
        shard: shard, weights: try cache.put(copy.weights),
        moments: try cache.put(copy.moments))
    }
    let manifest = CheckpointManifest(first.plan, step: 2, saved)
    #expect(try CheckpointManifest(parsing: manifest.bytes) == manifest)
    let checkpoint = TrainingCheckpoint(step: 2, state: try cache.put(manifest.bytes))
    let stored = try await SavedState(checkpoint, blobs)

    var second = try state(plan(adapters, gradientFormat: gradientFormat))
    #expect(second.weightsDigest != first.weightsDigest)
    try await stored.restore(second.weights, blobs)
    #expect(second.weightsDigest == first.weightsDigest)
    let exported = try ComdWorkerRuntime.student(of: first.plan, at: checkpoint, base: path) {
      try $0 == first.plan.dataset ? encode([TrainingSample]()) : cache.read($0)
    }
    #expect(try exported.parameters.array == first.native.model.parameters.array)
    let restored = ReplicaState(zeros: count, gradientFormat)
    for shard in 0..<8 {
      let range = shardRange(shard, of: count, shards: 8)
      let part = try await stored.replicaState(
        of: shard, shards: 8, count: count, first.plan.arguments, blobs)
      if let master = part.master { restored.master?[range].copy(from: master) }
      for (all, some) in zip(restored.moments, part.moments) { all[range].copy(from: some) }
    }
    try advance(&first, moments, step: 2)
    try advance(&second, restored, step: 2)
    #expect(second.weightsDigest == first.weightsDigest)
    #expect(try second.native.model.parameters.array == first.native.model.parameters.array)
  }

  @Test("with LoRA trains only the adapters and exports a merged, fine-tuned student")
  func adapters() throws {
    let adapters = LoRAConfig(rank: 3, alpha: 6, targets: [.query, .up, .down])
    var state = try state(plan(adapters))
    #expect(state.weights.count == 2 * 3 * ((36 + 48) + 2 * (36 + 44)))
    let moments = ReplicaState(zeros: state.weights.count, .f32)
    for step in 0..<3 { try advance(&state, moments, step: step) }
    let folder = try TemporaryFolder()
    try state.native.model.save(folder: folder.path)
    let result = try Model.load(folder.path)
    for parameter in student.layout.parameters {
      let isTarget = adapters.targets.contains { parameter.name.contains($0.rawValue + ".weight") }
      let values = result.parameters[parameter.range].array
      #expect(
        (values != student.parameters[parameter.range].array) == isTarget, "\(parameter.name)")
    }
  }

  @Test("initializes the adapters from the plan's seed")
  func seed() throws {
    let adapters = LoRAConfig(rank: 3)
    let one = try state(plan(adapters))
    #expect(try one.weightsDigest == state(plan(adapters)).weightsDigest)
    #expect(try one.weightsDigest != state(plan(adapters, seed: 4)).weightsDigest)
  }

  @Test("refuses a checkpoint of another shape")
  func foreign() async throws {
    let folder = try TemporaryFolder()
    let (blobs, cache) = try blobs(folder)
    let first = try state(plan(LoRAConfig(rank: 3)))
    let part = SavedShard(
      shard: 0, weights: try cache.put(first.weights.bytes), moments: try cache.put([1, 2]))
    let manifest = CheckpointManifest(first.plan, step: 2, [part])
    let stored = try await SavedState(
      TrainingCheckpoint(step: 2, state: cache.put(manifest.bytes)), blobs)
    for other in [nil, LoRAConfig(rank: 4)] {
      let state = try state(plan(other))
      await #expect(throws: TrainingStateError.self) {
        try await stored.restore(state.weights, blobs)
      }
    }
    await #expect(throws: TrainingStateError.self) {
      _ = try await stored.replicaState(
        of: 0, shards: 1, count: first.weights.count, first.plan.arguments, blobs)
    }
    let invalidMessage = TrainingCheckpoint(step: 2, state: try cache.put([1, 2, 3]))
    await #expect(throws: ManifestError.self) { _ = try await SavedState(invalidMessage, blobs) }
  }
}
