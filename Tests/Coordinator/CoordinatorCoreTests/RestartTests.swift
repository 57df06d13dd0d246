import ChatTemplates
import CoordinatorCore
import Distillation
import Domain
import TestSupport
import Testing

@Suite("A restarted coordinator")
struct RestartTests {
  private func restored(_ state: RestoredJob.State) -> RestoredRun {
    let prompt = testSettings().prompts.answer(
      [.user("question 0", images: [digest(0)])], in: .plain)
    let request = GenerationRequest(
      model: digest(100), prompt: prompt, sampling: Sampling(temperature: 0, maxTokens: 1, seed: 1))
    let job = Job(
      id: JobID(1), purpose: .teacherAnswer(InstructionID(1)),
      address: testAddress(.generation(request)),
      request: .generation(request))
    return RestoredRun(
      phase: .answering(iteration: 1), instructions: testPool(1, 1), tuningIteration: [1],
      jobs: [RestoredJob(job: job, givenTo: ["carol", "alice"], failedOn: [], state: state)],
      jobsCreated: 7)
  }

  @Test("resends a worker its leased jobs as the same attempt, and does not reassign them")
  func lease() {
    var driver = Driver(restored: restored(.leased(to: alice)))
    _ = driver.join(bob)
    #expect(driver.beat(bob).assignments(to: bob).isEmpty)
    #expect(driver.join(alice).assignments(to: alice).map(\.attempt) == [2])
    #expect(driver.beat(alice, holding: [JobID(1)]).messages(to: alice).isEmpty)
  }

  @Test("leaves a job with the worker that awaits the endpoint's reply, and pays only once")
  func served() {
    var input = testInput()
    input.served = [input.teacher]
    var driver = Driver(restored: restored(.leased(to: alice)), input: input)
    var hello = testHello(alice)
    hello.served = [input.teacher]
    #expect(driver.say(.hello(hello), alice).assignments(to: alice).isEmpty)
    #expect(driver.beat(alice, holding: [JobID(1)]).messages(to: alice).isEmpty)
  }

  @Test("acknowledges no result and cancels no job until it has restored its jobs")
  func early() throws {
    var machine = RunMachine(
      settings: testSettings(), restored: restored(.leased(to: alice)), address: testAddress,
      at: .zero)
    _ = machine.handle(.received(.hello(testHello(alice)), from: alice), at: .zero)
    let report = JobReport(
      job: JobID(1), attempt: 2, address: digest(1), outcome: .failure(.outOfMemory("")))
    let heartbeat = Heartbeat(
      sequence: 1, holding: [JobID(1)], credit: 1, busyMilliseconds: 0, training: nil,
      trainingStatus: nil)
    for message in [WorkerMessage.reports([report]), .heartbeat(heartbeat)] {
      #expect(machine.handle(.received(message, from: alice), at: .zero).messages(to: alice) == [])
    }
    let read = machine.handle(.prepared(testInput(), pool: []), at: .zero)
    #expect(read.assignments(to: alice).map(\.attempt) == [2])
  }

  @Test("ends a lease when its worker does not return")
  func expired() {
    var driver = Driver(restored: restored(.leased(to: alice)))
    _ = driver.join(bob)
    let effects = driver.pass(.seconds(13), holding: [bob: []])
    #expect(effects.assignments(to: bob).map(\.attempt) == [3])
  }

  @Test("asks unknown senders for a new hello")
  func unknown() {
    var driver = Driver(restored: restored(.open))
    #expect(driver.beat(alice).messages(to: alice) == [.helloWanted])
  }

  @Test("moves to the next phase when all jobs had ended, with new job numbers")
  func continues() {
    var run = restored(.open)
    run.ended = run.jobs.map { EndedJob(id: $0.job.id, purpose: $0.job.purpose, text: "a") }
    run.jobs = []
    var driver = Driver(restored: run) { $0.finetune.epochs = 0 }
    #expect(driver.machine.phase == .fineTuning(iteration: 1))
    let effects = driver.handle(
      .datasetBuilt(TrainingID(iteration: 1), dataset: digest(1), samples: 1))
    let created = effects.persisted.compactMap {
      if case .jobsCreated(let jobs) = $0 { jobs } else { nil }
    }.flatMap { $0 }
    #expect(created.map(\.id) == [JobID(8)])
  }

  @Test("creates the missing jobs, and none twice", arguments: [2, 4_096])
  func rest(askedAhead: Int) throws {
    var driver = Driver(
      restored: {
        var run = restored(.open)
        run.instructions = testPool(9, 1)
        run.tuningIteration = Array(repeating: 1, count: 9)
        run.ended = [
          EndedJob(id: JobID(2), purpose: .teacherAnswer(InstructionID(3)), text: "a")
        ]
        return run
      }()
    ) { $0.limits.askedAheadMax = askedAhead }
    var asked: [Prompt] = []
    var queue = (driver.join(alice) + driver.beat(alice, credit: 3)).assignments(to: alice)
    while let next = queue.popLast() {
      asked.append(next.request.generation?.prompt ?? Prompt([]))
      queue += driver.report(next, "a", from: alice).assignments(to: alice)
    }
    let missing = [0, 1, 3, 4, 5, 6, 7, 8].map { place in
      testSettings().prompts.answer([.user("question \(place)", images: [digest(0)])], in: .plain)
    }
    #expect(asked.count == 8 && Set(asked) == Set(missing))
  }

  @Test("requests the report again if the run had finished")
  func finished() {
    var run = restored(.open)
    run.phase = .finished
    run.jobs = []
    var machine = RunMachine(
      settings: testSettings(), restored: run, address: testAddress, at: .zero)
    let effects = machine.handle(.prepared(testInput(), pool: []), at: .zero)
    #expect(effects.requests == [.finish(.allIterations)])
  }
}
