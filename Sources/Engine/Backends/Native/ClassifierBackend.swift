import ComdBasics
import ComdFormats
public import ComdKernels
public import ComdMessages
import ComdPlatform
public import ComdTransformer

/// A classifier or a feature extractor in this process.
///
/// Each thread decodes and encodes batches of its own: these models are so small that threads which
/// share one image would spend much of their time waiting for each other. Only an image that comes
/// alone gets all threads.
public actor ClassifierBackend: Backend {
  private struct Waiting {
    let number: Int
    let request: GenerationRequest
    let image: InputImage
    let reply: CheckedContinuation<Reply, any Error>
  }

  /// The tokens of a batch, unless one image has more. More would no longer fit into the L2 cache.
  private static let batchTokens = 384

  public nonisolated let capacity: Int
  private let batchSize: Int
  private let laneCount: Int
  private var idle: [Lane]
  private var waiting: [Waiting] = []
  private var submitted = 0

  /// - Precondition: the model is a classifier.
  public init(_ model: Model, on compute: Compute) throws(KernelError) {
    batchSize = max(1, Self.batchTokens / (model.config.tower?.patchCount ?? 1))
    laneCount = compute.threads
    capacity = 2 * compute.threads * batchSize
    idle = try (0..<laneCount).map { _ throws(KernelError) in try Lane(model, sharing: compute) }
  }

  /// Answers in the format `features`, or in that of the task which the heads were trained for.
  /// Only the request's image and format count.
  ///
  /// - Throws: `OtherTask` for another format, or `NotFinite` if the weights are corrupt.
  public func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    guard let digest = request.prompt.image else { throw OtherTask() }
    submitted += 1
    let number = submitted
    return try await withTaskCancellationHandler {
      try await withCheckedThrowingContinuation { reply in
        waiting.append(
          Waiting(number: number, request: request, image: images[digest], reply: reply))
        if let lane = idle.popLast() { Task { await drain(on: lane) } }
      }
    } onCancel: {
      Task { await cancel(number) }
    }
  }

  private func cancel(_ number: Int) {
    guard let place = waiting.firstIndex(where: { $0.number == number }) else { return }
    waiting.remove(at: place).reply.resume(throwing: CancellationError())
  }

  private func drain(on lane: Lane) async {
    while !waiting.isEmpty {
      let isAlone = waiting.count == 1 && idle.count == laneCount - 1
      let fairShare = max(1, waiting.count / laneCount)
      let batch = Array(waiting.prefix(min(batchSize, fairShare)))
      waiting.removeFirst(batch.count)
      let replies = await lane.answer(batch.map { ($0.request.form, $0.image) }, isAlone: isAlone)
      for (request, reply) in zip(batch, replies) { request.reply.resume(with: reply) }
    }
    idle.append(lane)
  }
}

/// One thread of a `ClassifierBackend`, with its memory for activations.
private actor Lane {
  private let executor = ThreadExecutor(label: "classifier")
  nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

  private let model: Model
  private let heads: LinearHeads?
  /// This lane's one thread, and all threads, which an image gets if it comes alone.
  private let own: Compute
  private let shared: Compute
  private lazy var encoderOnOneThread = PooledEncoder(model, on: own)
  private lazy var encoderOnAllThreads = PooledEncoder(model, on: shared)

  init(_ model: Model, sharing compute: Compute) throws(KernelError) {
    self.model = model
    heads = LinearHeads(model)
    shared = compute
    own = try Compute(instructionSet: compute.instructionSet)
  }

  func answer(
    _ batch: [(form: ReplyForm, image: InputImage)], isAlone: Bool
  ) -> [Result<Reply, any Error>] {
    let start = ContinuousClock.now
    let inputs = batch.map { _, image in
      Result { try model.classifierInput(image.read(), name: image.name) }
    }
    let decoded = ContinuousClock.now
    let encoder = isAlone ? encoderOnAllThreads : encoderOnOneThread
    // A request for features needs all layers. The others get the same answer with or without them.
    let mayExit = !batch.contains { $0.form == .features(count: encoder.config.featureCount) }
    var features = encoder.features(of: inputs.compactMap { try? $0.get() }) { featuresSoFar in
      mayExit && heads?.exits(after: featuresSoFar, on: own) == true
    }[...]
    // A cost is in seconds of all threads.
    let share = Duration.seconds(batch.count * (isAlone ? 1 : shared.threads))
    var cost = WorkCost()
    cost.images = 1
    cost.imageSeconds = (decoded - start) / share
    cost.towerSeconds = (.now - start) / share
    cost.peakBytes = model.weightBytes + shared.threads * encoder.peakBytes
    return zip(batch, inputs).map { request, input in
      if case .failure(let error) = input {
        return .success(Reply(.failure(.imageUnreadable(request.image.digest, "\(error)"))))
      }
      let imageFeatures = features.removeFirst()
      cost.operations = encoder.config.forwardOperations(features: imageFeatures.count)
      return Result { Reply(.success(try result(imageFeatures, in: request.form)), cost: cost) }
    }
  }

  private func result(_ features: [Float], in form: ReplyForm) throws -> GenerationResult {
    guard features.allSatisfy(ClosedRange.features.contains) else { throw NotFinite() }
    if form == .features(count: model.config.classifier?.featureCount ?? 0) {
      return GenerationResult(
        text: "", tokens: [], stop: .stopToken, promptTokens: 0, features: features)
    }
    guard let heads else { throw OtherTask() }
    return try heads.result(for: features, in: form, on: own)
  }
}

/// A classifier was asked for something that its heads do not stand for.
public struct OtherTask: Error, CustomStringConvertible {
  public init() {}

  public var description: String { "a classifier answers only the task that it was trained for" }
}

extension LinearHeads {
  /// A classifier's reply about an image with these features. Its only token logprob is that of the
  /// whole answer.
  ///
  /// - Throws: `OtherTask` unless the format has the classes of these heads; `NotFinite`.
  public func result(for features: [Float], in form: ReplyForm, on compute: Compute) throws
    -> GenerationResult
  {
    let classes =
      try form.schema.map { ClassHeads(try JSONSchema(text: $0)) }
      ?? ClassHeads(choices: form.choices)
    guard let classes, classes.sizes == sizes else { throw OtherTask() }
    let exact = logprobs(features, on: compute)
    if exact.joined().contains(where: \.isNaN) { throw NotFinite() }
    let rounded = exact.map { $0.map(Float.init(logprob:)) }
    let (text, logprob) = classes.answer(rounded)
    return GenerationResult(
      text: text, tokens: [], stop: .stopToken, promptTokens: 0,
      logprobs: [Float(logprob: logprob)], choiceLogprobs: form.schema == nil ? rounded[0] : [])
  }
}
