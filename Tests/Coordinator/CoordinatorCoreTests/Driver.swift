import ComdCoordinatorCore
import ComdMessages
import TestSupport

/// A state machine with a simulated clock, and helpers that send it events.
struct Driver {
  var machine: RunMachine
  var now = Moment.zero
  private var sequences: [WorkerID: UInt64] = [:]
  private var stored = StoredResults()

  /// A coordinator that has just started, before its recipe has entered a phase.
  init(restored: RestoredRun, change: (inout MachineSettings) -> Void = { _ in }) {
    var settings = MachineSettings(run: "test")
    settings.reuse = false
    change(&settings)
    machine = RunMachine(settings: settings, restored: restored, address: testAddress, at: .zero)
  }

  /// A new run whose recipe has asked the teacher to answer these many instructions.
  init(
    instructions: Int = 3, images: Int = 2, change: (inout MachineSettings) -> Void = { _ in }
  ) {
    self.init(restored: RestoredRun(), change: change)
    _ = handle(.phaseBegan(.answering))
    _ = submit((0..<instructions).map { testRequest($0 + 1, image: $0 % images) })
  }

  /// A restarted coordinator whose recipe has returned to the stored phase and its training run.
  init(resuming restored: RestoredRun, change: (inout MachineSettings) -> Void = { _ in }) {
    self.init(restored: restored, change: change)
    _ = handle(.phaseBegan(restored.phase))
    if let training = restored.trainings.last { _ = handle(.trainingRequested(training.plan)) }
  }

  /// Returns an event's effects. Requests for stored results are answered immediately.
  mutating func handle(_ event: Event) -> [Effect] {
    var effects = machine.handle(event, at: now)
    stored.note(effects)
    for case .recall(let report, let worker) in effects.requests {
      guard let accepted = stored.results[report.job] else { continue }
      effects += handle(.recalled(report, from: worker, accepted))
    }
    return effects
  }

  mutating func submit(_ requests: [LabeledRequest], _ outlook: JobOutlook = JobOutlook())
    -> [Effect]
  {
    handle(.submitted(requests, outlook))
  }

  mutating func say(_ message: WorkerMessage, _ worker: WorkerID) -> [Effect] {
    handle(.received(message, from: worker))
  }

  mutating func join(_ worker: WorkerID, kernelSet: String = "k") -> [Effect] {
    say(.hello(testHello(worker, kernelSet: kernelSet)), worker)
  }

  mutating func beat(
    _ worker: WorkerID, holding: [JobID] = [], credit: Int = 2, busy: Int64 = 0,
    _ training: TrainingID? = nil, _ trainingStatus: TrainingStatus? = nil
  ) -> [Effect] {
    sequences[worker, default: 0] += 1
    return say(
      .heartbeat(
        Heartbeat(
          sequence: sequences[worker, default: 0], holding: holding, credit: credit,
          busyMilliseconds: busy, training: training, trainingStatus: trainingStatus)), worker)
  }

  /// Advances time tick by tick, while these workers keep sending heartbeats.
  mutating func pass(_ duration: Duration, holding: [WorkerID: [JobID]] = [:]) -> [Effect] {
    var effects: [Effect] = []
    let end = now + duration
    var beats = 0
    while now < end {
      now = now + .milliseconds(250)
      beats += 1
      if beats % 4 == 0 {
        for worker in holding.keys.sorted() {
          effects += beat(worker, holding: holding[worker] ?? [])
        }
      }
      effects += handle(.tick)
    }
    return effects
  }

  mutating func report(
    _ assignment: Assignment, _ text: String, from worker: WorkerID
  ) -> [Effect] {
    say(.reports([success(assignment, text)]), worker)
  }

  mutating func fail(_ assignment: Assignment, on worker: WorkerID) -> [Effect] {
    let failure = JobFailure.promptTooLong(tokens: 9, limit: 8)
    return say(
      .reports([
        JobReport(
          job: assignment.job, attempt: assignment.attempt, address: assignment.address,
          outcome: .failure(failure))
      ]), worker)
  }
}

/// The stored results of jobs that have ended.
private struct StoredResults {
  private var givenTo: [JobID: [String]] = [:]
  private(set) var results: [JobID: AcceptedResult] = [:]

