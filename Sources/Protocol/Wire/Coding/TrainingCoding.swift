import ComdMessages

extension Wire {
  static let trainingPlan = message(TrainingPlan.self) { field in
    var plan = try TrainingPlan(
      training: field("training", \.training, trainingID),
      model: field("model", \.model, digest),
      dataset: field("dataset", \.dataset, digest),
      arguments: field("recipe", \.arguments, required(arguments)),
      stepsTotal: field("steps_total", \.stepsTotal, integer(1...ClosedRange.steps.upperBound)),
      checkpoint: field("checkpoint", \.checkpoint, optional(checkpoint)))
    plan.rollbackGeneration = try field("rollback_generation", \.rollbackGeneration, counter)
    return plan
  }

  static let arguments = message(TrainingArguments.self) { field in
    var arguments = try TrainingArguments(
      batch: field("batch", \.batch, integer(.batches)),
      learningRate: field("learning_rate", \.learningRate, real(0...1e6)),
      warmupRatio: field("warmup_ratio", \.warmupRatio, real(0...1)),
      epochs: field("epochs", \.epochs, integer(.epochs)),
      weightDecay: field("weight_decay", \.weightDecay, real(0...1e6)),
      beta1: field("beta1", \.beta1, real(0...1)),
      beta2: field("beta2", \.beta2, real(0...1)),
      epsilon: field("epsilon", \.epsilon, real(0...1e6)),
      maxGradNorm: field("clip_norm", \.maxGradNorm, real(0...1e30)),
      trained: field("trained", \.trained, enumeration(from: 1)),
      virtualRanks: field("virtual_ranks", \.virtualRanks, integer(.virtualRanks)),
      checkpointEvery: field("checkpoint_every", \.checkpointEvery, integer(.steps)),
      seed: field("seed", \.seed, word),
      precision: field("precision", \.precision, enumeration(from: 0)))
    arguments.gradientCheckpointing = try field(
      "gradient_checkpointing", \.gradientCheckpointing, flag)
    arguments.optimizerReplicas = try field(
      "optimizer_replicas", \.optimizerReplicas, integer(0...WireLimits.membersMax))
    arguments.gradientFormat = try field("gradient_format", \.gradientFormat, enumeration(from: 0))
    arguments.adapters = try field("adapters", \.adapters, optional(adapters))
    arguments.projectorLearningRate = try field(
      "projector_learning_rate", \.projectorLearningRate,
      real(0...1e6).map({ $0 == 0 ? nil : $0 }, { $0 ?? 0 }))
    arguments.stopsEarly = try field("stops_early", \.stopsEarly, flag)
    arguments.inferencePrecision = try field(
      "inference_precision", \.inferencePrecision, enumeration(from: 0))
    arguments.savesBF16 = try field("saves_bf16", \.savesBF16, flag)
    arguments.freezesProjector = try field("freezes_projector", \.freezesProjector, flag)
    return arguments
  }

  private static let adapters = message(LoRAConfig.self) { field in
    let layers = AdaptedLayer.allCases.count
    return try LoRAConfig(
      rank: field("rank", \.rank, integer(1...WireLimits.adapterRankMax)),
      alpha: field("alpha", \.alpha, real(0...1e6)),
      targets: Set(
        field("targets", \.orderedTargets, list(enumeration(from: 1), min: 1, max: layers))))
  }

  static let checkpoint = message(TrainingCheckpoint.self) { field in
    try TrainingCheckpoint(
      step: field("step", \.step, integer(.steps)),
      state: field("state", \.state, digest))
  }

  static let savedShard = message(SavedShard.self) { field in
    try SavedShard(
      shard: field("shard", \.shard, index(of: WireLimits.shardsMax)),
      weights: field("weights", \.weights, digest),
      moments: field("moments", \.moments, digest))
  }

  static let trainingExport = message(TrainingExport.self) { field in
    try TrainingExport(
      training: field("training", \.training, trainingID),
      model: field("model", \.model, digest),
      weights: field("weights", \.weights, digest))
  }

  static let status = oneOf(TrainingStatus.self) { kind in
    let preparing = kind("preparing") { .preparing }
    let following = kind("following", TrainingStatus.following, required(progress))
    let failed = kind(
      "failed", TrainingStatus.failed, with: inner("failure", required(jobFailure)),
      inner("tries", integer(.counts)))
    return {
      switch $0 {
      case .preparing: preparing()
      case .following(let value): following(value)
      case .failed(let failure, let tries): failed(failure, tries)
      }
    }
  }

