import ComdCoordinatorCore
import ComdMessages

/// Settings and workload of a simulated run: small, and different for every seed.
struct World: Sendable {
  var settings: MachineSettings
  var workload: Workload
  /// A task that no worker can complete.
  var fatalFault: FatalFault?

  var hasNoisyGradients: Bool { !settings.engine.hasDeterministicGradients }

  init(seed: UInt64, _ faults: FaultSet = []) {
    settings = World.settings(seed: seed)
    var draw = SeededRandom(seed: seed, "verification")
    if draw.below(3) == 0 { settings.verification = Verification(share: 0.5, seed: seed) }
    if faults.contains(.wrongResults) {
      settings.verification = Verification(share: seed.isMultiple(of: 2) ? 1 : 0.5, seed: seed)
      // As in a real run. Otherwise a clean run would not read the ledger that it has imported.
      settings.reuse = true
    }
    if faults.contains(.noisyGradients) {
      settings.engine = .torch
      settings.verification = nil
    }
    workload = Workload(seed: seed)
    if faults.contains(.repeatedFailures) { addFatalFault(seed: seed) }
  }

  private static func settings(seed: UInt64) -> MachineSettings {
    var random = SeededRandom(seed: seed, "settings")
    var settings = MachineSettings(run: "simulated")
    settings.reuse = random.below(2) == 0
    settings.limits.heldJobsMax = 1 + random.below(5)
    settings.limits.askedAheadMax = 1 + random.below(12)
    settings.timing.suspectAfter = .seconds(3)
    settings.timing.goneAfter = .seconds(6)
    settings.timing.leaseDuration = .seconds(8)
    settings.timing.stuckAfter = .seconds(2)
    settings.timing.speculateAfter = .milliseconds(700)
    settings.timing.resendAfter = .seconds(2)
    settings.timing.gatherPatience = .seconds(6)
    settings.timing.statePatience = .seconds(10)
    settings.timing.firstStepPatience = .seconds(15)
    settings.timing.stepPatienceMin = .seconds(4)
    settings.timing.uploadPatience = .seconds(10)
    settings.timing.slowFactor = 2
    return settings
  }
}

extension Workload {
  /// Two or three rounds of asking, training and following up, in most worlds after a training run
  /// on fixed samples.
  init(seed: UInt64) {
    var random = SeededRandom(seed: seed, "workload")
    start = Decision(
      items: Self.items(&random), student: simulatedDigest("student"),
      replies: simulatedDigest("no replies"), samples: 4 + random.below(6))
    phases = []
    if random.below(4) > 0 { phases.append(.training(0, Self.arguments(&random))) }
    // In some worlds, more of these jobs fail than any other phase would tolerate.
    let failing = random.below(16) == 0 ? 12 : 0
    let trials = (0..<1 + failing + random.below(3)).map { number in
      Item(text: "\(number < failing ? poison : "trial") \(number)")
    }
    phases.append(Phase(name: RunPhase("trying"), work: .tryOut(trials)))
    for round in 1...(random.below(8) == 0 ? 3 : 2) {
      var arguments = Self.arguments(&random)
      if random.below(8) > 0, random.below(4) == 0 {
        arguments.stopsEarly = true
        arguments.epochs = 3
      }
      var followUp = Phase(name: RunPhase("following", iteration: round), work: .followUp)
      followUp.keepsJobs = random.below(6) > 0
      followUp.abandoned = random.below(3) == 0 ? 1 + random.below(8) : 0
      let ask = Phase(name: RunPhase("asking", iteration: round), work: .ask)
      phases += [ask, .training(round, arguments), followUp]
    }
  }

  static func arguments(_ random: inout SeededRandom) -> TrainingArguments {
    var arguments = TrainingArguments(
      batch: 3, learningRate: 1, epochs: 2, trained: .all, virtualRanks: 3 + random.below(6),
      checkpointEvery: 2 + random.below(3), seed: 0)
    if random.below(3) == 0 { arguments.gradientFormat = .bf16 }
    return arguments
  }

  private static func items(_ random: inout SeededRandom) -> [Item] {
    let images = (0..<(2 + random.below(3))).map { simulatedDigest("picture", UInt64($0)) }
    // Some worlds are larger, so that a phase lasts until a lost worker returns.
    let count = random.below(10) == 0 ? 24 + random.below(16) : 4 + random.below(7)
    var items: [Item] = []
    for number in 0..<count {
      if number > 0, random.below(10) == 0 {
        items.append(items[random.below(number)])
        continue
      }
      let word = random.below(60) == 0 ? deadly : random.below(25) == 0 ? poison : "item"
      let image = random.below(8) == 0 ? nil : images[random.below(images.count)]
      items.append(Item(text: "\(word) \(number)", image: image))
    }
    return items
  }
}

extension Workload.Phase {
  static func training(_ number: Int, _ arguments: TrainingArguments) -> Self {
    Self(
      name: RunPhase("training", iteration: number),
      work: .train(TrainingID(iteration: number), arguments))
  }
}
