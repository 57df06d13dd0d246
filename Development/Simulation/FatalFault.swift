import ComdCoordinatorCore
import ComdMessages

/// A task that no worker can complete, in some of the simulated worlds. The run must abort with
/// this reason.
enum FatalFault: Hashable, Sendable {
  /// One training sample has an unreadable image.
  case sample(TrainingID, step: Int, rank: Int)
  case notFinite(TrainingID, step: Int)
  /// The files of a model are corrupt, or no worker has enough memory for it.
  case model(Digest, JobFailure)
  /// This many of the items are too long.
  case items(tooLong: Int, of: Int)
}

extension World {
  /// Gives one world in six a fatal fault.
  mutating func addFatalFault(seed: UInt64) {
    var random = SeededRandom(seed: seed, "hopeless")
    guard random.below(6) == 0 else { return }
    let trainings = workload.trainings.prefix(2)
    guard let training = random.shuffled(Array(trainings)).first else { return }
    let model = random.below(2) == 0 ? workload.teacher : workload.start.student
    switch random.below(6) {
    case 0, 1: fatalFault = .sample(training, step: random.below(2), rank: random.below(3))
    case 2: fatalFault = .notFinite(training, step: random.below(2))
    case 3: fatalFault = .model(model, .modelUnusable(model, "a shard is missing"))
    case 4: fatalFault = .model(model, .outOfMemory("20 GiB are needed"))
    default:
      let count = random.below(2) == 0 ? 4 : 30
      let tooLong = count == 4 ? 4 : 11 + random.below(10)
      fatalFault = .items(tooLong: tooLong, of: count)
      workload.start.items = (0..<count).map { number in
        Workload.Item(text: "\(number < tooLong ? poison : "item") \(number)")
      }
    }
  }

  /// Why no worker can use a model.
  func failure(with model: Digest) -> JobFailure? {
    if case .model(model, let failure) = fatalFault { failure } else { nil }
  }

  /// Why no worker can do a job.
  func failure(of request: JobRequest) -> JobFailure? { failure(with: request.model) }

  /// Whether a training run has ended because no worker can use its model. Normally jobs end the
  /// run earlier, unless a lying worker has completed them.
  func explains(_ failure: RunFailure) -> Bool {
    guard case .model(_, let reason) = fatalFault, case .training(_, _, let failures) = failure
    else { return false }
    return failures.count { $0.failure == reason } > 1
  }

  /// Why no worker can compute these ranks of a step.
  func failure(
    of training: TrainingID, _ step: Int, _ program: [ReductionInstruction]
  ) -> JobFailure? {
    guard case .sample(training, step, let rank) = fatalFault, program.contains(.push(rank: rank))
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
    case .tooManyQuarantined(let summary, _, _): "too much was quarantined in \(summary.phase.name)"
    case .noUsableResults(let summary, _): "no usable results from \(summary.phase.name)"
    case .tainted(let workers): "tainted by \(workers)"
    }
  }
}
