/// The hyperparameters of one training run: projector pretraining or an iteration's fine-tuning.
public struct TrainingArguments: Hashable, Codable, Sendable {
  /// The global batch size, over all virtual ranks.
  public var batch: Int
  public var learningRate: Double
  /// The fraction of steps over which the learning rate warms up from 0; cosine decay follows.
  public var warmupRatio: Double
  public var epochs: Int
  public var weightDecay: Double
  public var beta1: Double
  public var beta2: Double
  public var epsilon: Double
  /// Gradients are scaled down to this global norm; 0 disables clipping.
  public var maxGradNorm: Double
  public var trained: Trainable
  /// The number of micro-batches per batch; fixed for the run, regardless of the number of workers.
  public var virtualRanks: Int
  public var checkpointEvery: Int
  /// The number of workers that keep each shard's optimizer moments; 0 means all. With 2, training
  /// tolerates the loss of any one worker.
  public var optimizerReplicas = 2
  /// Saves memory at the cost of one more forward pass: a worker stores only the input of each
  /// layer.
  public var gradientCheckpointing = false
  /// The format of gradients sent between workers. With bf16 the resulting weights differ from
  /// those with f32, but are the same for any number of workers and any failures.
  public var gradientFormat: FloatFormat = .f32
  /// LoRA adapters to train instead of the language model's weights; nil trains the weights.
  public var adapters: LoRAConfig?
  /// With `adapters`, the learning rate of the projector; nil for `learningRate`.
  public var projectorLearningRate: Double?
  /// With `adapters`, whether the PyTorch engine trains nothing else.
  public var freezesProjector = false
  /// Whether each epoch has its own learning rate cycle and ends with a validation step, after
  /// which training may stop: see `TrainingPlan.steps(after:)`.
  public var stopsEarly = false
  /// The precision in which the student will answer. Unless that is f32, a frozen vision encoder
  /// runs in it, so that training sees the features that inference will.
  public var inferencePrecision = Precision.f32
  /// Whether the student is saved in bf16 if that costs nothing: see `TrainingState.encoding`.
  public var savesBF16 = false
  public var seed: UInt64
  /// f32 or bf16, or w8a8 or w16a16 if `freezesLanguageModel`.
  public var precision: Precision

  public init(
    batch: Int = 16, learningRate: Double, warmupRatio: Double = 0.03, epochs: Int = 1,
    weightDecay: Double = 0, beta1: Double = 0.9, beta2: Double = 0.999, epsilon: Double = 1e-8,
    maxGradNorm: Double = 1, trained: Trainable, virtualRanks: Int = 16,
    checkpointEvery: Int = 50,
    seed: UInt64, precision: Precision = .f32
  ) {
    self.batch = batch
    self.learningRate = learningRate
    self.warmupRatio = warmupRatio
    self.epochs = epochs
    self.weightDecay = weightDecay
    self.beta1 = beta1
    self.beta2 = beta2
    self.epsilon = epsilon
    self.maxGradNorm = maxGradNorm
    self.trained = trained
    self.virtualRanks = virtualRanks
    self.checkpointEvery = checkpointEvery
    self.seed = seed
    self.precision = precision
  }

  /// Whether the language model's own weights stay as they are, as with LoRA.
  public var freezesLanguageModel: Bool { adapters != nil || !trained.includesLanguage }

  /// The most steps over `samples` samples: the last batch of an epoch may be smaller.
  public func steps(samples: Int) -> Int {
    epochs * ((samples + batch - 1) / batch + (stopsEarly ? 1 : 0))
  }

  /// A larger batch must leave an epoch this many steps. With about 300 instead of 600, a student
  /// with LoRA is less accurate, also at higher learning rates: see docs/results.md.
  public static let epochStepsMin = 500

