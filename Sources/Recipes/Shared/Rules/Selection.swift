import ComdMessages

// Active learning, which is not in the paper: the student answers more candidates than the run can
// afford, and the teacher answers those on which the student is least sure.

/// How candidates are chosen for the teacher: `method.selection` in `cluster.yaml`.
public enum SelectionRule: String, Hashable, Codable, Sendable, CaseIterable {
  /// The student is not asked.
  case random
  /// The smallest `GenerationResult.margin` first.
  case margin

  /// Chooses `count` candidates, or all if there are fewer.
  ///
  /// - Parameters:
  ///   - margins: by the candidate's index. An unknown margin is `.infinity`.
  ///   - seed: breaks ties.
  /// - Returns: indices, in ascending order.
  public func select(_ count: Int, margins: [Int: Float], seed: UInt64) -> [Int] {
    var random = SeededRandom(seed: seed, "ties")
    let order = random.shuffled(margins.sorted { $0.key < $1.key })
    let ranked = self == .random ? order : order.sorted { $0.value < $1.value }
    return ranked.prefix(count).map(\.key).sorted()
  }
}

extension Method {
  public static let defaultCandidatesPerAnswer = 8
  public static let candidatesPerAnswerRange = 1...100_000

  /// How many candidates the student scores to select this many.
  public func candidateCount(for answers: Int) -> Int {
    answers * (candidatesPerAnswer ?? Self.defaultCandidatesPerAnswer)
  }

  /// Draws the candidates that the student answers in an iteration.
  ///
  /// - Parameters:
  ///   - unused: the candidates that no earlier iteration has selected.
  ///   - selected: how many of them this iteration will select.
  /// - Returns: a random sample of `unused`, in its order.
  public func candidates<Candidate>(
    among unused: [Candidate], toSelect selected: Int, iteration: Int
  )
    -> [Candidate]
  {
    var random = SeededRandom(seed: Seeds(run: seed).selection(iteration: iteration))
    let sample = random.shuffled(Array(unused.indices)).prefix(candidateCount(for: selected))
    return sample.sorted().map { unused[$0] }
  }
}
