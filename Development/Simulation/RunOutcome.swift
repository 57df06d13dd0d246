import ComdMessages

/// The results of a finished run that must be the same in every history.
struct RunOutcome: Hashable, Sendable {
  /// They depend on every reply, and on which jobs were quarantined.
  var decisions: [RunPhase: Workload.Decision]
  var losses: [TrainingID: [Double]]
  var weights: [TrainingID: Digest]

  init(_ store: StoreModel) {
    decisions = store.decisions
    losses = store.losses
    weights = store.trainings.compactMapValues { $0.export?.weights }
  }

  /// The training runs and the phases that have ended differently.
  func differences(from other: RunOutcome) -> [Violation] {
    var violations: [Violation] = []
    for id in Set(weights.keys).union(other.weights.keys).sorted() {
      if weights[id] != other.weights[id] { violations.append(.weightsDiffer(id)) }
      let own = losses[id] ?? []
      let others = other.losses[id] ?? []
      guard own != others else { continue }
      violations.append(.lossDiffers(id, step: zip(own, others).prefix(while: ==).count))
    }
    let phases = Set(decisions.keys).union(other.decisions.keys).sorted { $0.name < $1.name }
    return violations
      + phases.filter { decisions[$0] != other.decisions[$0] }.map { .decisionDiffers($0) }
  }
}