  /// These arguments with a batch that suits `samples` samples. It is doubled, together with the
  /// virtual ranks, while it stays within `batchMax` and leaves `epochStepsMin` steps. The learning
  /// rate grows with its square root, to at most twice its value.
  ///
  /// - Source: Malladi et al. 2022, arXiv:2205.10287, for the square root.
  public func grown(upTo batchMax: Int?, samples: Int) -> TrainingArguments {
    var factor = 1
    while 2 * factor * batch <= min(batchMax ?? 0, samples / Self.epochStepsMin) { factor *= 2 }
    var arguments = self
    arguments.batch *= factor
    arguments.virtualRanks = min(virtualRanks * factor, max(virtualRanks, arguments.batch))
    arguments.learningRate *= min(2, Double(factor).squareRoot())
    return arguments
  }

  /// The most workers that can share a step.
  public var workersMax: Int { min(batch, virtualRanks) }

  /// More epochs on a small dataset would only memorize it.
  public static let extendedEpochsMax = 5

  /// These arguments with enough epochs for `minSteps` steps, or else with `extendedEpochsMax`.
  /// Epochs of fewer than 16 steps then do not stop early: they would stop on the first plateau.
  public func extended(to minSteps: Int?, samples: Int) -> TrainingArguments {
    var arguments = self
    if minSteps != nil, samples < 16 * batch { arguments.stopsEarly = false }
    while arguments.steps(samples: samples) < minSteps ?? 0,
      arguments.epochs < Self.extendedEpochsMax
    {
      arguments.epochs += 1
    }
    return arguments
  }
}

/// Everything that a worker needs to join a training run.
public struct TrainingPlan: Hashable, Sendable {
  public var training: TrainingID
  /// The student at the start of this training run.
  public var model: Digest
  /// A blob: the encoded `[TrainingSample]`.
  public var dataset: Digest
  public var arguments: TrainingArguments
  public var stepsTotal: Int
  /// The latest checkpoint, from which training resumes if the workers have lost their state.
  public var checkpoint: TrainingCheckpoint?
  /// Incremented whenever training rolls back to the checkpoint (or, without one, to the
  /// beginning). A worker that started under a lower value restarts from there.
  public var rollbackGeneration: UInt64 = 0

  public init(
    training: TrainingID, model: Digest, dataset: Digest, arguments: TrainingArguments,
    stepsTotal: Int, checkpoint: TrainingCheckpoint?
  ) {
    self.training = training
    self.model = model
    self.dataset = dataset
    self.arguments = arguments
    self.stepsTotal = stepsTotal
    self.checkpoint = checkpoint
  }

  /// Whether an attempt is newer than the last rollback: delayed plans and commits from before it
  /// may still arrive.
  public func isCurrent(attempt: UInt64) -> Bool { attempt > rollbackGeneration }

  /// The number of committed steps in the state that can be restored without another worker.
  public var baseStep: Int { checkpoint?.step ?? 0 }
  public var base: TrainingBase { checkpoint.map { .checkpoint($0) } ?? .beginning }
}

/// Weights and moments after `step` committed steps.
public struct TrainingCheckpoint: Hashable, Sendable {
  public var step: Int
  /// A blob that lists the blobs of the shards.
  public var state: Digest
  public init(step: Int, state: Digest) {
    self.step = step
    self.state = state
  }
}

/// The blobs of one shard in a checkpoint.
public struct SavedShard: Hashable, Sendable {
  public var shard: Int
  /// f32, little-endian.
  public var weights: Digest
  /// The optimizer's moments, concatenated, followed by the master weights, if any.
  public var moments: Digest
  public init(shard: Int, weights: Digest, moments: Digest) {
    self.shard = shard
    self.weights = weights
    self.moments = moments
  }
}

/// A worker that takes part in a step, and its mesh address.
public struct StepMember: Hashable, Sendable {
  public var worker: WorkerID
  /// ZeroMQ endpoint of its mesh.
  public var endpoint: String
  /// Public key of its mesh, Z85.
  public var publicKey: String
  public init(worker: WorkerID, endpoint: String, publicKey: String) {
    self.worker = worker
    self.endpoint = endpoint
    self.publicKey = publicKey
  }
}

