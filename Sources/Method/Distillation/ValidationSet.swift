public import Domain

/// Selects the validation set, which is never trained on and measures each iteration's progress.
///
/// The split is by image, so that no validation image occurs in the training data; identical
/// text-only instructions also stay together. Multi-image instructions are always training data.
///
/// - Parameter count: the minimum number of instructions; the last image may add a few.
/// - Returns: their indices in `drafts`.
public func validation(_ count: Int, of drafts: [InstructionDraft], seed: UInt64) -> Set<Int> {
  if count <= 0 { return [] }
  var groups: [[Int]] = []
  var groupOf: [InstructionGroup: Int] = [:]
  for (place, draft) in drafts.enumerated() where draft.images.count <= 1 {
    let key = draft.images.isEmpty ? InstructionGroup.text(draft.text) : .images(draft.images)
    if let group = groupOf[key] {
      groups[group].append(place)
    } else {
      groupOf[key] = groups.count
      groups.append([place])
    }
  }
  var random = SeededRandom(seed: seed, "held out")
  var chosen: Set<Int> = []
  // Keep at least one group for training.
  for group in random.shuffled(groups).dropLast() where chosen.count < count {
    chosen.formUnion(group)
  }
  return chosen
}

private enum InstructionGroup: Hashable {
  case images([Digest])
  case text(String)
}

extension Collection<EvaluationScore> {
  /// The iteration with the student's best score on this evaluation set, the earliest in a tie; nil
  /// until the first iteration is evaluated.
  public func bestIteration(on set: Int) -> Int? {
    let scores = filter {
      $0.set == set && $0.iteration > 0 && $0.subject == EvaluationSubject.student.rawValue
    }
    return scores.max { ($0.correct, -$0.iteration) < ($1.correct, -$1.iteration) }?.iteration
  }
}
