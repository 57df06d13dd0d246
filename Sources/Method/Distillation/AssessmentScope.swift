public import Domain

// Which instructions are judged, and which are augmented.

extension Method {
  /// How many instructions an iteration assesses: all of D_C if their difficulty decides which ones
  /// are augmented, otherwise a tenth, from 20 to 500, for the report (not in the paper).
  ///
  /// - Parameters:
  ///   - cache: the size of D_C.
  ///   - first: its size in the first iteration.
  public func assessedCount(in iteration: Int, cache: Int, first: Int) -> Int {
    guard iteration >= iterations || augmentsAll(cache: cache, first: first) else { return cache }
    return min(cache, 500, isLegacy ? .max : max(20, cache / 10))
  }

  /// The instructions to assess, in id order.
  public func instructionsToAssess(in iteration: Int, pools: Pools) -> [Instruction] {
    let count = assessedCount(in: iteration, cache: pools.cache.count, first: pools.imported)
    if count == pools.cache.count { return pools.cache }
    var random = SeededRandom(seed: Seeds(run: seed).lastAssessed)
    return random.shuffled(pools.cache).prefix(count).sorted { $0.id < $1.id }
  }

  /// The augmentor's seed instructions, in id order: every difficult one and as many easy ones,
  /// then more easy ones up to `minNewInstructions` (default: the size of the user's dataset;
  /// paper: 0). A limit on requests takes a random sample of them.
  ///
  /// - Parameter isUsable: false for an instruction that the teacher could not answer.
  public func instructionsToAugment(
    in iteration: Int, _ state: LoopState, assessments: [InstructionID: Assessment],
    isUsable: (InstructionID) -> Bool
  ) -> [InstructionID] {
    let (pools, seed) = (state.pools, Seeds(run: self.seed).easySample(iteration: iteration))
    let sources =
      augmentsAll(cache: pools.cache.count, first: pools.imported)
      ? pools.cache.map(\.id).filter(isUsable)
      : chooseForAugmentation(
        assessments.map { ($0.key, $0.value) }, atLeast: minNewInstructions ?? pools.imported,
        seed: seed
      ).all
    var random = SeededRandom(seed: seed, "limit")
    return random.shuffled(sources).prefix(sourcesMax(requests: state.plan?.perIteration)).sorted()
  }

  /// No difficulty is below that of two perfect answers.
  private func augmentsAll(cache: Int, first: Int) -> Bool {
    !isLegacy && (minNewInstructions ?? first >= cache || threshold <= 1 / scoreRange.upperBound)
  }
}

extension Pools {
  /// The number of the user's instructions.
  fileprivate var imported: Int {
    cache.prefix { if case .imported = $0.lineage { true } else { false } }.count
  }
}
