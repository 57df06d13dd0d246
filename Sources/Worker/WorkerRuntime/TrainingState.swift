import ComdBlobStore
import ComdKernels
import ComdMessages
import ComdTransformer
import Foundation

/// What a worker needs to compute training steps: an engine's objective, and the arguments.
/// `GradientExchange` keeps the moments and knows which member owns what.
struct TrainingState {
  let plan: TrainingPlan
  let objective: any TrainingObjective
  private let groups: [ParameterGroup]
  private var order: SampleOrder
  private let schedule: LearningRateSchedule
  private let optimizer: Optimizer
  /// Start of the interval that no vote has reported yet; nil before the first gradient.
  private var unreportedSince: ContinuousClock.Instant?

  init(plan: TrainingPlan, _ objective: any TrainingObjective) {
    let arguments = plan.arguments
    self.plan = plan
    self.objective = objective
    let factor = arguments.projectorLearningRate.map { $0 / arguments.learningRate }
    let projector = factor == nil ? 0 : objective.projectorCount
    groups = [
      ParameterGroup(0..<projector, learningRateFactor: factor ?? 1),
      ParameterGroup(projector..<objective.weights.count),
    ]
    order = SampleOrder(samples: objective.sampleCount, arguments: arguments)
    schedule = LearningRateSchedule(
      base: arguments.learningRate, warmupRatio: arguments.warmupRatio,
      stepsTotal: arguments.stopsEarly ? max(1, plan.epochSteps - 1) : plan.stepsTotal)
    optimizer = Optimizer(
      betas: (arguments.beta1, arguments.beta2), epsilon: arguments.epsilon,
      weightDecay: arguments.weightDecay, maxGradNorm: arguments.maxGradNorm)
  }

  /// (N): the trained parameters.
  var weights: FloatBuffer { objective.weights }
  var layout: UInt64 { objective.layout }
  /// The upload of the student, for when training has ended.
  var export: UploadQueue.Item {
    .export(plan.training, weights: weightsDigest, save: objective.exporter())
  }

  /// SHA-256 of the trained weights: equal on every worker after the same step.
  var weightsDigest: Digest {
    var hash = IncrementalHash()
    weights.withUnsafeMutableBufferPointer { hash.update(UnsafeRawBufferPointer($0)) }
    return hash.finish()
  }

  /// A checksum of the trained weights. It detects silent data corruption, not tampering.
  var weightsCheck: UInt64 {
    var checksum = Checksum()
    checksum.take(weights)
    return checksum.value
  }

  /// The gradient of the summed token losses of one virtual rank's samples; zeros if the rank has
  /// none in this step. See `Trainer.gradient`.
  mutating func gradient(
    step: Int, rank: Int, into gradient: FloatBuffer?,
    finished: ((Range<Int>, FloatBuffer, LossSum) -> Void)? = nil
  ) throws -> LossSum {
    unreportedSince = unreportedSince ?? .now
    if plan.isValidation(step: step) {
      let own = stride(from: rank, to: objective.validationCount, by: plan.arguments.virtualRanks)
      let sum = try objective.validationLoss(of: Array(own), step: step)
      _ = try objective.gradient(of: [], step: step, into: gradient) { range, zeros, _ in
        finished?(range, zeros, sum)
      }
      return sum
    }
    let chosen = Array(order.samples(step: step, rank: rank))
    // A worker mostly keeps its ranks.
    objective.expect(Array(order.samples(step: step + 1, rank: rank)))
    return try objective.gradient(of: chosen, step: step, into: gradient, finished: finished)
  }

  /// Adds the work since the last vote. All time not spent on gradients counts as exchange.
  mutating func reportWork(in vote: inout StepVote, threads: Int) {
    let work = objective.takeWork()
    var cost = work.cost
    let elapsed = unreportedSince.map { (.now - $0) / .seconds(1) } ?? 0
    cost.exchangeSeconds = max(0, elapsed - cost.seconds)
    unreportedSince = .now
    vote.cost = cost.withPeak(plan.arguments.precision, threads: threads)
    vote.skippedAnswers = work.skippedAnswers
  }

  /// With early stopping, epoch n has its own cycle, at 1/√n of the rate: any may be the last. The
  /// rate of its validation step is 0.
  private func learningRate(step: Int) -> Double {
    guard plan.arguments.stopsEarly else { return schedule.rate(step: step) }
    let (epoch, place) = step.quotientAndRemainder(dividingBy: plan.epochSteps)
    return schedule.rate(step: place) / Double(epoch + 1).squareRoot()
  }

  /// Applies one cell of a step's summed gradient.
  /// - Returns: the update to the weights if they follow master weights (see `follow`), otherwise
  ///   nil.
  func apply(
    _ update: CellUpdate, step: Int, _ totals: StepTotals, on compute: Compute
  ) -> FloatBuffer? {
    let (scale, _) = optimizer.gradientScale(
      sumOfSquares: totals.sumOfSquares, tokens: Int(totals.tokens))
    let weights = weights[update.range]
    for group in groups where group.range.overlaps(update.range) {
      let shared = group.range.clamped(to: update.range)
      let start = shared.lowerBound - update.range.lowerBound
      let part = start..<start + shared.count
      optimizer.apply(
        update.gradient[part], to: (update.state.master ?? weights)[part],
        moments: update.state.moments.map { $0[part] }, step: step,
        learningRate: learningRate(step: step) * group.learningRateFactor, scale: scale,
        on: compute)
    }
    return update.state.master.map { follow(weights, master: $0, on: compute) }
  }
}

struct TrainingStateError: Error, CustomStringConvertible {
  var bytes: Int
  var expected: Int

  var description: String {
    "a checkpoint blob has \(bytes) bytes, but this model needs \(expected)"
  }
}
