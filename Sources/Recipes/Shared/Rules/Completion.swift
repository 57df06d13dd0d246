/// Why a run has finished.
public enum Completion: Codable, Hashable, Sendable, CustomStringConvertible {
  /// All iterations are done.
  case allIterations
  /// All proposals of the augmentor were rejected, so the next tuning pool is empty.
  case nothingNew(afterIteration: Int)
  /// Early stopping: agreement with the teacher on the validation set did not improve.
  case noGain(inIteration: Int)
  /// No request or no candidate is left for another iteration.
  case exhausted(afterIteration: Int)
  /// The classifier has selected no further images.
  case enoughAnswers(afterIteration: Int)

  /// Whether the run has done less than the user expects, who should then be told why.
  public var isEarly: Bool {
    switch self {
    case .allIterations, .enoughAnswers: false
    case .nothingNew, .noGain, .exhausted: true
    }
  }

  public var description: String {
    switch self {
    case .allIterations: "all iterations are done"
    case .nothingNew(let iteration):
      "iteration \(iteration) admitted no new instruction, so there is no new training data"
    case .noGain(let iteration):
      "early stopping after iteration \(iteration): agreement with the teacher on the validation "
        + "set has stopped rising; the best iteration's student is kept"
    case .exhausted(let iteration):
      "no request or no candidate is left after iteration \(iteration)"
    case .enoughAnswers(let iteration):
      "after iteration \(iteration), more answers would not save requests, or none are left"
    }
  }
}