/// The members that keep a shard's moments during a step, as indices into `StepPlan.members`.
public struct ShardReplicas: Hashable, Sendable {
  /// First the owner, which finishes the shard's sum, then the backups, which apply the same
  /// update.
  public var replicas: [Int]
  /// A member that fetches the moments during this step and is a replica from the next step on.
  public var joining: Int?
  public init(_ replicas: [Int], joining: Int? = nil) {
    precondition(!replicas.isEmpty, "a shard has an owner")
    self.replicas = replicas
    self.joining = joining
  }

  public var owner: Int { replicas[0] }

  /// The same members, rotated so that another one is the owner.
  public func rotated(by places: Int) -> ShardReplicas {
    let start = places % replicas.count
    return ShardReplicas(Array(replicas[start...] + replicas[..<start]), joining: joining)
  }
}

/// What a member needs, besides the gradient, to apply a committed step.
public struct StepTotals: Hashable, Sendable {
  /// Mean loss over the trained tokens of the global batch.
  public var loss: Double
  /// Trained tokens.
  public var tokens: Int64
  /// The sum of squares of the summed gradient, which is not divided by `tokens`.
  public var sumOfSquares: Double
  /// The committed attempt. Members may hold sums from other attempts, which are invalid.
  public var attempt: UInt64
  public init(loss: Double, tokens: Int64, sumOfSquares: Double, attempt: UInt64) {
    self.loss = loss
    self.tokens = tokens
    self.sumOfSquares = sumOfSquares
    self.attempt = attempt
  }

  public var isFinite: Bool { loss.isFinite && sumOfSquares.isFinite }
}

/// The state that training starts from when no worker has a newer one.
public enum TrainingBase: Hashable, Sendable {
  /// The student at the start of the training run, with zero moments.
  case beginning
  case checkpoint(TrainingCheckpoint)
}

/// One attempt at one optimizer step. Every message of the step carries the attempt number.
public struct StepPlan: Hashable, Sendable {
  public var training: TrainingID
  /// Increases with every plan; messages from older attempts are dropped.
  public var attempt: UInt64
  /// From 0: the number of steps committed before this one.
  public var step: Int
  public var members: [StepMember]
  /// For each virtual rank, the index in `members` of the member that computes its gradient. Empty
  /// after the last step, when members only fetch the weights that they lack.
  public var rankOwners: [Int]
  /// For each shard of the parameter vector, the members that keep it.
  public var shards: [ShardReplicas]
  /// The totals of the previous step, for members that have not received its commit; nil before the
  /// first step.
  public var before: StepTotals?
  /// Where replicas get missing moments; nil means from the shard's owner.
  public var base: TrainingBase?
  /// Members discard the gradients and sums from earlier attempts at this step.
  public var isComputedAnew = false

  public init(
    training: TrainingID, attempt: UInt64, step: Int, members: [StepMember],
    rankOwners: [Int], shards: [ShardReplicas], before: StepTotals? = nil,
    base: TrainingBase? = nil
  ) {
    self.training = training
    self.attempt = attempt
    self.step = step
    self.members = members
    self.rankOwners = rankOwners
    self.shards = shards
    self.before = before
    self.base = base
  }
}

/// A replica's checksum of its shard's summed gradient; all replicas of the shard must agree.
public struct ShardSum: Hashable, Sendable {
  public var shard: Int
  public var sumOfSquares: Double
  /// A hash of the sum's bits, in order.
  public var check: UInt64
  public init(shard: Int, sumOfSquares: Double, check: UInt64) {
    self.shard = shard
    self.sumOfSquares = sumOfSquares
    self.check = check
  }
}

/// A checksum of the gradient and loss that a member computed for a virtual rank. It is identical
/// on every machine, barring silent data corruption.
public struct RankCheck: Hashable, Sendable {
  public var rank: Int
  public var check: UInt64
  public init(rank: Int, check: UInt64) {
    self.rank = rank
    self.check = check
  }
}

