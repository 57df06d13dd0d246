import ComdBlobStore
import ComdMessages
import TestSupport

/// Generates random transactions like those of the state machines, with late and duplicate changes.
struct RandomRun: RandomValues {
  var random: SeededRandom
  private(set) var model = ModelRun()
  private var workers: [WorkerID] = []

  init(seed: UInt64) { random = SeededRandom(seed: seed) }

  mutating func request() -> GenerationRequest {
    // Few distinct values, so that addresses collide.
    GenerationRequest(
      model: Digest(hashing: [UInt8(random.below(2))]),
      prompt: Prompt([
        .special("<s>"), .text(pick(["why?", "what\0?"])),
        .image(Digest(hashing: [UInt8(random.below(8))])),
      ]),
      sampling: Sampling(
        temperature: 0.5, topP: 0.9, maxTokens: 64, seed: UInt64(random.below(4)),
        stops: pick([[], ["</s>"]])),
      precision: pick([.f32, .int8]),
      form: pick([.text, .scores(lead: " "), .preference(lead: ""), .choice(["A", "B"], lead: "")]))
  }

  mutating func result() -> GenerationResult {
    let tokens = (0..<random.below(9)).map { _ in Int32(random.below(1000)) - 500 }
    return GenerationResult(
      text: text(), tokens: tokens, stop: pick([.stopToken, .maxTokens, .contextFull]),
      promptTokens: random.below(99),
      logprobs: tokens.count % 2 == 0 ? [] : tokens.map { -abs(Float($0)) / 7 },
      choiceLogprobs: tokens.count % 3 == 0 ? [-0.25, -9999] : [])
  }

  mutating func worker() -> WorkerID {
    if workers.isEmpty || random.below(10) == 0 {
      workers.append(WorkerID(name: pick(["a", "b", "c"]), incarnation: random.next()))
    }
    return pick(workers)
  }

  mutating func job() -> ModelRun.ModelJob? {
    model.jobs.isEmpty ? nil : model.jobs[pick(model.jobs.keys.sorted())]
  }

  mutating func label() -> JobLabel {
    let array = pick([
      JobArray("answers", role: .teacher, unit: .instruction), JobArray("scores é", role: .judge),
      JobArray("features", role: .student, unit: .image),
    ])
    return array[pick([0, 1 + random.below(9), 1 << 40])]
  }

  mutating func training() -> TrainingID { TrainingID(iteration: random.below(3)) }

  mutating func failure() -> JobFailure {
    pick([
      .blobUnavailable(digest(), text()), .imageUnreadable(digest(), text()),
      .modelUnusable(digest(), text()), .promptTooLong(tokens: 9, limit: 8), .outOfMemory(text()),
      .machineFault(text()), .requestRefused(text()),
    ])
  }

  /// Generates one transaction's changes and applies them to the model.
  mutating func turn() -> [Change] {
    var turn: [Change] = []
    for _ in 0..<1 + random.below(6) {
      for change in changes() {
        model.apply(change)
        turn.append(change)
      }
    }
    return turn
  }

  private mutating func changes() -> [Change] {
    switch random.below(4) {
    case 0: [bookkeeping()]
    case 1: [learning()]
    default: working()
    }
  }

  private mutating func working() -> [Change] {
    let worker = worker()
    guard let entry = job(), random.below(4) > 0 else {
      let request = request()
      return [
        .jobsCreated([
          Job(
            id: JobID(Int64(model.jobs.count + 1)), label: label(),
            address: Digest(of: request), request: .generation(request))
        ])
      ]
    }
    let id = entry.job.id
    let address = entry.job.address
    func report(_ outcome: JobOutcome, attempt: Int) -> JobReport {
      JobReport(job: id, attempt: attempt, address: address, outcome: outcome)
    }
    let attempt = entry.attempts == 0 ? 1 : 1 + random.below(entry.attempts)
    switch random.below(6) {
    case 0, 1: return [.leased(id, attempt: entry.attempts + 1, to: worker)]
    case 2:
      guard entry.attempts > 0, !entry.ended.contains(attempt) else { return [] }
      return [.accepted(report(.success(result()), attempt: attempt), from: worker)]
    case 3:
      guard entry.attempts > 0 else { return [] }
      return [.failed(report(.failure(failure()), attempt: attempt), from: worker)]
    case 4:
      if model.results[address] != nil { return [.reused(id, address: address)] }
      return [pick([.quarantined(id), .quarantined(id), .discarded(id)])]
    default:
      switch entry.state {
      case .open where attempt <= entry.attempts && !entry.ended.contains(attempt):
        return [.unconfirmed(report(.success(result()), attempt: attempt), from: worker)]
      case .open, .leased, .quarantined, .discarded: return []
      case .done: break
      }
      return [
        .duplicate(report(.success(result()), attempt: attempt), from: worker, equal: false)
      ]
    }
  }

  private mutating func bookkeeping() -> Change {
    switch random.below(6) {
    case 0:
      let phase = pick([RunPhase("once"), RunPhase("again", iteration: random.below(4)), .finished])
      // Most jobs stay in the phase, so that there is much to restore.
      return .phase(phase, firstJob: JobID(Int64(1 + random.below(1 + model.jobs.count / 3))))
    case 1: return .modelWorked(Digest(hashing: [UInt8(random.below(3))]))
    default:
      return pick([
        .workerJoined(worker(), kernelSet: "avx512"), .workerLeft(worker(), reason: text()),
        .workerBusy(worker(), milliseconds: 5),
      ])
    }
  }

  private mutating func learning() -> Change {
    let training = training()
    guard let known = model.trainings[training] else {
      var arguments = TrainingArguments(
        learningRate: 2e-3, trained: pick(Trainable.allCases), seed: random.next(),
        precision: pick([.f32, .bf16]))
      arguments.gradientCheckpointing = pick([false, true])
      arguments.optimizerReplicas = pick([0, 1, 2])
      arguments.gradientFormat = pick(FloatFormat.allCases)
      arguments.adapters = pick([
        nil, LoRAConfig(),
        LoRAConfig(rank: 3, alpha: 0.5, targets: [pick(AdaptedLayer.allCases), .up]),
      ])
      return .trainingPlanned(
        TrainingPlan(
          training: training, model: digest(), dataset: digest(),
          arguments: arguments, stepsTotal: 100,
          checkpoint: pick([nil, TrainingCheckpoint(step: 0, state: digest())])))
    }
    return switch random.below(6) {
    case 5: .stepConfirmed(training, step: random.below(max(1, known.stepsCommitted)))
    case 4:
      .shardSaved(
        training, step: known.stepsCommitted,
        SavedShard(shard: random.below(8), weights: digest(), moments: digest()))
    case 0:
      random.below(4) == 0
        ? .rolledBack(training, attempt: known.attempt + 1, toBeginning: random.below(2) == 0)
        : .attemptOpened(training, attempt: known.attempt + 1)
    case 1:
      .stepCommitted(
        training, step: max(0, known.stepsCommitted - random.below(2)),
        StepTotals(
          loss: random.unit(), tokens: 5, sumOfSquares: random.unit(), attempt: known.attempt))
    case 2:
      .checkpointed(
        training, TrainingCheckpoint(step: known.stepsCommitted, state: digest(of: known)))
    default:
      .trainingFinished(
        TrainingExport(training: training, model: digest(), weights: digest()))
    }
  }

  /// The state after a given step is identical, regardless of which worker uploads it.
  private func digest(of training: RestoredTraining) -> Digest {
    Digest(hashing: "\(training.plan.training) \(training.stepsCommitted)".utf8)
  }
}
