import ClusterFixtures
import ComdTasks
import ComdDistillation
import ComdDomain
import ComdSettings
import ComdStore
import Foundation
import Testing

@testable import ComdRecipes

/// A recipe with small inputs, on which it goes through all of its kinds of phase.
enum Scenario: CaseIterable, Sendable {
  /// The paper's loop, with pretraining, the judge's trial, a validation set and a benchmark.
  case paper
  case bootstrapping
  /// Under a limit, the augmentor writes lists, and completes the first pool and validation set.
  /// The verdict needs the judge.
  case lists
  /// More instructions than the teacher may answer.
  case candidates
  case taskWithVLM
  /// The classifier's encoder is fine-tuned in each iteration.
  case taskWithClassifier
  case activeLearning
  /// The run that trains the student of `comd label`.
  case labeling

  func inputs() throws -> TinyInputs {
    switch self {
    case .paper:
      try TinyInputs(
        instructions: 16, data: "captions: captions.json, validation_size: 2,",
        method: "iterations: 2, preset: paper",
        extra: "evaluate: [ { name: exact-match, path: benchmark.jsonl } ]")
    case .bootstrapping:
      try TinyInputs(
        bootstrapping: 3, perImage: 2,
        method: "iterations: 2, judged_answers: all, instructions_per_request: 1, sources: random")
    case .lists:
      try TinyInputs(
        instructions: 8, unusedImages: 32,
        method: "iterations: 2, max_teacher_requests: 240, judged_answers: all, sources: difficult")
    case .candidates:
      try TinyInputs(
        instructions: 60, data: "validation_size: 0,",
        method: "iterations: 3, selection: margin, max_teacher_requests: 40")
    case .taskWithVLM:
      try TinyInputs(
        images: 70, isClassifier: false, task: "max_teacher_requests: 50",
        method: "iterations: 2, selection: margin")
    case .taskWithClassifier:
      try TinyInputs(
        images: 70, isClassifier: true, task: "max_teacher_requests: 50", method: "iterations: 2",
        extra: "finetune: { trainable: all }")
    case .activeLearning:
      try TinyInputs(
        images: 100, isClassifier: true, task: "max_teacher_requests: 75",
        method: "iterations: 3, selection: margin")
    case .labeling:
      try TinyInputs(
        images: 360, isClassifier: true, task: "max_teacher_requests: 1000, agreement: 0.997",
        method: "iterations: 3, selection: margin")
    }
  }

  /// The kinds of phase in which workers compute results.
  var phasesWithJobs: [String] {
    switch self {
    case .paper: ["evaluating", "answering", "judge-check", "assessing", "augmenting"]
    case .lists: ["evaluating", "judging", "answering", "judge-check", "assessing", "augmenting"]
    case .bootstrapping: ["bootstrapping", "answering", "assessing", "augmenting"]
    case .candidates: ["answering", "selecting"]
    case .taskWithVLM: ["evaluating", "answering", "selecting"]
    case .taskWithClassifier, .activeLearning: ["evaluating", "answering", "probing"]
    case .labeling: ["answering", "probing"]
    }
  }

  /// When a wrong result from a kind of phase is retracted.
  func detections(in kind: String) -> [Fault.Detection] {
    // The first instructions are the user's file once they are written: see docs/scheduling.md.
    if kind == RunPhase.bootstrapping.kind { return [.atOnce, .betweenCalls] }
    return switch self {
    case .paper, .activeLearning: [.atOnce, .betweenCalls, .afterNextWrite, .late]
    case .candidates, .taskWithVLM, .taskWithClassifier: [.betweenCalls, .afterNextWrite, .late]
    // These share the code of their phases with `paper` and `activeLearning`.
    case .bootstrapping, .labeling: [.late]
    case .lists: kind == "augmenting" ? [.atOnce, .betweenCalls, .afterNextWrite, .late] : [.late]
    }
  }

