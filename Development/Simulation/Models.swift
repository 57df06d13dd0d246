import ComdMessages

// The simulated models: pure functions of the request, as real ones have to be.

/// A fast replacement for SHA-256, good enough in a simulation without attackers.
func simulatedDigest(_ bytes: some Sequence<UInt8>) -> Digest {
  var random = SeededRandom(seed: fnv1a(bytes))
  return Digest(words: (random.next(), random.next(), random.next(), random.next()))
}

func simulatedDigest(_ label: String, _ numbers: UInt64...) -> Digest {
  simulatedDigest(label, numbers)
}

func simulatedDigest(_ label: String, _ numbers: [UInt64]) -> Digest {
  var bytes = Array(label.utf8)
  for number in numbers {
    for shift in stride(from: 56 as UInt64, through: 0, by: -8) {
      bytes.append(UInt8(truncatingIfNeeded: number >> shift))
    }
  }
  return simulatedDigest(bytes)
}

/// Every worker fails on a prompt that contains this word.
let poison = "poison"
/// A prompt that contains this word crashes every process that answers it.
let deadly = "deadly"

/// The outcome of an attempt at a job. The answer depends on the request alone.
func simulatedOutcome(_ request: GenerationRequest, address: Digest, attempt: Int) -> JobOutcome {
  for case .text(let text) in request.prompt.parts where text.contains(poison) {
    return .failure(.promptTooLong(tokens: 9000, limit: 8192))
  }
  var random = SeededRandom(seed: address.words.0)
  // A temporary fault: it affects only the first attempt.
  let isUnlucky = random.below(40) == 0
  if attempt == 1, isUnlucky {
    return .failure(.blobUnavailable(simulatedDigest("picture"), "connection lost"))
  }
  return .success(
    GenerationResult(
      text: "answer \(random.below(1000))", tokens: [Int32(random.below(1 << 20))],
      stop: .stopToken,
      promptTokens: request.prompt.parts.count, logprobs: [-Float(1 + random.below(100)) / 8]))
}

/// Corrupts the text of about one result in `every`, sampled independently for each attempt.
func falsified(_ outcome: JobOutcome, _ assignment: Assignment, every: Int) -> JobOutcome {
  guard case .success(var result) = outcome else { return outcome }
  var random = SeededRandom(
    seed: assignment.address.words.1, "falsified", UInt64(assignment.attempt))
  guard random.below(every) == 0 else { return outcome }
  result.text += " falsified"
  return .success(result)
}

extension Simulator {
  /// How the worker corrupts its results at present; nil if it does not.
  func corruption(by worker: SimulatedWorker) -> FaultPlan.Corruption? {
    guard let faulty = plan.faultyWorker, faulty.number == worker.number else { return nil }
    return store.finishedTrainings >= faulty.afterTrainings ? faulty : nil
  }

  /// Changes the last digits of a gradient. The first one after a step becomes NaN.
  func addNoise(to slopes: inout [Float], step: Int) {
    for index in slopes.indices { slopes[index] *= 1 + Float(random.unit() - 0.5) / 1000 }
    if step > 0, !hasComputedNaN {
      hasComputedNaN = true
      slopes[0] = .nan
    }
  }

  /// Whether the worker corrupts the gradient of a virtual rank.
  func falsifies(
    _ worker: SimulatedWorker, _ training: TrainingID, _ plan: StepPlan, _ rank: Int
  ) -> Bool {
    guard let faulty = corruption(by: worker) else { return false }
    var random = SeededRandom(
      seed: UInt64(training.iteration) << 32 | UInt64(plan.step), "falsified gradient",
      plan.attempt << 16 | UInt64(rank))
    guard random.below(faulty.every) == 0 else { return false }
    hasCorrupted = true
    return true
  }
}

func check(of values: [Float]) -> UInt64 {
  fnv1a(
    values.flatMap { value in
      (0..<4).map { UInt8(truncatingIfNeeded: value.bitPattern >> ($0 * 8)) }
    })
}

/// The number of weights of the simulated student: enough to detect a wrong order of summation.
let parameterCount = 20

/// Weights of a model before any step.
func initialWeights(_ model: Digest) -> [Float] {
  var random = SeededRandom(seed: model.words.0, "weights")
  return (0..<parameterCount).map { _ in Float(random.unit() * 2 - 1) }
}

/// The gradient and the loss of one virtual rank. Magnitudes differ widely, so that another order
/// of summation gives different bits.
func gradient(
  of plan: TrainingPlan, step: Int, rank: Int, weights: [Float]
) -> (slopes: [Float], loss: Double) {
  var random = SeededRandom(
    seed: plan.dataset.words.0 &+ plan.arguments.seed, "gradient", UInt64(step << 8 | rank))
  let slopes = weights.map { weight in
    (Float(random.unit()) - 0.5) * Float(1 << random.below(20)) + weight * 0.125
  }
  return (slopes, 1 + random.unit() + Double(weights.reduce(0, +)))
}

func digest(of weights: [Float], step: Int) -> Digest {
  simulatedDigest("weights", [UInt64(step)] + weights.map { UInt64($0.bitPattern) })
}

extension FloatFormat {
  /// Rounds to the nearest number of this format, ties to even.
  func rounded(_ value: Float) -> Float {
    if self == .f32 { return value }
    let bits = value.bitPattern
    return Float(bitPattern: (bits &+ 0x7fff &+ (bits >> 16 & 1)) & 0xffff_0000)
  }
}
