import ClusterFixtures
import ComdCoordinatorCore
import ComdLabeling
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

/// A recipe with small inputs, on which it goes through all of its kinds of phase.
enum Scenario: CaseIterable, Sendable {
  /// The paper's loop, with pretraining, the judge's trial, a validation set and a benchmark.
  case paper
  case bootstrapping
  /// Under a limit, the augmentor writes lists, and completes the first pool and validation set.
  /// The verdict needs the judge.
  case lists
  /// The teacher writes instructions with their answers, and answers the user's together.
  case answerLists
  /// The teacher fails its trial of such lists, which leaves more requests than were planned.
  case failedAnswerLists
  /// More instructions than the teacher may answer.
  case candidates
  case taskWithVLM
  case taskWithClassifier
  case activeLearning
  /// From the first request to the certificate.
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
        method: "iterations: 2, scores: expected, preset: small-teacher")
    case .lists:
      try TinyInputs(
        instructions: 8, unusedImages: 32,
        method: "iterations: 2, max_teacher_requests: 240, scores: expected")
    case .answerLists, .failedAnswerLists:
      try TinyInputs(
        instructions: 12, perImage: 3, unusedImages: 20,
        method: "iterations: 2, max_teacher_requests: 100, answers_per_request: 6")
    case .candidates:
      try TinyInputs(
        instructions: 60, data: "validation_size: 0,",
        method: "iterations: 3, selection: margin, max_teacher_requests: 40")
    case .taskWithVLM:
      try TinyInputs(
        images: 70, isClassifier: false, limit: 50,
        method: "iterations: 2, selection: margin")
    case .taskWithClassifier:
      try TinyInputs(
        images: 70, isClassifier: true, limit: 50, method: "iterations: 2")
    case .activeLearning:
      try TinyInputs(
        images: 100, isClassifier: true, limit: 75,
        method: "iterations: 3, selection: margin")
    case .labeling:
      try TinyInputs(
        images: 360, isClassifier: true, limit: 1000,
        method: "iterations: 3, selection: margin")
    }
  }

  /// The kinds of phase in which workers compute results.
  var phasesWithJobs: [String] {
    switch self {
    case .paper, .lists:
      ["evaluating", "judging", "answering", "judge-check", "assessing", "augmenting"]
    case .bootstrapping: ["bootstrapping", "evaluating", "answering", "assessing", "augmenting"]
    case .answerLists, .failedAnswerLists: ["evaluating", "answering", "assessing", "augmenting"]
    case .candidates: ["evaluating", "answering", "assessing", "selecting"]
    case .taskWithVLM: ["evaluating", "answering", "selecting"]
    case .taskWithClassifier, .activeLearning: ["evaluating", "answering", "probing"]
    case .labeling: ["answering", "probing", "certifying"]
    }
  }

  /// Those in which a result is falsified, each in a run of its own.
  var phasesWithFaults: [String] { phasesWithJobs.suffix(trials(1, of: .max)) }

  func run(_ inputs: TinyInputs, seed: UInt64) throws -> MemoryRun {
    let run = try MemoryRun(inputs, workers(seed: seed))
    if self == .labeling { run.labeling = (ScriptedFolder(images: 360), agreement: 0.99) }
    return run
  }

  /// Some jobs of most arrays are quarantined.
  private func workers(seed: UInt64) -> Workers {
    let unreadable = TinyInputs.image(40)
    let reply: @Sendable (Job) -> GenerationResult? = { job in
      let isUnreadable = job.request.image == unreadable
      // A wrong list moves the validation questions after it to other indices.
      let mayFail = self != .lists || job.role == .augmentor || job.label.array == .teacherAnswers
      let fails = job.label.index == 3 && job.role != .judge && mayFail
      var result = job.plausibleResult
      // Only a reader can compare the answers to such questions.
      if self == .lists { result.text.replace("What word", with: "Where word") }
      if self == .failedAnswerLists, job.asksForPairs { result.text = "I cannot do that." }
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
    let run = try scenario.run(inputs, seed: 1)
    outcome = try await run.finish()
    events = run.events
  }

  func anotherRun(seed: UInt64) throws -> MemoryRun {
    // Otherwise it would find the instructions that an earlier run has written.
    if scenario == .bootstrapping {
      try FileManager.default.removeItem(atPath: inputs.settings.data.instructions)
    }
    return try scenario.run(inputs, seed: seed)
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

  /// The requests that a sound worker has been given although it had answered or failed at them. A
  /// certificate may try once more where the teacher has failed at a training image.
  fileprivate var repeated: [JobLabel] {
    let isCertified = phases.contains(.certifying)
    let jobs = computed.map(\.job).filter { job in
      let hasFailed = job.label.index == 3 || job.request.image == TinyInputs.image(40)
      return !(isCertified && job.label.array == .imageAnswers && hasFailed)
    }
    var seen: Set<Digest> = []
    return jobs.filter { !seen.insert($0.address).inserted }.map(\.label)
  }
}

@Suite("A recipe", .timeLimit(.minutes(20)))
struct ResumptionTests {
  @Test("does not depend on the order of results or on the window", arguments: Scenario.allCases)
  func order(scenario: Scenario) async throws {
    let reference = try await Reference(scenario)
    #expect(reference.outcome.ends(with: .allIterations), "\(reference.outcome.completion ?? "")")
    #expect(Set(reference.events.computed.map(\.phase.kind)) == Set(scenario.phasesWithJobs))
    #expect(reference.events.repeated == [])
    let isCertified = reference.outcome.labels?.certificates.map { $0.isMet && $0.drawn > 0 }
    #expect(isCertified == (scenario == .labeling ? [true] : nil))
    let completesFirstPool = [.lists, .answerLists, .failedAnswerLists].contains(scenario)
    #expect(reference.events.phases.contains(.augmenting(0)) == completesFirstPool)
    for (seed, window) in [(2, 3), (3, 4_096)] as [(UInt64, Int)] {
      let run = try reference.anotherRun(seed: seed)
      run.workers.window = window
      #expect(try await run.finish().differences(from: reference.outcome) == [], "\(window)")
      reference.expectSameWork(run)
    }
  }

  @Test("repeats nothing if it is killed after every write", arguments: Scenario.allCases)
  func interrupted(scenario: Scenario) async throws {
    let reference = try await Reference(scenario)
    let run = try reference.anotherRun(seed: 4)
    #expect(try await run.finish(killedAfter: 1).differences(from: reference.outcome) == [])
    reference.expectSameWork(run)
    // Each phase has at least been entered and left.
    #expect(run.starts > 2 * reference.events.phases.count)
  }

  /// The student's answers in `assessing` are streamed, so they are read as they arrive.
  @Test("replaces a wrong result that it has not read yet", arguments: Scenario.allCases)
  func unreadWrongResult(scenario: Scenario) async throws {
    let reference = try await Reference(scenario)
    for kind in scenario.phasesWithFaults where kind != "assessing" {
      let run = try reference.anotherRun(seed: 5)
      run.workers.fault = Fault(detection: .atOnce) { _, phase in phase.kind == kind }
      #expect(try await run.finish().differences(from: reference.outcome) == [], "\(kind)")
      #expect(run.events.falsified.count == 1 && run.events.repeated == [], "\(kind)")
    }
  }

  @Test(
    "stops after it has read a wrong result, and a clean run pays for no other result again",
    arguments: Scenario.allCases)
  func readWrongResult(scenario: Scenario) async throws {
    let reference = try await Reference(scenario)
    for kind in scenario.phasesWithFaults {
      let tainted = try reference.anotherRun(seed: 5)
      tainted.workers.fault = Fault(detection: .late) { _, phase in phase.kind == kind }
      for _ in 0..<2 {
        await #expect(throws: RunFailure.tainted(by: ["faulty"]), "\(kind)") {
          try await tainted.finish()
        }
      }
      let clean = try reference.anotherRun(seed: 6)
      _ = try RunStore(folder: clean.folder).importResults(from: tainted.folder)
      let outcome = try await clean.finish()
      if scenario == .labeling {
        // Its student also learns from the answers that the first run's certificate has paid for.
        #expect(outcome.labels?.certificates.map(\.isMet) == [true], "\(kind)")
      } else {
        #expect(outcome.differences(from: reference.outcome) == [], "\(kind)")
      }
      #expect(try tainted.store().ledger.known(clean.events.computedAddresses) == [], "\(kind)")
    }
  }

  @Test("corrects a classifier's imported answer about an image whose features were wrong")
  func wrongValidationFeatures() async throws {
    let inputs = try TinyInputs(images: 70, isClassifier: true)
    let sound = try MemoryRun(inputs)
    try await sound.finish()
    let evaluation = try #require(sound.events.jobs.last { $0.role == .student })

    // The training images' features are right, so the clean run fits the same classifier.
    let fault = Fault(detection: .late) { job, phase in
      phase == .probing(1) && job.request.image == evaluation.request.image
    }
    let tainted = try MemoryRun(inputs, Workers(fault: fault))
    await #expect(throws: RunFailure.self) { try await tainted.finish() }
    let clean = try MemoryRun(inputs)
    _ = try RunStore(folder: clean.folder).importResults(from: tainted.folder)
    try await clean.finish()
    let expected = try #require(try sound.store().result(of: evaluation.label))
    #expect(try clean.store().result(of: evaluation.label) == expected)
  }

  @Test("for labeling keeps the selections that it has made when its budget changes")
  func budget() async throws {
    let reference = try await Reference(.labeling)
    let ample = reference.inputs.settings.plannedRequestLimit
    let usedUp = reference.outcome.trainingImages.count { $0.iteration == 1 }

    // It is killed after every write. Only the starts that plan, select or certify have an ample
    // budget.
    let run = try reference.anotherRun(seed: 7)
    let outcome = try await run.finish(killedAfter: 1) { store in
      let phase = try store.phase()
      let isSelecting = try phase == .probing(phase.iteration ?? 0) && !store.hasSelected(in: phase)
      let isCertifying = [.predicting, .certifying, .finished].contains(phase)
      run.settings.method.maxTeacherRequests =
        try isSelecting || isCertifying || !store.hasFixedInputs() ? ample : usedUp
    }
    #expect(outcome.differences(from: reference.outcome) == [])
    reference.expectSameWork(run)

    // A selection that is still to be made follows the new budget, and is then final, too.
    let poor = try reference.anotherRun(seed: 8)
    try await poor.advance { try $0.phase() == .answering(2) }
    poor.settings.method.maxTeacherRequests = usedUp
    try await poor.advance { try $0.hasSelected(in: .probing(2)) }
    poor.settings.method.maxTeacherRequests = ample
    let stopped = try await poor.finish()
    #expect(stopped.ends(with: .enoughAnswers(afterIteration: 2)))
    #expect(stopped.trainingImages == reference.outcome.trainingImages.filter { $0.iteration <= 2 })
  }
}

extension RunStore {
  fileprivate func hasSelected(in phase: RunPhase) throws -> Bool {
    try fact("selection \(phase.iteration ?? 0)") != nil
  }
}