  /// Some jobs of most arrays are quarantined.
  func workers(seed: UInt64) -> Workers {
    let unreadable = TinyInputs.image(40)
    let reply: @Sendable (Job) -> GenerationResult? = { job in
      let isUnreadable = job.request.image == unreadable
      // A wrong list moves the validation questions after it to other indices.
      let mayFail = self != .lists || job.role == .augmentor || job.label.array == .teacherAnswers
      let fails = job.label.index == 3 && job.role != .judge && mayFail
      var result = job.plausibleResult
      // Only a reader can compare the answers to such questions.
      if self == .lists { result.text.replace("What word", with: "Where word") }
      return isUnreadable || fails ? nil : result
    }
    return Workers(reply: reply, window: self == .labeling ? 128 : 16, seed: seed)
  }
}

/// A run that nothing has disturbed.
private struct Reference {
  let scenario: Scenario
  let inputs: TinyInputs
  let outcome: Outcome
  let events: History.Events

  init(_ scenario: Scenario) async throws {
    self.scenario = scenario
    inputs = try scenario.inputs()
    let run = try MemoryRun(inputs, scenario.workers(seed: 1))
    outcome = try await run.finish()
    events = run.events
  }

  func anotherRun(seed: UInt64) throws -> MemoryRun {
    // Otherwise it would find the instructions that an earlier run has written.
    if scenario == .bootstrapping {
      try FileManager.default.removeItem(atPath: inputs.settings.data.instructions)
    }
    return try MemoryRun(inputs, scenario.workers(seed: seed))
  }

  /// Expects that a run has created, computed and trained the same as this one, and all of it once.
  func expectSameWork(_ run: MemoryRun) {
    #expect(run.events.phases == events.phases)
    #expect(run.events.plans == events.plans)
    #expect(Set(run.events.jobs.map(\.label)) == Set(events.jobs.map(\.label)))
    #expect(run.events.jobs.count == events.jobs.count)
    #expect(run.events.computedAddresses.sorted() == events.computedAddresses.sorted())
  }
}

extension History.Events {
  fileprivate var computedAddresses: [Digest] { computed.map(\.job.address) }

  /// The requests that a sound worker has been given although it had answered or failed at them.
  fileprivate var repeated: [JobLabel] {
    var seen: Set<Digest> = []
    return computed.filter { !seen.insert($0.job.address).inserted }.map(\.job.label)
  }
}

@Suite("A recipe", .timeLimit(.minutes(5)))
struct ResumptionTests {
  @Test("does not depend on the order of results or on the window", arguments: Scenario.allCases)
  func order(scenario: Scenario) async throws {
    let reference = try await Reference(scenario)
    #expect(reference.outcome.ends(with: .allIterations), "\(reference.outcome.completion ?? "")")
    #expect(Set(reference.events.computed.map(\.phase.kind)) == Set(scenario.phasesWithJobs))
    #expect(reference.events.repeated == [])
    #expect(reference.events.phases.contains(.augmenting(0)) == (scenario == .lists))
    for (seed, window) in [(2, 3), (3, 4_096)] as [(UInt64, Int)] {
      let run = try reference.anotherRun(seed: seed)
      run.workers.window = window
      #expect(try await run.finish().differences(from: reference.outcome) == [], "\(window)")
      reference.expectSameWork(run)
    }
  }

  /// `budget` does the same for labeling.
  @Test(
    "repeats nothing if it is killed after every write",
    arguments: Scenario.allCases.filter { $0 != .labeling })
  func interrupted(scenario: Scenario) async throws {
    let reference = try await Reference(scenario)
    let run = try reference.anotherRun(seed: 4)
    #expect(try await run.finish(killedAfter: 1).differences(from: reference.outcome) == [])
    reference.expectSameWork(run)
    // Each phase has at least been entered and left.
    #expect(run.starts > 2 * reference.events.phases.count)
  }

