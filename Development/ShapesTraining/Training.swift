public import ComdBasics
import ComdKernels
public import ComdTransformer
import ModelTools

/// The learning rate schedule: warmup over `warmup` steps, a constant phase, then decay to 2 % of
/// the peak over the last `decayShare` of the steps.
public struct TrapezoidSchedule: Hashable, Sendable {
  public var peak: Double
  public var warmup: Int
  public var total: Int
  public var decayShare: Double

  public init(peak: Double, warmup: Int = 100, total: Int, decayShare: Double = 0.4) {
    precondition(total > 0 && warmup >= 0, "a training run needs steps")
    self.peak = peak
    self.warmup = warmup
    self.total = total
    self.decayShare = decayShare
  }

  /// - Parameter step: zero-based.
  public func rate(step: Int) -> Double {
    let rise = min(1, Double(step + 1) / Double(max(1, warmup)))
    let left = Double(total - step) / (decayShare * Double(total))
    return peak * rise * min(1, max(0.02, left))
  }
}

/// The name, length and batch size of a training run.
public struct TrainingCourse: Hashable, Sendable {
  public var name: String
  public var schedule: TrapezoidSchedule
  /// Samples per step, split into `parts` equal parts whose gradients are added in order.
  public var batch: Int
  public var parts: Int

  public init(name: String, schedule: TrapezoidSchedule, batch: Int = 8, parts: Int = 2) {
    precondition(batch % parts == 0, "a batch of equal parts expected")
    self.name = name
    self.schedule = schedule
    self.batch = batch
    self.parts = parts
  }
}

/// A progress report.
public struct TrainingProgress: Sendable {
  public var course: String
  public var step: Int
  public var stepsTotal: Int
  /// Mean loss per token since the last report.
  public var loss: Double
  public var samplesPerSecond: Double
  public var secondsLeft: Double
}

/// The settings of AdamW for all models of this module.
let worldOptimizer = Optimizer(betas: (0.9, 0.98), weightDecay: 0.05, maxGradNorm: 1)

/// Where a training run saves its state, and how it reports progress.
public struct TrainingCheckpoints {
  /// The checkpoint file, read if it exists; nil to save none.
  public var checkpoint: String?
  /// The checkpoint interval, which bounds the work lost in an interruption.
  public var checkpointEvery: Duration
  public var report: (TrainingProgress) -> Void

  public init(
    checkpoint: String?, checkpointEvery: Duration = .seconds(120),
    report: @escaping (TrainingProgress) -> Void
  ) {
    self.checkpoint = checkpoint
    self.checkpointEvery = checkpointEvery
    self.report = report
  }
}

/// Trains `model` in place; `sample` returns the sample at an index.
///
/// For a model made by `wordReadingModel`, only the language model is trained, and the slots share
/// its embedding. The result depends only on the course and the samples, not on threads or
/// interruptions.
/// - Throws: `FormatError` if the checkpoint belongs to another model; `InputError`; `KernelError`;
///   `CancellationError` when the task is cancelled, after the state has been saved.
public func train(
  _ model: Model, _ trained: Trainable, _ course: TrainingCourse,
  checkpoints: TrainingCheckpoints,
  sample: @escaping @Sendable (UInt64) -> TrainingInput
) async throws {
  let workers = try (0..<course.parts).map { _ in
    try LanguageWorker(model: model, trained: trained, sample: sample)
  }
  let reader = WordReader(model)
  let gradientRange = model.layout.range(of: trained)
  let trainedRange =
    reader == nil ? gradientRange : model.layout.range(of: ParameterLayout.Part.language)
  let change = ParameterChange(
    parameters: model.parameters[trainedRange],
    offset: trainedRange.lowerBound - gradientRange.lowerBound,
    before: { reader?.foldGradient($0, from: gradientRange.lowerBound) },
    after: { reader?.shareEmbedding() })
  try await train(change, course, workers, checkpoints)
}

/// The trainable parameters of a training run, and hooks for each step.
struct ParameterChange {
  var parameters: FloatBuffer
  /// The offset of their gradient in the gradient that the workers compute.
  var offset: Int
  /// Called with the full gradient before the optimizer step; `after` is called after the step.
  var before: (FloatBuffer) -> Void = { _ in }
  var after: () -> Void = {}
}

