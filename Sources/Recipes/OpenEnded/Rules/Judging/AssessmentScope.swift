public import ComdMessages
public import ComdSharedRules

// Which instructions are assessed, and which of them the augmentor is given.

extension Method {
  /// The size of a sample that is assessed only for the report.
  static let reportedAssessments = 20...500
  /// The size of the sample that is searched for failures, in a small run.
  private static let sourceAssessmentsMin = 400
  /// One source in this many is random, so that no skill dies out.
  private static let sourcesPerRandomOne = 4
  /// A few failures, which may be the teacher's own errors, must not decide a whole iteration.
  private static let usesPerFailureMax = 4

  /// How many instructions an iteration assesses. The paper's rule needs all of D_C. Otherwise, a
  /// sample of about a tenth is enough.
  ///
  /// - Parameter cache: the size of D_C.
  public func assessedCount(in iteration: Int, cache: Int) -> Int {
    if iteration < iterations {
      if usesPapersRule(cache: cache) { return cache }
      if minNewInstructions == nil {
        return min(cache, max(Self.sourceAssessmentsMin, cache / 10))
      }
    }
    let reported = Self.reportedAssessments
    return min(cache, reported.upperBound, max(reported.lowerBound, cache / 10))
  }

  /// The instructions to assess, in random order.
  public func instructionsToAssess(in iteration: Int, pools: Pools) -> [Instruction] {
    let count = assessedCount(in: iteration, cache: pools.cache.count)
    var random = SeededRandom(seed: Seeds(run: seed).lastAssessed)
    return Array(random.shuffled(pools.cache).prefix(count))
  }

  /// The sources of an iteration's new instructions, with the most important ones first.
  ///
  /// With `minNewInstructions`, they are chosen as in the paper, and otherwise mostly from the
  /// student's failures.
  ///
  /// - Parameters:
  ///   - count: how many are wanted; nil for as many as the user has instructions. The paper's rule
  ///     decides the number itself.
  ///   - isUsable: false for an instruction that the teacher could not answer.
  /// - Returns: an instruction occurs several times if there are fewer than `count`.
  public func instructionsToAugment(
    _ count: Int?, in iteration: Int, pools: Pools, assessments: [InstructionID: Assessment],
    isUsable: (InstructionID) -> Bool
  ) -> [InstructionID] {
    let seed = Seeds(run: self.seed).easySample(iteration: iteration)
    var random = SeededRandom(seed: seed, "limit")
    if let minNewInstructions, iteration > 0 {
      guard usesPapersRule(cache: pools.cache.count) else {
        return random.shuffled(pools.cache.map(\.id).filter(isUsable))
      }
      let choice = chooseForAugmentation(
        assessments.map { ($0.key, $0.value) }, atLeast: minNewInstructions, seed: seed)
      return random.shuffled(choice.difficult) + random.shuffled(choice.easy)
    }

    // Random sources are the user's own instructions, so that the pool does not drift from them.
    let imported = pools.imported.map(\.id).filter(isUsable)
    let difficult = assessments.filter(\.value.isDifficult).keys.sorted()
    let total = count ?? imported.count
    let mayRepeat = count != nil || instructionsPerRequest > 1
    let available = difficult.count * (mayRepeat ? Self.usesPerFailureMax : 1)
    let wanted = total - total / Self.sourcesPerRandomOne
    let failures = random.dealing(min(wanted, available), from: difficult)
    let taken = mayRepeat ? [] : Set(failures)
    let others = random.dealing(
      total - failures.count, from: imported.filter { !taken.contains($0) })
    return random.shuffled(failures + others)
  }

  /// False by default, and if the paper's rule would choose every instruction: no difficulty is
  /// below that of two perfect answers.
  private func usesPapersRule(cache: Int) -> Bool {
    (minNewInstructions ?? cache) < cache && threshold > 1 / scoreRange.upperBound
  }
}

extension Assessment {
  fileprivate var isDifficult: Bool {
    if case .judged(_, _, _, let isDifficult) = self { isDifficult } else { false }
  }
}

extension SeededRandom {
  /// Draws `count` elements, and repeats none before all have been drawn.
  mutating func dealing<Element>(_ count: Int, from elements: [Element]) -> [Element] {
    var dealt: [Element] = []
    while dealt.count < count, !elements.isEmpty {
      dealt += shuffled(elements).prefix(count - dealt.count)
    }
    return dealt
  }
}
