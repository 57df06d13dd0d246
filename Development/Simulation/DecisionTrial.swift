public import ComdCoordinatorCore
import ComdMessages

/// Runs `RunMachine` alone, with any number of workers and jobs, so that the caller can
/// measure its time and memory: no sockets, no disk, no models.
///
/// In simulated time, every worker completes two jobs per second and sends two heartbeats per
/// second. There is one phase, and no training.
public struct DecisionTrial {
  private var machine: RunMachine
  private let workers: [WorkerID]
  private let jobs: Int
  private var submitted = 0
  private var ended = 0
  private var held: [[Assignment]]
  private var now = Moment.zero
  private var beats: UInt64 = 0
  /// Number of jobs whose results the machine has received.
  public private(set) var done = 0
  /// Every job has ended.
  public var isOver: Bool { ended == jobs }
  /// The fraction of the first worker's results that are corrupt.
  private let wrongShare: Double
  private var random: SeededRandom
  /// Set when the first faulty worker is detected: the number of results that it returned.
  public private(set) var resultsUntilFound: Int?
  private var resultsOfFirst = 0

  /// - Parameter wrongShare: the fraction of the first worker's results that are corrupt.
  public init(
    workers count: Int, jobs: Int, verification: Verification? = nil,
    wrongShare: Double = 0
  ) {
    self.wrongShare = wrongShare
    random = SeededRandom(seed: verification?.seed ?? 0, "wrong results")
    workers = (0..<count).map { WorkerID(name: "w\($0)", incarnation: 1) }
    held = Array(repeating: [], count: count)
    self.jobs = jobs
    var settings = MachineSettings(run: "decisions")
    settings.verification = verification
    machine = RunMachine(
      settings: settings, restored: RestoredRun(), address: { simulatedDigest($0.canonicalBytes) },
      at: .zero)
  }

  /// Lets all workers join and submits the first requests.
  public mutating func begin() {
    for worker in workers {
      take(
        .received(
          .hello(
            WorkerHello(
              protocolVersion: protocolVersion, worker: worker, threads: 1, memoryBytes: 0,
              kernelSet: "none", peerEndpoint: "", peerPublicKey: "", models: [])),
          from: worker))
    }
    take(.phaseBegan(RunPhase("asking")))
    submit()
  }

  /// Refills the window a quarter at a time, as `RequestStream` does.
  private mutating func submit() {
    let unsent = jobs - submitted
    let room = min(unsent, machine.window - (submitted - ended))
    guard room > 0, room >= min(unsent, machine.window / 4) else { return }
    let requests = (submitted..<submitted + room).map(Self.request)
    submitted += room
    take(.submitted(requests, JobOutlook(unsubmitted: jobs - submitted)))
  }

  /// Six requests share an image, and their texts have a realistic length.
  private static func request(_ number: Int) -> LabeledRequest {
    let image = number / 6
    let text = "What is the person on the left of picture \(image) holding, and why? (\(number))"
    let request = GenerationRequest(
      model: simulatedDigest("teacher"),
      prompt: Prompt([.image(simulatedDigest("picture", UInt64(image))), .text(text)]),
      sampling: Sampling(temperature: 0, maxTokens: 32, seed: 0))
    return LabeledRequest(
      JobArray("items", role: .teacher)[number], request,
      address: simulatedDigest(request.canonicalBytes))
  }

  /// Simulates half a second: every worker sends a heartbeat and reports a job.
  public mutating func beat() {
    beats += 1
    for place in workers.indices {
      now = now + .milliseconds(500) / workers.count
      take(
        .received(
          .heartbeat(
            Heartbeat(
              sequence: beats, holding: held[place].map(\.job).sorted(),
              credit: heldJobsMax - held[place].count, busyMilliseconds: 0, training: nil,
              trainingStatus: nil)), from: workers[place]))
      if place == 0 || place == workers.count / 2 { take(.tick) }
      guard !held[place].isEmpty else { continue }
      let job = held[place].removeFirst()
      if place == 0 { resultsOfFirst += 1 }
      let isWrong = place == 0 && wrongShare > 0 && random.unit() < wrongShare
      take(
        .received(
          .reports([
            JobReport(
              job: job.job, attempt: job.attempt, address: job.address,
              outcome: .success(
                GenerationResult(
                  text: "A cup of coffee, because it is cold there. (\(job.job))",
                  tokens: Array(repeating: isWrong ? 18 : 17, count: 12), stop: .stopToken,
                  promptTokens: 600)))
          ]), from: workers[place]))
      done += 1
      submit()
    }
  }

  private let heldJobsMax = Limits().heldJobsMax

  private mutating func take(_ event: Event) {
    for effect in machine.handle(event, at: now) {
      switch effect {
      case .send(let worker, .assign(let assignments)):
        guard let place = Int(worker.name.dropFirst()) else { continue }
        held[place] += assignments
      case .request(.lookUp(let queries)): take(.lookedUp(asked: queries.map(\.job), found: []))
      case .request(.deliver(let delivered)): ended += delivered.count
      case .note(.corruptsResults): resultsUntilFound = resultsOfFirst
      case .send, .persist, .note, .request: continue
      }
    }
  }
}