/// A member's vote: it has the sums of all shards that it keeps and is ready to apply them.
public struct StepVote: Hashable, Sendable {
  public var training: TrainingID
  public var attempt: UInt64
  public var step: Int
  /// Mean loss over the trained tokens of the global batch.
  public var loss: Double
  public var tokens: Int64
  /// The sums, in the order of their shards.
  public var sums: [ShardSum]
  /// The compute time of the member's own virtual ranks. Ranks reused from an earlier attempt at
  /// the step count as the mean of the others; zero if all were reused.
  public var computing: Duration
  /// Checksums of the virtual ranks that the member computed in this step.
  public var ranks: [RankCheck]
  /// A checksum of the weights used for these ranks if `StepPlan.isComputedAnew`; otherwise 0.
  public var weightsCheck: UInt64
  /// The cost of the member's work since its last vote.
  public var cost: WorkCost?
  /// The answers of its samples that add nothing to the step, because the engine cannot read them.
  public var skippedAnswers = 0
  public init(
    training: TrainingID, attempt: UInt64, step: Int, loss: Double, tokens: Int64,
    sums: [ShardSum], computing: Duration, ranks: [RankCheck] = [],
    weightsCheck: UInt64 = 0, cost: WorkCost? = nil
  ) {
    self.training = training
    self.attempt = attempt
    self.step = step
    self.loss = loss
    self.tokens = tokens
    self.sums = sums
    self.computing = computing
    self.ranks = ranks
    self.weightsCheck = weightsCheck
    self.cost = cost
  }
}

/// The progress of a worker's copy of the training state.
public enum TrainingStatus: Hashable, Sendable {
  /// Still fetching model, data or state.
  case preparing
  case following(TrainingProgress)
  /// The worker could not take part. `tries` counts its process's failures across all training
  /// runs, so a higher number means a new failure.
  case failed(JobFailure, tries: Int)
}

/// The part of the training state that a worker holds.
public struct TrainingProgress: Hashable, Sendable {
  /// The plan's `rollbackGeneration` when the worker started.
  public var rollbackGeneration: UInt64
  /// The number of trainable parameters.
  public var elements: Int
  /// A hash of their names, shapes and initial values, if these may differ between workers.
  public var layout: UInt64 = 0
  /// Committed steps in the worker's state.
  public var step: Int
  /// Whether all weights are up to date with `step`; if not, some are still being fetched.
  public var isWhole: Bool
  /// The shards for which the worker has the moments as of `step`.
  public var kept: ChunkSet
  /// The gradient sums of step `step` that the worker has not applied yet, if any.
  public var summed: SummedShards?
  public init(
    rollbackGeneration: UInt64, elements: Int, step: Int, isWhole: Bool, kept: ChunkSet,
    summed: SummedShards? = nil
  ) {
    self.rollbackGeneration = rollbackGeneration
    self.elements = elements
    self.step = step
    self.isWhole = isWhole
    self.kept = kept
    self.summed = summed
  }
}

/// Shards whose gradient a worker has summed in one attempt at a step.
public struct SummedShards: Hashable, Sendable {
  public var attempt: UInt64
  public var shards: ChunkSet
  public init(attempt: UInt64, shards: ChunkSet) {
    self.attempt = attempt
    self.shards = shards
  }
}

/// One of the vectors that make up the training state.
public enum StatePart: Hashable, Sendable {
  case weights
  /// One of the optimizer's moments, numbered from 0.
  case moment(Int)
  /// The master weights: the exact weights that steps update, kept when `gradientFormat` is bf16
  /// and members compute with rounded ones.
  case master
}

/// What one virtual rank contributes to the loss of a step.
public struct RankStatistics: Hashable, Sendable {
  public var rank: Int
  /// Sum of the loss over its trained tokens.
  public var lossSum: Double
  /// Trained tokens.
  public var tokens: Int64
  public init(rank: Int, lossSum: Double, tokens: Int64) {
    self.rank = rank
    self.lossSum = lossSum
    self.tokens = tokens
  }
}
