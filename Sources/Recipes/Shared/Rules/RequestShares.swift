/// The first division of a limit, which depends only on the number of the user's instructions.
///
/// If the limit covers those, the first iteration takes them all, and the others share the rest for
/// augmentation, unless a share is below a tenth of the first: that is not worth another round of
/// fine-tuning. Otherwise every iteration takes an equal number of them.
///
/// If the user has asked for a judge, the first iteration takes at most an equal share, so that
/// requests are left for judging and augmenting. There are then no candidates.
public struct RequestShares: Hashable, Sendable {
  /// The requests for the user's instructions in the first iteration.
  public var first: Int
  /// The requests of each later iteration.
  public var perIteration: Int
  /// The requests for those of the user's other instructions that are kept as candidates.
  public var candidates: Int

  /// - Parameters:
  ///   - requests: those that are left for training data.
  ///   - given: the requests that it would take to answer all of the user's instructions.
  ///   - reserved: those of `requests` that are kept back.
  public init(_ requests: Int, given: Int, reserved: Int, method: Method) {
    let requests = max(0, requests - reserved)
    let later = max(0, method.iterations - 1)
    if method.judgesShortAnswers {
      first = min(given, requests / (later + 1))
      perIteration = (requests - first) / max(1, later)
      candidates = 0
    } else if given <= requests {
      let share = (requests - given) / max(1, later)
      first = given
      perIteration = 10 * share < given ? 0 : share
      candidates = 0
    } else {
      perIteration = requests / (later + 1)
      first = requests - later * perIteration
      candidates = min(given - first, method.candidateCount(for: later * perIteration))
    }
  }
}
