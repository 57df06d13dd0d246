import Domain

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

/// The role of a simulated request. It is encoded in the token limit, because simulated models do
/// not read prompts.
enum SimulatedRole: Int {
  case teacher = 11
  case student = 12
  case judge = 13
  case augmentor = 14
  case evaluation = 15
}

/// Every worker fails on an instruction that contains this word.
let poison = "poison"
/// An instruction that contains this word crashes every process that answers it.
let deadly = "deadly"

/// No encoder can read this image.
let unreadableImage = simulatedDigest("unreadable")

/// The outcome of an attempt at a job. The answer depends on the request alone.
func simulatedOutcome(_ request: GenerationRequest, address: Digest, attempt: Int) -> JobOutcome {
  for case .text(let text) in request.prompt.parts where text.contains(poison) {
    return .failure(.promptTooLong(tokens: 9000, limit: 8192))
  }
  if request.form.featureCount > 0, request.prompt.image == unreadableImage {
    return .failure(.imageUnreadable(unreadableImage, "truncated"))
  }
  var random = SeededRandom(seed: address.words.0)
  // A temporary fault: it affects only the first attempt.
  let isUnlucky = random.below(40) == 0
  if attempt == 1, isUnlucky {
    return .failure(.blobUnavailable(simulatedDigest("picture"), "connection lost"))
  }
  let text: String
  var scores: JudgeScores?
  switch SimulatedRole(rawValue: request.sampling.maxTokens) {
  case .teacher, .student, .evaluation, nil: text = "answer \(random.below(1000))"
  case .judge where request.form != .text:
    let computed = JudgeScores(hundredths: 110 + 100 * random.below(9) + random.below(90), 700)
    (text, scores) = (computed.description, computed)
  case .judge:
    text =
      random.below(8) == 0
      ? "The first one is nicer." : "\(1 + random.below(10)) \(1 + random.below(10))\nI think."
  case .augmentor: text = simulatedProposal(&random)
  }
  return .success(
    GenerationResult(
      text: text, tokens: [Int32(random.below(1 << 20))], stop: .stopToken,
      promptTokens: request.prompt.parts.count, logprobs: [-Float(1 + random.below(100)) / 8],
      scores: scores, features: (0..<request.form.featureCount).map { _ in Float(random.unit()) }))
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
  /// Whether the worker corrupts the gradient of a virtual rank.
  func falsifies(
    _ worker: SimulatedWorker, _ training: TrainingID, _ plan: StepPlan, _ rank: Int
  ) -> Bool {
    guard let faulty = self.plan.faultyWorker, faulty.number == worker.number else { return false }
    var random = SeededRandom(
      seed: UInt64(training.iteration) << 32 | UInt64(plan.step), "falsified gradient",
      plan.attempt << 16 | UInt64(rank))
    return random.below(faulty.every) == 0
  }
}

func check(of values: [Float]) -> UInt64 {
  fnv1a(
    values.flatMap { value in
      (0..<4).map { UInt8(truncatingIfNeeded: value.bitPattern >> ($0 * 8)) }
    })
}

private let words = [
  "what", "where", "colour", "shape", "left", "right", "above", "person", "dog", "car", "table",
  "why", "how", "many", "cup", "window", "light", "street", "hand", "sky", "holding", "near",
  "behind", "largest", "small", "round", "green", "red", "number", "doing",
]

private func simulatedProposal(_ random: inout SeededRandom) -> String {
  switch random.below(10) {
  case 0: return ""
  case 1: return "one\ntwo"
  case 2, 3: return "what is in the picture ?"
  default:
    let length = 4 + random.below(4)
    return (0..<length).map { _ in words[random.below(words.count)] }.joined(separator: " ") + " ?"
  }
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
