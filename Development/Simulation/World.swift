import ChatTemplates
import CoordinatorCore
import Distillation
import Domain

/// Settings and data of a simulated run: small, and different for every seed.
struct World: Sendable {
  var settings: RunSettings
  var input: RunInput
  /// As `TaskRecipe.selectsInProbing`.
  var selectsInProbing = false
  var pool: [Instruction]
  /// Caption pairs for projector pretraining.
  var captions: Int
  /// A task that no worker can complete.
  var hopeless: Hopeless?

  init(seed: UInt64, _ faults: FaultSet = []) {
    var random = SeededRandom(seed: seed, "world")
    let images = (0..<(2 + random.below(3))).map { simulatedDigest("picture", UInt64($0)) }
    // Some pools are larger, so that a phase lasts until a lost worker returns.
    let count = random.below(10) == 0 ? 24 + random.below(16) : 4 + random.below(7)
    pool = (1...count).map { number in
      let isPoisoned = random.below(25) == 0
      let isDeadly = random.below(60) == 0
      return Instruction(
        id: InstructionID(Int64(number)),
        images: random.below(8) == 0 ? [] : [images[random.below(images.count)]],
        text: isDeadly
          ? "\(deadly) \(number)"
          : isPoisoned ? "\(poison) \(number)" : "imported question number \(number) here ?",
        type: .conversation, lineage: .imported(record: "r\(number)", turn: 0))
    }
    let items = (0..<(1 + random.below(3))).map { item in
      EvaluationQuestion(
        images: random.below(3) == 0 ? [] : [images[random.below(images.count)]],
        text: "examination \(item)")
    }
    captions = random.below(4) == 0 ? 0 : 4 + random.below(6)
    input = RunInput(
      recipe: CompetitiveRecipe(), teacher: simulatedDigest("teacher"),
      student: simulatedDigest("student"),
      hasPretraining: captions > 0,
      evaluationSets: [
        EvaluationQuestions(
          name: "examination", items: items,
          sampling: RoleSampling(temperature: 0, maxTokens: SimulatedRole.evaluation.rawValue))
      ])
    settings = World.settings(seed: seed, random: &random)
    var draw = SeededRandom(seed: seed, "verification")
    if draw.below(3) == 0 { settings.verification = Verification(share: 0.5, seed: seed) }
    if faults.contains(.wrongResults) {
      settings.verification = Verification(share: seed.isMultiple(of: 2) ? 1 : 0.5, seed: seed)
    }
    draw = SeededRandom(seed: seed, "held out")
    if draw.below(8) == 0 {
      input.validation = 0
      // A run can stop early after its third iteration.
      settings.method.iterations = seed.isMultiple(of: 2) ? 3 : 4
    }
    if draw.below(3) == 0 {
      input.freshImages = (1...3).map { simulatedDigest("fresh picture", UInt64($0)) }
    }
    if faults.contains(.repeatedFailures) { becomeHopeless(seed: seed) }
    dropPool(seed: seed)
    addSelection(seed: seed)
  }

  private static func settings(seed: UInt64, random: inout SeededRandom) -> RunSettings {
    let roles = Roles { role in
      let simulated: SimulatedRole =
        switch role {
        case .teacher: .teacher
        case .judge: .judge
        case .augmentor: .augmentor
        case .student: .student
        }
      return RoleSettings(
        .plain, sampling: RoleSampling(temperature: 0.5, maxTokens: simulated.rawValue))
    }
    func arguments(_ part: Trainable) -> TrainingArguments {
      TrainingArguments(
        batch: 3, learningRate: 1, epochs: 2, trained: part, virtualRanks: 3 + random.below(6),
        checkpointEvery: 2 + random.below(3), seed: 0)
    }
    var settings = RunSettings(
      run: "simulated",
      method: Method(iterations: 2, judgeAttempts: 2, seed: seed), prompts: shortPrompts(),
      roles: roles,
      pretrain: arguments(.projector), finetune: arguments(.projectorAndLanguage))
    var draw = SeededRandom(seed: seed, "wire")
    for part in [\RunSettings.pretrain, \.finetune] where draw.below(3) == 0 {
      settings[keyPath: part].gradientFormat = .bf16
    }
    draw = SeededRandom(seed: seed, "early stopping")
    if draw.below(4) == 0 { (settings.finetune.stopsEarly, settings.finetune.epochs) = (true, 3) }
    draw = SeededRandom(seed: seed, "scores")
    switch draw.below(8) {
    case 0: settings.scores = .expected
    case 1: settings.scores = .agreement
    case 2: settings.scores = .preference
    default: settings.scores = .written
    }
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

  /// The texts are short because every request is hashed and no simulated model reads it.
  private static func shortPrompts() -> PromptSet {
    do {
      return try PromptSet(replacing: [
        .system: "s", .judge: "{question} 1: {answer_1} 2: {answer_2}",
        .augmentor: "{question} {task}", .captions: "caption", .tasks: "conversation: c",
        .bootstrap: "{task}",
      ])
    } catch {
      preconditionFailure("the simulation's own prompts are sound: \(error)")
    }
  }
}