  static let progress = message(TrainingProgress.self) { field in
    let shards = try field("shards", \.kept.chunkCount, integer(0...WireLimits.shardsMax))
    let summed = message(SummedShards.self) { field in
      try SummedShards(
        attempt: field("epoch", \.attempt, counter),
        shards: field("shards", \.shards, chunks(of: shards)))
    }
    var progress = try TrainingProgress(
      rollbackGeneration: field("rollback_generation", \.rollbackGeneration, counter),
      elements: field("elements", \.elements, integer(.elements)),
      step: field("step", \.step, integer(.steps)),
      isWhole: field("whole", \.isWhole, flag),
      kept: field("kept", \.kept, chunks(of: shards)),
      summed: field("summed", \.summed, optional(summed)))
    progress.layout = try field("layout", \.layout, word)
    return progress
  }

  static let stepPlan = message(StepPlan.self) { field in
    let members = try field(
      "members", \.members, list(required(member), min: 1, max: WireLimits.membersMax))
    let owner = index(of: members.count)
    let shard = message(ShardReplicas.self) { field in
      try ShardReplicas(
        field("replicas", \.replicas, list(owner, min: 1, max: WireLimits.membersMax)),
        joining: field("joining", \.joining, optional(Wire.field("member", owner))))
    }
    var plan = try StepPlan(
      training: field("training", \.training, trainingID),
      attempt: field("epoch", \.attempt, counter),
      step: field("step", \.step, integer(.steps)),
      members: members,
      rankOwners: field("rank_owners", \.rankOwners, list(owner, max: WireLimits.ranksMax)),
      shards: field("shards", \.shards, list(required(shard), max: WireLimits.shardsMax)),
      before: field("before", \.before, optional(totals)),
      base: field("from", \.base, optional(base)))
    plan.isComputedAnew = try field("computed_anew", \.isComputedAnew, flag)
    return plan
  }

  private static let base = field("checkpoint", optional(checkpoint)).map(
    { $0.map(TrainingBase.checkpoint) ?? .beginning },
    { if case .checkpoint(let checkpoint) = $0 { checkpoint } else { nil } })

  static let member = message(StepMember.self) { field in
    try StepMember(
      worker: field("worker", \.worker, required(workerID)),
      endpoint: field("endpoint", \.endpoint, endpoint),
      publicKey: field("public_key", \.publicKey, curveKey))
  }

  static let totals = message(StepTotals.self) { field in
    try StepTotals(
      loss: field("loss", \.loss, real(.finite)),
      tokens: field("tokens", \.tokens, integer(.tokens)),
      sumOfSquares: field("sum_of_squares", \.sumOfSquares, real(.finite)),
      attempt: field("epoch", \.attempt, counter))
  }

  static let stepVote = message(StepVote.self) { field in
    var vote = try StepVote(
      training: field("training", \.training, trainingID),
      attempt: field("epoch", \.attempt, counter),
      step: field("step", \.step, integer(.steps)),
      // Infinite or NaN when training diverges, which must reach the coordinator.
      loss: field("loss", \.loss, anyReal),
      tokens: field("tokens", \.tokens, integer(.tokens)),
      sums: field("sums", \.sums, list(required(shardSum), max: WireLimits.shardsMax)),
      computing: field("computing_nanoseconds", \.computing, nanoseconds(secondsMax: 1 << 30)),
      ranks: field("ranks", \.ranks, list(required(rankCheck), max: WireLimits.ranksMax)),
      weightsCheck: field("weights_check", \.weightsCheck, word),
      cost: field("cost", \.cost, optional(workCost)))
    vote.skippedAnswers = try field("skipped_answers", \.skippedAnswers, integer(0...1 << 30))
    return vote
  }

  static let shardSum = message(ShardSum.self) { field in
    try ShardSum(
      shard: field("shard", \.shard, index(of: WireLimits.shardsMax)),
      sumOfSquares: field("sum_of_squares", \.sumOfSquares, anyReal),
      check: field("check", \.check, word))
  }

  static let rankCheck = message(RankCheck.self) { field in
    try RankCheck(
      rank: field("rank", \.rank, index(of: WireLimits.ranksMax)),
      check: field("check", \.check, word))
  }
}
