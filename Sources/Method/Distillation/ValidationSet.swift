public import Domain

/// Chooses the questions that no student learns: by them a run measures what each round brings.
///
/// All questions about an image go together, so that no student is asked about an image that it
/// has learnt; so do equal questions without an image. Questions about several images are always
/// learnt.
///
/// - Parameter count: the least number of questions; the last image may add a few.
/// - Returns: their places in `drafts`.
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
  // One group stays to be learnt.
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
  /// The round after which the student did best on this evaluation set, and the first of equal
  /// ones; nil before the first round is evaluated.
  public func bestIteration(on set: Int) -> Int? {
    let rounds = filter {
      $0.set == set && $0.iteration > 0 && $0.subject == EvaluationSubject.student.rawValue
    }
    return rounds.max { ($0.correct, -$0.iteration) < ($1.correct, -$1.iteration) }?.iteration
  }
}