  @Test("recovers from a wrong result in every kind of phase", arguments: Scenario.allCases)
  func retracted(scenario: Scenario) async throws {
    let reference = try await Reference(scenario)
    for kind in scenario.phasesWithJobs {
      for detection in scenario.detections(in: kind) {
        let run = try reference.anotherRun(seed: 5)
        run.workers.fault = Fault(detection: detection) { _, phase in phase.kind == kind }
        let outcome = try await run.finish()
        #expect(outcome.differences(from: reference.outcome) == [], "\(kind), \(detection)")
        #expect(run.events.repeated == [], "\(kind), \(detection)")
        #expect(try run.store().retractions() > 0, "\(kind), \(detection)")
      }
    }
  }

  @Test(
    "recovers from wrong results while it is killed again and again",
    arguments: [Scenario.paper, .lists])
  func retractedAndInterrupted(scenario: Scenario) async throws {
    let reference = try await Reference(scenario)
    let run = try reference.anotherRun(seed: 6)
    run.workers.fault = Fault(detection: .late) { _, _ in true }
    #expect(try await run.finish(killedAfter: 3).differences(from: reference.outcome) == [])
    #expect(run.events.repeated == [])
    #expect(try run.store().retractions() > 1)
  }

  @Test(
    "keeps a finished training run, and asks again for its wrong answer before the next one",
    arguments: [Scenario.candidates, .taskWithVLM])
  func retractedAfterTraining(scenario: Scenario) async throws {
    let inputs = try scenario.inputs()
    func run(_ fault: Fault?) async throws -> MemoryRun {
      let run = try MemoryRun(inputs, Workers(fault: fault))
      // Otherwise the first student would select other training data.
      run.settings.method.selection = .random
      try await run.finish()
      return run
    }
    let sound = try await run(nil)
    let disturbed = try await run(
      Fault(detection: .afterTraining) { _, phase in phase == .answering(1) })
    let right = sound.events.plans
    let plans = disturbed.events.plans
    try #require(plans.map(\.training) == right.map(\.training))
    #expect(plans[0].dataset != right[0].dataset)
    #expect(plans[1].dataset == right[1].dataset)
    let wrong = try #require(disturbed.events.falsified.first)
    let again = disturbed.events.computed.filter { $0.job.address == wrong.address }
    #expect(again.map(\.phase) == [.answering(2)])
    #expect(disturbed.events.repeated == [])
  }

  @Test("says in its verdict that it has trained on a wrong answer, even after replacing that")
  func replacedAfterTraining() async throws {
    let fault = Fault(detection: .afterTraining) { _, phase in phase == .answering(1) }
    let run = try MemoryRun(Scenario.taskWithVLM.inputs(), Workers(fault: fault))
    let verdict = try #require(try await run.finish().verdict)
    #expect(verdict.notes.contains { $0.contains("later found faulty") })
  }

  @Test("corrects a classifier's answer about a validation image whose features were wrong")
  func retractedValidationFeatures() async throws {
    let inputs = try TinyInputs(images: 70, isClassifier: true, task: "")
    let sound = try MemoryRun(inputs)
    try await sound.finish()
    let evaluation = try #require(sound.events.jobs.last { $0.role == .student })

    // The training images' features are right, so the second fit gives the same classifier.
    let fault = Fault(detection: .late) { job, phase in
      phase == .probing(1) && job.request.image == evaluation.request.image
    }
    let disturbed = try MemoryRun(inputs, Workers(fault: fault))
    try await disturbed.finish()
    #expect(try disturbed.store().retractions() == 1)
    let expected = try #require(try sound.store().result(of: evaluation.label))
    #expect(try disturbed.store().result(of: evaluation.label) == expected)
  }

  @Test("warns if it keeps first instructions that a faulty worker may have written")
  func retractedAfterBootstrapping() async throws {
    for detection in [Fault.Detection.atOnce, .afterTraining] {
      let fault = Fault(detection: detection) { _, phase in phase == .bootstrapping }
      let run = try MemoryRun(Scenario.bootstrapping.inputs(), Workers(fault: fault))
      try await run.finish()
      let hasWarned = run.said.lines.contains { $0.contains("a faulty worker may have written") }
      #expect(hasWarned == (detection == .afterTraining))
    }
  }

