import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("Fine-tuning by an external command")
struct ExternalFineTuningTests {
  private let plan = testPlan(TrainingID(iteration: 1)) { $0.epochs = 3 }
  private let student = TrainingExport(
    training: TrainingID(iteration: 1), model: digest(9), weights: digest(9))

  private func stored(_ jobs: [RestoredJob]) -> RestoredRun {
    RestoredRun(phase: .fineTuning, jobs: jobs, trainings: [RestoredTraining(planned: plan)])
  }

  /// It would reuse the results of any other job.
  private func configure(_ settings: inout MachineSettings) {
    settings.fineTuningCommand = "train"
    settings.reuse = true
  }

  private func driver(_ jobs: [RestoredJob] = []) -> Driver {
    Driver(resuming: stored(jobs), change: configure)
  }

  /// The job that a new run makes of the plan.
  private func firstJob() throws -> Job {
    var driver = Driver(instructions: 0, change: configure)
    return try #require(driver.handle(.trainingRequested(plan)).createdJobs.first)
  }

  private func join(_ worker: WorkerID, _ driver: inout Driver, fineTunes: Bool = true) -> [Effect]
  {
    var hello = testHello(worker)
    if fineTunes { hello.models.append(ExternalFineTuning.model) }
    return driver.say(.hello(hello), worker)
  }

  @Test("is one job with the plan's model, samples and arguments, whose result is the student")
  func request() throws {
    var driver = Driver(instructions: 0, change: configure)
    let planned = driver.handle(.trainingRequested(plan))
    #expect(planned.persisted.first == .trainingPlanned(plan) && planned.requests.isEmpty)
    let job = try #require((join(alice, &driver) + driver.beat(alice)).assignments(to: alice).first)
    let expected = ExternalFineTuning(
      student: baseStudent, samples: plan.dataset, command: "train", batch: 2, epochs: 3,
      learningRate: 1, seed: 0)
    #expect(job.request == .fineTuning(expected))
    let effects = driver.say(.reports([JobReport(job, .fineTuned(student: student.model))]), alice)
    #expect(effects.persisted.contains(.trainingFinished(student)))
    #expect(effects.requests == [.deliverStudent(student)])
  }

  @Test("is not used for pretraining")
  func pretraining() {
    var driver = Driver(instructions: 0, change: configure)
    #expect(driver.handle(.trainingRequested(testPlan(.pretraining))).createdJobs.isEmpty)
    #expect(driver.machine.training != nil)
  }

  @Test("is not begun again after a restart, even if it ends before the recipe asks for it")
  func restarted() throws {
    let job = try firstJob()
    let leased = RestoredJob(job: job, givenTo: ["alice"], failedOn: [], state: .leased(to: alice))
    let report = JobReport(
      job: job.id, attempt: 1, address: job.address, outcome: .fineTuned(student: student.model))
    for endsEarly in [false, true] {
      var driver = Driver(restored: stored([leased]), change: configure)
      _ = driver.handle(.phaseBegan(.fineTuning)) + join(alice, &driver)
      if endsEarly { _ = driver.say(.reports([report]), alice) }
      let effects = driver.handle(.trainingRequested(plan))
      #expect(effects.persisted.isEmpty)
      #expect(effects.requests == (endsEarly ? [.deliverStudent(student)] : []))
    }
  }

  @Test("aborts the run if its job is quarantined")
  func refused() throws {
    var driver = driver()
    var effects = join(alice, &driver) + driver.beat(alice)
    while let next = effects.assignments(to: alice).first { effects = driver.fail(next, on: alice) }
    #expect(effects.failure == .noUsableResults(driver.machine.summary))
    #expect(driver.machine.summary.quarantined == 1 && effects.requests.count == 1)
  }

  @Test("goes only to a capable worker, and returns to it after a temporary loss")
  func lost() throws {
    var driver = driver()
    _ = join(bob, &driver, fineTunes: false)
    #expect(driver.beat(bob).assignments(to: bob).isEmpty)
    let why = driver.machine.explain(.phase).description
    #expect(why.contains("no connected worker can fine-tune"), "\(why)")
    _ = join(alice, &driver)
    let job = try #require(driver.beat(alice).assignments(to: alice).first)
    _ = driver.beat(alice, holding: [job.job])
    // Alice is lost three times; each time, the other worker could have taken the job.
    _ = join(carol, &driver)
    for _ in 0..<3 {
      _ = driver.handle(.disconnected(alice))
      let meanwhile = driver.pass(.seconds(20), holding: [bob: [], carol: []])
      #expect(meanwhile.assignments(to: carol).isEmpty && meanwhile.assignments(to: bob).isEmpty)
      _ = join(alice, &driver)
      let back = driver.beat(alice, holding: [job.job])
      #expect(!back.messages(to: alice).contains(.cancel([job.job])))
    }
    let effects = driver.say(.reports([JobReport(job, .fineTuned(student: digest(9)))]), alice)
    #expect(effects.persisted.contains(.trainingFinished(student)))
  }

  @Test("goes to another worker if the lost one does not return")
  func gone() throws {
    var driver = driver()
    _ = join(alice, &driver)
    _ = join(carol, &driver)
    let job = try #require(driver.beat(alice).assignments(to: alice).first)
    _ = driver.beat(alice, holding: [job.job])
    _ = driver.handle(.disconnected(alice))
    #expect(driver.pass(.seconds(590), holding: [carol: []]).assignments(to: carol).isEmpty)
    #expect(!driver.pass(.seconds(30), holding: [carol: []]).assignments(to: carol).isEmpty)
  }

  @Test("is retried by a run that had quarantined it")
  func quarantined() throws {
    let job = try firstJob()
    var again = driver([
      RestoredJob(job: job, givenTo: ["alice"], failedOn: ["alice"], state: .quarantined)
    ])
    _ = join(alice, &again)
    #expect(again.beat(alice).assignments(to: alice).map(\.job) == [job.id])
  }
}
