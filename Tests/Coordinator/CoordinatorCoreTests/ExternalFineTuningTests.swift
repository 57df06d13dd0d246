import Domain
import TestSupport
import Testing

@testable import CoordinatorCore

@Suite("Fine-tuning by an external command")
struct ExternalFineTuningTests {
  private func driver(_ jobs: [RestoredJob] = []) -> Driver {
    let plan = TrainingPlan(
      training: TrainingID(iteration: 1), model: digest(200), dataset: digest(4),
      arguments: testSettings().finetune, stepsTotal: 9, checkpoint: nil)
    let training = RestoredTraining(
      plan: plan, attempt: 0, stepsCommitted: 0, lastTotals: nil, export: nil)
    return Driver(
      restored: RestoredRun(
        phase: .fineTuning(iteration: 1), instructions: testPool(1, 1), tuningIteration: [1],
        jobs: jobs, trainings: [training]),
      change: { $0.fineTuningCommand = "train" })
  }

  private func join(_ worker: WorkerID, _ driver: inout Driver, fineTunes: Bool = true) -> [Effect]
  {
    var hello = testHello(worker)
    if fineTunes { hello.models.append(ExternalFineTuning.model) }
    return driver.say(.hello(hello), worker)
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
    #expect(
      effects.persisted.contains { change in
        if case .trainingFinished(let export) = change { export.model == digest(9) } else { false }
      })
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
    var first = driver()
    _ = join(alice, &first)
    let job = try #require(first.beat(alice).assignments(to: alice).first)
    var again = driver([
      RestoredJob(
        job: Job(
          id: job.job, purpose: .fineTuning(iteration: 1), address: job.address,
          request: job.request),
        givenTo: ["alice"], failedOn: ["alice"], state: .quarantined)
    ])
    _ = join(alice, &again)
    #expect(again.beat(alice).assignments(to: alice).map(\.job) == [job.job])
  }
}
