/// What some work has cost: a request, a training step, or all those of a phase.
///
/// Times are seconds of a worker with all its threads. Requests that run in one batch share the
/// time of a pass by their rows. Unlike a result, a cost depends on the machine and on other
/// requests.
public struct WorkCost: Hashable, Codable, Sendable {
  /// Positions of prompts or samples, including those of pictures.
  public var tokensRead = 0
  /// Of these, how many were in the prefix cache.
  public var tokensCached = 0
  public var tokensWritten = 0
  /// Pictures in prompts or samples.
  public var pictures = 0
  /// Of these, how many did not go through the vision tower.
  public var picturesCached = 0
  /// The decoder's layers, for rows of prompts.
  public var prefillSeconds = 0.0
  /// The decoder's layers, for rows of answers.
  public var decodeSeconds = 0.0
  /// Computing logits, and sampling from them.
  public var headSeconds = 0.0
  /// Decoding pictures, and a frozen vision tower.
  public var towerSeconds = 0.0
  /// Forward and backward passes.
  public var trainingSeconds = 0.0
  /// The rest of training steps: summing and sending gradients, waiting for those of others, and
  /// updating the weights.
  public var exchangeSeconds = 0.0
  /// Of matrix products, two for each multiply-add.
  public var operations = 0.0
  /// What the processors could have done in all this time at their peak rate.
  public var peakOperations = 0.0

  /// The limits of all fields. Sums stop there, as workers may report anything within them.
  public static let countRange = 0...1 << 48
  public static let amountRange = 0...1e30

  public init() {}

  public var seconds: Double {
    prefillSeconds + decodeSeconds + headSeconds + towerSeconds + trainingSeconds + exchangeSeconds
  }

  public static func += (sum: inout WorkCost, more: WorkCost) {
    func add(_ count: inout Int, _ more: Int) { count = min(count + more, countRange.upperBound) }
    func add(_ amount: inout Double, _ more: Double) {
      amount = min(amount + more, amountRange.upperBound)
    }
    add(&sum.tokensRead, more.tokensRead)
    add(&sum.tokensCached, more.tokensCached)
    add(&sum.tokensWritten, more.tokensWritten)
    add(&sum.pictures, more.pictures)
    add(&sum.picturesCached, more.picturesCached)
    add(&sum.prefillSeconds, more.prefillSeconds)
    add(&sum.decodeSeconds, more.decodeSeconds)
    add(&sum.headSeconds, more.headSeconds)
    add(&sum.towerSeconds, more.towerSeconds)
    add(&sum.trainingSeconds, more.trainingSeconds)
    add(&sum.exchangeSeconds, more.exchangeSeconds)
    add(&sum.operations, more.operations)
    add(&sum.peakOperations, more.peakOperations)
  }
}
