/// Why a run has finished.
public enum Completion: Hashable, Sendable, CustomStringConvertible {
  /// All iterations are done.
  case allIterations
  /// All proposals of the augmentor were rejected, so the next tuning pool is empty.
  case nothingNew(afterIteration: Int)
  /// Early stopping: agreement with the teacher on the validation set did not improve.
  case noGain(inIteration: Int)

  public var description: String {
    switch self {
    case .allIterations: "all iterations are done"
    case .nothingNew(let iteration):
      "iteration \(iteration) admitted no new instruction, so there is no new training data"
    case .noGain(let iteration):
      "early stopping: iteration \(iteration) did not improve agreement with the teacher on the "
        + "validation set; the best iteration's student is kept"
    }
  }
}
