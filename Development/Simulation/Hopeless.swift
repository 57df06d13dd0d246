import CoordinatorCore
import Distillation
import Domain
import ExchangePlan

/// A task that no worker can complete, in some of the simulated worlds. The run must abort with
/// this reason.
enum Hopeless: Hashable, Sendable {
  /// One training sample has an unreadable image.
  case sample(TrainingID, step: Int, rank: Int)
  case notFinite(TrainingID, step: Int)
  case noSamples(TrainingID)
  /// The files of a model are corrupt, or no worker has enough memory for it.
  case model(Digest, JobFailure)
  /// This many of the instructions are too long.
  case questions(tooLong: Int, of: Int)
}

extension World {
  /// Makes one world in six hopeless.
  mutating func becomeHopeless(seed: UInt64) {
    var random = SeededRandom(seed: seed, "hopeless")
    guard random.below(6) == 0 else { return }
    let training = captions > 0 && random.below(2) == 0 ? .pretraining : TrainingID(iteration: 1)
    let model = random.below(2) == 0 ? input.teacher : input.student
    switch random.below(7) {
    case 0, 1: hopeless = .sample(training, step: random.below(2), rank: random.below(3))
    case 2: hopeless = .notFinite(training, step: random.below(2))
    case 3: hopeless = .noSamples(training)
    case 4: hopeless = .model(model, .modelUnusable(model, "a shard is missing"))
    case 5: hopeless = .model(model, .outOfMemory("20 GiB are needed"))
    default:
      let count = random.below(2) == 0 ? 4 : 30
      let tooLong = count == 4 ? 4 : 11 + random.below(10)
      hopeless = .questions(tooLong: tooLong, of: count)
      pool = (1...count).map { number in
        Instruction(
          id: InstructionID(Int64(number)), images: [],
          text: number > tooLong ? "question number \(number) here ?" : "\(poison) \(number)",
          type: .conversation, lineage: .imported(record: "r\(number)", turn: 0))
      }
    }
  }

  /// Why no worker can use a model.
  func failure(with model: Digest) -> JobFailure? {
    if case .model(model, let failure) = hopeless { failure } else { nil }
  }

  /// Why no worker can do a job.
  func failure(of request: JobRequest) -> JobFailure? { failure(with: request.model) }

  /// Whether a training run has ended because no worker can use its model. Normally jobs end the
  /// run earlier, unless a lying worker has completed them.
  func explains(_ failure: RunFailure) -> Bool {
    guard case .model(_, let reason) = hopeless, case .training(_, _, let failures) = failure
    else { return false }
    return failures.count { $0.failure == reason } > 1
  }

  /// Why no worker can compute these ranks of a step.
  func failure(
    of training: TrainingID, _ step: Int, _ program: [ReductionInstruction]
  ) -> JobFailure? {
    guard case .sample(training, step, let rank) = hopeless, program.contains(.push(rank: rank))
    else {
      return nil
    }
    return .imageUnreadable(simulatedDigest("picture"), "it ends too early")
  }
}

extension RunFailure {
  /// The part of the reason that is the same in every history.
  var cause: String {
    switch self {
    // The step is omitted, because rollbacks can change it.
    case .training(let training, _, _): "\(training) cannot be computed"
    case .notFinite(let training, let step, _): "\(training) step \(step) is not finite"
    case .model(let model, _, _): "model \(model)"
    case .badRecords(let phase, _, _, _, _): "too much was quarantined while \(phase)"
    case .noUsableResults(let phase, _, _, _): "no usable results from \(phase)"
    case .noInstructions: "no first instructions"
    case .noSamples(let training): "\(training) has no samples"
    }
  }
}
