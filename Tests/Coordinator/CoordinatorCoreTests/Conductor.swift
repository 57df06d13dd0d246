import CoordinatorCore
import Distillation
import Domain
import TestSupport

/// Simulates the coordinator process and one worker until no more events occur.
struct Conductor {
  var driver: Driver
  var jobs: [Job] = []
  var changes: [Change] = []
  var requests: [Request] = []
  var warnings: [String] = []
  /// The number of jobs that had ended at each request.
  var endedBefore: [Int] = []
  private var ended = 0
  /// The worker's pending assignments.
  private var assigned: [Assignment] = []
  private var isWorking = false
  /// Workers that were told to leave.
  var drained: [WorkerID] = []
  /// The models' reply to each job. The reply to a candidate is also its logprob.
  var reply: (Job) -> String?
  /// The student's accuracy in percent after each iteration, from 0.
  var scores: [Int]

  init(
    instructions: Int, images: Int = 1, input: RunInput = testInput(),
    scores: [Int] = [], change: (inout RunSettings) -> Void = { _ in },
    reply: @escaping (Job) -> String?
  ) {
    self.reply = reply
    self.scores = scores
    var settings = testSettings()
    settings.reuse = false
    // No training run has any steps.
    settings.finetune.epochs = 0
    change(&settings)
    driver = Driver(instructions: 0)
    driver.machine = RunMachine(
      settings: settings, restored: RestoredRun(), address: testAddress, at: .zero)
    perform(driver.handle(.prepared(input, pool: testPool(instructions, images))))
    var hello = testHello(alice)
    hello.models = [ExternalFineTuning.model]
    perform(driver.say(.hello(hello), alice))
    for _ in 0..<1000 where !isFinished { perform(driver.beat(alice, credit: 4, busy: 40)) }
  }

  var isFinished: Bool {
    requests.contains { if case .finish = $0 { true } else { false } }
  }

  var phases: [RunPhase] {
    changes.compactMap { if case .phase(let phase) = $0 { phase } else { nil } }
  }

  func count(_ matches: (JobKind) -> Bool) -> Int { jobs.count { matches($0.purpose) } }

  mutating func perform(_ effects: [Effect]) {
    for effect in effects {
      switch effect {
      case .persist(let change):
        changes.append(change)
        if case .jobsCreated(let created) = change { jobs += created }
      case .send(_, .assign(let assignments)): assigned += assignments
      case .send(let worker, .drain): drained.append(worker)
      case .note(let note): if note.isWarning { warnings.append(note.description) }
      case .send: break
      case .request(let request):
        requests.append(request)
        endedBefore.append(ended)
        answer(request)
      }
    }
    if isWorking { return }
    isWorking = true
    defer { isWorking = false }
    while !assigned.isEmpty {
      let assignment = assigned.removeFirst()
      guard let job = jobs.first(where: { $0.id == assignment.job }) else { continue }
      ended += 1
      if let text = reply(job) {
        var report = success(assignment, text)
        if case .candidate = job.purpose, let logprob = Float(text) {
          report.outcome = .success(
            GenerationResult(
              text: text, tokens: [1], stop: .stopToken, promptTokens: 1, logprobs: [logprob]))
        }
        if job.purpose.isFineTuning, let student = Digest(hex: text) {
          report.outcome = .fineTuned(student: student)
        }
        perform(driver.say(.reports([report]), alice))
      } else {
        perform(driver.fail(assignment, on: alice))
      }
    }
  }

  private mutating func answer(_ request: Request) {
    switch request {
    case .buildDataset(let id):
      perform(driver.handle(.datasetBuilt(id, dataset: digest(5), samples: 1)))
    case .scoreEvaluation(let subject, let set, let iteration):
      let percent = scores.indices.contains(iteration) ? scores[iteration] : 1
      var score = EvaluationScore(
        subject: subject.rawValue, set: set, iteration: iteration, items: 200,
        correct: 2 * percent, categories: [])
      score.credits = (0..<score.items).map { $0 < score.correct ? 100 : 0 }
      perform(driver.handle(.evaluationScored(score)))
    case .lookUp, .recall, .writeManifest, .finish, .fail, .startAgain, .importInstructions, .probe:
      break
    }
  }
}
