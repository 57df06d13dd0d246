// Early stopping by validation loss.
//
// The last step of each epoch computes the loss of the validation samples, with a zero gradient and
// a learning rate of 0. It is an ordinary step in every other way, so its loss is agreed on, made
// durable and recomputed after a rollback like any other.

extension TrainingPlan {
  /// The most samples of a validation step.
  public static let validationSamplesMax = 64

  /// The steps of an epoch, with its validation step.
  public var epochSteps: Int { max(1, stepsTotal / arguments.epochs) }

  /// - Parameter step: from 0.
  public func isValidation(step: Int) -> Bool {
    arguments.stopsEarly && (step + 1) % epochSteps == 0
  }

  /// The steps that the training run takes: it ends with the first epoch that lowers the validation
  /// loss by less than a tenth, or by less than 0.002 nats a token.
  ///
  /// - Parameter losses: of the validation steps so far, in order.
  public func steps(after losses: [Double]) -> Int {
    let last = losses.indices.dropFirst().first {
      losses[$0 - 1] - losses[$0] < max(0.1 * losses[$0 - 1], 0.002)
    }
    return last.map { ($0 + 1) * epochSteps } ?? stepsTotal
  }
}