  mutating func note(_ effects: [Effect]) {
    for change in effects.persisted {
      switch change {
      case .leased(let job, _, let worker): givenTo[job, default: []].append(worker.name)
      case .accepted(let report, _):
        guard case .success(let result) = report.outcome else { continue }
        results[report.job] = AcceptedResult(
          address: report.address, attempt: report.attempt, givenTo: givenTo[report.job] ?? [],
          result: result)
      default: continue
      }
    }
  }
}

/// A stand-in for SHA-256 that depends on every field of the request.
let testAddress: @Sendable (JobRequest) -> Digest = { request in
  var random = SeededRandom(
    seed: request.canonicalBytes.reduce(14_695_981_039_346_656_037) { hash, byte in
      (hash ^ UInt64(byte)) &* 1_099_511_628_211
    })
  return Digest(words: (random.next(), random.next(), random.next(), random.next()))
}

func testHello(_ worker: WorkerID, kernelSet: String = "k", version: Int = protocolVersion)
  -> WorkerHello
{
  WorkerHello(
    protocolVersion: version, worker: worker, threads: 1, memoryBytes: 1, kernelSet: kernelSet,
    peerEndpoint: "tcp://\(worker.name)", peerPublicKey: "k", models: [])
}

let teacher = digest(100)
let baseStudent = digest(200)

extension RunPhase {
  static let answering = RunPhase("answering", iteration: 1)
  static let pretraining = RunPhase("pretraining")
  static let fineTuning = RunPhase("tuning", iteration: 1)
}

extension JobArray {
  static let answers = JobArray("answers", role: .teacher, unit: .instruction)
}

/// Asks the teacher to answer the instruction with this number.
func testRequest(_ number: Int, image: Int = 0) -> LabeledRequest {
  let request = GenerationRequest(
    model: teacher, prompt: Prompt([.image(digest(UInt64(image))), .text("question \(number)")]),
    sampling: Sampling(temperature: 0.5, maxTokens: 16, seed: 1))
  return LabeledRequest(
    JobArray.answers[number], request, address: testAddress(.generation(request)))
}

/// The job that a new run makes of `testRequest(number)`.
func testJob(_ number: Int) -> Job {
  let submitted = testRequest(number)
  return Job(
    id: JobID(Int64(number)), label: submitted.label, address: submitted.address,
    request: .generation(submitted.request))
}

/// One epoch in batches of two, unless `change` says otherwise.
func testPlan(
  _ training: TrainingID = .pretraining, samples: Int = 18,
  change: (inout TrainingArguments) -> Void = { _ in }
) -> TrainingPlan {
  var arguments = TrainingArguments(
    batch: 2, learningRate: 1, trained: .all, virtualRanks: 4, seed: 0)
  change(&arguments)
  return TrainingPlan(
    training: training, model: baseStudent, dataset: digest(4), arguments: arguments,
    stepsTotal: arguments.steps(samples: samples), checkpoint: nil)
}

extension RestoredTraining {
  /// A training run that has been planned and has not committed a step.
  init(planned plan: TrainingPlan) {
    self.init(plan: plan, attempt: 0, stepsCommitted: 0, lastTotals: nil, export: nil)
  }
}

extension [Effect] {
  var persisted: [Change] {
    compactMap { if case .persist(let change) = $0 { change } else { nil } }
  }
  var requests: [Request] {
    compactMap { if case .request(let request) = $0 { request } else { nil } }
  }
  var notes: [Note] { compactMap { if case .note(let note) = $0 { note } else { nil } } }

  /// The jobs that are given to the recipe.
  var delivered: [EndedJob] {
    requests.flatMap { request -> [EndedJob] in
      if case .deliver(let jobs) = request { jobs } else { [] }
    }
  }

  var createdJobs: [Job] {
    persisted.flatMap { change -> [Job] in
      if case .jobsCreated(let jobs) = change { jobs } else { [] }
    }
  }

  func messages(to worker: WorkerID) -> [CoordinatorMessage] {
    compactMap { effect in
      guard case .send(worker, let message) = effect else { return nil }
      return message
    }
  }

  func assignments(to worker: WorkerID) -> [Assignment] {
    messages(to: worker).flatMap { message -> [Assignment] in
      if case .assign(let assignments) = message { assignments } else { [] }
    }
  }
}