func train(
  _ change: ParameterChange, _ course: TrainingCourse, _ workers: [any GradientWorker],
  _ checkpoints: TrainingCheckpoints
) async throws {
  let parameters = change.parameters
  let count = parameters.count
  var optimizer = OptimizerState(worldOptimizer, count: count)
  if let path = checkpoints.checkpoint, let state = try TrainingState.read(path, count: count) {
    parameters.copy(from: state.parameters)
    change.after()
    optimizer = OptimizerState(
      worldOptimizer, moments: [state.firstMoments, state.secondMoments], stepsDone: state.step)
  }
  func save() throws {
    guard let path = checkpoints.checkpoint else { return }
    try TrainingState(
      step: optimizer.stepsDone, parameters: parameters, firstMoments: optimizer.moments[0],
      secondMoments: optimizer.moments[1]
    ).write(path)
  }

  let compute = try Compute(threads: 2)
  let clock = ContinuousClock()
  var meter = ProgressMeter(course: course, now: clock.now)
  var saved = clock.now
  while optimizer.stepsDone < course.schedule.total {
    let step = optimizer.stepsDone
    let (gradient, sum) = try await summedGradient(course, step: step, workers, on: compute)
    change.before(gradient)
    _ = optimizer.step(
      gradient[change.offset..<change.offset + count], to: parameters,
      tokens: sum.tokens, learningRate: course.schedule.rate(step: step), on: compute)
    change.after()
    if let line = meter.count(sum, stepsDone: step + 1, now: clock.now) { checkpoints.report(line) }
    if Task.isCancelled || clock.now - saved > checkpoints.checkpointEvery {
      try save()
      saved = clock.now
      try Task.checkCancellation()
    }
  }
  try save()
}

/// The gradient of a whole batch: its parts are computed in parallel and added in order.
private func summedGradient(
  _ course: TrainingCourse, step: Int, _ workers: [any GradientWorker], on compute: Compute
) async throws -> (gradient: FloatBuffer, sum: LossSum) {
  let partSize = UInt64(course.batch / course.parts)
  let first = UInt64(step * course.batch)
  let parts = try await withThrowingTaskGroup(of: (Int, FloatBuffer, LossSum).self) { group in
    for (number, worker) in workers.enumerated() {
      let start = first + UInt64(number) * partSize
      group.addTask {
        let (gradient, sum) = try await worker.gradient(of: start..<start + partSize)
        return (number, gradient, sum)
      }
    }
    var parts: [(Int, FloatBuffer, LossSum)] = []
    for try await part in group { parts.append(part) }
    return parts.sorted { $0.0 < $1.0 }
  }
  var total = LossSum(loss: 0, tokens: 0)
  for (number, gradient, sum) in parts {
    if number > 0 { add(into: parts[0].1, gradient, on: compute) }
    total.loss += sum.loss
    total.tokens += sum.tokens
  }
  return (parts[0].1, total)
}

/// Averages loss and speed between two reports.
private struct ProgressMeter {
  let course: TrainingCourse
  var since: ContinuousClock.Instant
  var sum = LossSum(loss: 0, tokens: 0)
  var steps = 0

  init(course: TrainingCourse, now: ContinuousClock.Instant) {
    self.course = course
    since = now
  }

  mutating func count(
    _ step: LossSum, stepsDone: Int, now: ContinuousClock.Instant
  ) -> TrainingProgress? {
    sum.loss += step.loss
    sum.tokens += step.tokens
    steps += 1
    let total = course.schedule.total
    guard now - since > .seconds(20) || stepsDone == total else { return nil }
    let seconds = (now - since) / .seconds(1)
    let line = TrainingProgress(
      course: course.name, step: stepsDone, stepsTotal: total, loss: sum.mean,
      samplesPerSecond: Double(steps * course.batch) / seconds,
      secondsLeft: seconds / Double(steps) * Double(total - stepsDone))
    since = now
    sum = LossSum(loss: 0, tokens: 0)
    steps = 0
    return line
  }
}
