public import ComdDomain

// Which instructions are judged, and which are augmented.

extension Method {
  /// How many instructions an iteration assesses: all of D_C if their difficulty decides which ones
  /// are augmented, otherwise a tenth, from 20 to 500, for the report (not in the paper).
  ///
  /// - Parameter cache: the size of D_C.
  public func assessedCount(in iteration: Int, cache: Int) -> Int {
    if iteration < iterations, usesDifficulty(cache: cache) { return cache }
    return min(cache, 500, max(20, cache / 10))
  }

  /// The instructions to assess, in id order.
  public func instructionsToAssess(in iteration: Int, pools: Pools) -> [Instruction] {
    let count = assessedCount(in: iteration, cache: pools.cache.count)
    if count == pools.cache.count { return pools.cache }
    var random = SeededRandom(seed: Seeds(run: seed).lastAssessed)
    return random.shuffled(pools.cache).prefix(count).sorted { $0.id < $1.id }
  }

  /// The augmentor's seed instructions, in id order.
  ///
  /// By default they are a random sample of the size of the user's dataset: for equal requests,
  /// that did better than paying a judge to choose (docs/results.md). With `minNewInstructions`,
  /// they are chosen as in the paper, and a limit on requests drops the easy ones first.
  ///
  /// - Parameter isUsable: false for an instruction that the teacher could not answer.
  public func instructionsToAugment(
    in iteration: Int, pools: Pools, plan: RequestPlan?, assessments: [InstructionID: Assessment],
    isUsable: (InstructionID) -> Bool
  ) -> [InstructionID] {
    let seed = Seeds(run: self.seed).easySample(iteration: iteration)
    let limit = sourcesMax(requests: plan?.perIteration)
    var random = SeededRandom(seed: seed, "limit")
    guard usesDifficulty(cache: pools.cache.count) else {
      let count = minNewInstructions == nil ? min(limit, pools.imported) : limit
      return random.shuffled(pools.cache.map(\.id).filter(isUsable)).prefix(count).sorted()
    }
    let choice = chooseForAugmentation(
      assessments.map { ($0.key, $0.value) }, atLeast: minNewInstructions ?? pools.imported,
      seed: seed)
    return (random.shuffled(choice.difficult) + random.shuffled(choice.easy)).prefix(limit).sorted()
  }

  /// False by default, and if the paper's rule would choose every instruction: no difficulty is
  /// below that of two perfect answers.
  private func usesDifficulty(cache: Int) -> Bool {
    (minNewInstructions ?? cache) < cache && threshold > 1 / scoreRange.upperBound
  }
}

extension Pools {
  /// The number of the user's instructions.
  fileprivate var imported: Int {
    cache.prefix { if case .imported = $0.lineage { true } else { false } }.count
  }
}