  @Test("compares its students on the same validation items if a retraction adds an answer")
  func pairedAfterRetraction() async throws {
    let invalid = GenerationResult(saying: "neither")
    let fault = Fault(detection: .afterTraining, result: invalid) { job, phase in
      phase == .evaluating(0) && job.role == .teacher
    }
    let run = try MemoryRun(Scenario.taskWithVLM.inputs(), Workers(fault: fault))
    let students = try await run.finish().scores.filter { $0.credits != nil }
    try #require(students.count == 3)
    #expect(students[1].items == students[0].items + 1)
    #expect(students[1].credits?.count == students[0].credits?.count)
  }

  @Test("publishes no answer that is retracted after the last training run")
  func retractedAtTheEnd() async throws {
    let run = try MemoryRun(TinyInputs(images: 70, isClassifier: false, task: ""))
    // The worker gives a wrong reply as the teacher and as the student before fine-tuning.
    run.workers.fault = Fault(detection: .afterTraining) { _, phase in
      phase == .evaluating(0) || phase == .answering(1)
    }
    let outcome = try await run.finish()
    let store = try run.store()
    let wrong = run.events.falsified
    try #require(wrong.count == 3)
    let taught = try #require(wrong.first { $0.label.array == .imageAnswers })
    let image = try #require(outcome.trainingImages.first { $0.number == taught.label.index })

    let answers = try #require(try RunAnswers.read(from: store))
    #expect(answers.training.filter { $0.teacher == nil }.map(\.name) == [image.name])
    let table = try String(contentsOfFile: run.folder + "/review.csv", encoding: .utf8)
    #expect(table.contains("\"training\"") && !table.contains("\"\(image.name)\""))
    #expect(outcome.verdict?.notes.contains { $0.contains("later found faulty") } == true)
    // The verdict needs the replies about the validation set, so they are computed again.
    for job in wrong where job.id != taught.id {
      #expect(try store.result(of: job.label) == job.plausibleResult)
    }
    #expect(run.events.repeated == [])
  }

  @Test("for labeling keeps the selections that it has made when its budget changes")
  func budget() async throws {
    let reference = try await Reference(.labeling)
    let ample = try #require(reference.inputs.settings.task).maxTeacherRequests
    let usedUp = reference.outcome.trainingImages.count { $0.iteration == 1 }

    // It is killed after every write. Only the starts that plan or select have an ample budget.
    let run = try reference.anotherRun(seed: 7)
    let outcome = try await run.finish(killedAfter: 1) { store in
      let phase = try store.phase()
      let isSelecting = try phase == .probing(phase.iteration ?? 0) && !store.hasSelected(in: phase)
      run.settings.task?.maxTeacherRequests =
        try isSelecting || !store.hasFixedInputs() ? ample : usedUp
    }
    #expect(outcome.differences(from: reference.outcome) == [])
    reference.expectSameWork(run)

    // A selection that is still to be made follows the new budget, and is then final, too.
    let poor = try reference.anotherRun(seed: 8)
    try await poor.advance { try $0.phase() == .answering(2) }
    poor.settings.task?.maxTeacherRequests = usedUp
    try await poor.advance { try $0.hasSelected(in: .probing(2)) }
    poor.settings.task?.maxTeacherRequests = ample
    let stopped = try await poor.finish()
    #expect(stopped.ends(with: .enoughAnswers(afterIteration: 2)))
    #expect(stopped.trainingImages == reference.outcome.trainingImages.filter { $0.iteration <= 2 })
  }
}

extension RunStore {
  private struct Anything: Decodable {
    init(from decoder: any Decoder) {}
  }

  fileprivate func hasSelected(in phase: RunPhase) throws -> Bool {
    try decision("selection \(phase.iteration ?? 0)") as Anything? != nil
  }
}
