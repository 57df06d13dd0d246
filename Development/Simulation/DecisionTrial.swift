import ChatTemplates
public import CoordinatorCore
import Distillation
import Domain

/// Runs `RunMachine` alone, with any number of workers and instructions, so that the caller can
/// measure its time and memory: no sockets, no disk, no models.
///
/// In simulated time, every worker completes two jobs per second and sends two heartbeats per
/// second. Teacher and student answer the instructions, and the judge scores the answers. There is
/// no training.
public struct DecisionTrial {
  private var machine: RunMachine
  private let workers: [WorkerID]
  private let pool: [Instruction]
  private var held: [[Assignment]]
  private var now = Moment.zero
  private var beats: UInt64 = 0
  /// Number of jobs whose results the machine has received.
  public private(set) var done = 0
  /// Every instruction has been judged.
  public private(set) var isOver = false
  /// The fraction of the first worker's results that are corrupt.
  private let wrongShare: Double
  private var random: SeededRandom
  /// Set when the first faulty worker is detected: the number of results that it returned.
  public private(set) var resultsUntilFound: Int?
  private var resultsOfFirst = 0

  /// - Parameter wrongShare: the fraction of the first worker's results that are corrupt.
  public init(
    workers count: Int, instructions: Int, verification: Verification? = nil,
    wrongShare: Double = 0
  ) {
    self.wrongShare = wrongShare
    random = SeededRandom(seed: verification?.seed ?? 0, "wrong results")
    workers = (0..<count).map { WorkerID(name: "w\($0)", incarnation: 1) }
    held = Array(repeating: [], count: count)
    // Six instructions per image, of realistic length.
    pool = (0..<instructions).map { number in
      Instruction(
        id: InstructionID(Int64(number + 1)),
        images: [simulatedDigest("picture", UInt64(number / 6))],
        text:
          "What is the person on the left of picture \(number / 6) holding, and why? (\(number))",
        type: .conversation, lineage: .imported(record: "\(number)", turn: number % 6))
    }
    let role = RoleSampling(temperature: 0, maxTokens: 32)
    let arguments = TrainingArguments(learningRate: 0, epochs: 0, trained: .projector, seed: 1)
    let prompts: PromptSet
    do { prompts = try PromptSet(replacing: [:]) } catch { preconditionFailure("\(error)") }
    var settings = RunSettings(
      run: "decisions", prompts: prompts,
      roles: Roles { _ in RoleSettings(.plain, sampling: role) },
      pretrain: arguments, finetune: arguments)
    settings.roles.judge.sampling = RoleSampling(temperature: 0, maxTokens: Self.judgementTokens)
    settings.verification = verification
    // Every instruction is judged.
    (settings.method.minNewInstructions, settings.method.checksJudge) = (0, false)
    machine = RunMachine(
      settings: settings, restored: RestoredRun(), address: { simulatedDigest($0.canonicalBytes) },
      at: .zero)
  }

  /// Lets all workers join and imports the pool, so that the first jobs are handed out.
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
    take(
      .prepared(
        RunInput(
          recipe: CompetitiveRecipe(), teacher: simulatedDigest("teacher"),
          student: simulatedDigest("student"),
          hasPretraining: false, evaluationSets: []), pool: pool))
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
                  text: job.request.maxTokens == Self.judgementTokens
                    ? "8 6" : "A cup of coffee, because it is cold there. (\(job.job))",
                  tokens: Array(repeating: isWrong ? 18 : 17, count: 12), stop: .stopToken,
                  promptTokens: 600)))
          ]), from: workers[place]))
      done += 1
    }
  }

  private let heldJobsMax = Limits().heldJobsMax
  private static let judgementTokens = 8

  private mutating func take(_ event: Event) {
    for effect in machine.handle(event, at: now) {
      switch effect {
      case .send(let worker, .assign(let assignments)):
        guard let place = Int(worker.name.dropFirst()) else { continue }
        held[place] += assignments
      case .request(.lookUp(let queries)): take(.lookedUp(asked: queries.map(\.job), found: []))
      case .request(.buildDataset(let training)):
        take(.datasetBuilt(training, dataset: simulatedDigest("samples"), samples: 1))
      case .persist(.phase(.augmenting)): isOver = true
      case .note(.corruptsResults): resultsUntilFound = resultsOfFirst
      case .send, .persist, .note, .request: continue
      }
    }
  }
}
