import ComdMessages
import ComdSharedSteps
import TestSupport
import Testing

@testable import ComdStore

/// Worker a is the faulty one.
@Suite("The exclusion of a faulty worker")
struct ExclusionTests {
  private let folder: TemporaryFolder
  private let store: RunStore
  private let distrust = Change.distrusted(worker: workerA.name)

  init() throws {
    folder = try TemporaryFolder()
    store = try RunStore(folder: folder.path("run"))
  }

  private func complete(_ job: Job, by worker: WorkerID) throws {
    try store.commit([.jobsCreated([job])] + done(job, by: worker))
  }

  private func states(_ indices: ClosedRange<Int>) throws -> [StoredJob.State?] {
    try store.jobs(labeled: indices.map { items[$0] }).map { $0?.state }
  }

  @Test("removes its results that nothing has read, and keeps all other jobs and facts")
  func unused() throws {
    let jobs = (1...5).map { job($0) }
    var equal = jobs[1]
    equal.id = JobID(6)
    equal.label = items[6]
    try complete(jobs[0], by: workerB)
    try store.commit([.resultsUsed(throughJob: jobs[0].id)])
    try store.setValue("kept", 1)
    try complete(jobs[1], by: workerA)
    try complete(jobs[2], by: workerB)
    try store.commit([
      .jobsCreated([jobs[3], jobs[4], equal]), .leased(jobs[3].id, attempt: 1, to: workerA),
      .leased(jobs[4].id, attempt: 1, to: workerB), .reused(equal.id, address: equal.address),
      distrust,
    ])
    #expect(
      try states(1...6)
        == [.done(answer(jobs[0])), nil, .done(answer(jobs[2])), .unfinished, .unfinished, nil])
    #expect(try store.ledger.known(jobs.map(\.address)) == [jobs[0].address, jobs[2].address])
    let restored = try store.restore()
    #expect(
      restored.taintedBy.isEmpty && restored.jobs.map(\.state) == [.open, .leased(to: workerB)])
    #expect(try store.value("kept") == 1)
    #expect(try store.value(revokedWorkersFact) == [workerA.name])
    #expect(try store.report(run: "run").jobs?.lost == 0)
  }

  @Test(
    "taints the run for good if its results or gradients are used",
    arguments: [
      .resultsUsed(throughJob: JobID(1)), .phase(RunPhase("next"), firstJob: JobID(3)),
      .gradientsUsed(from: [workerA.name]),
    ] as [Change])
  func used(use: Change) throws {
    try complete(job(1), by: workerA)
    try complete(job(2), by: workerB)
    try store.commit([use])
    try store.commit([distrust])
    try store.setRevoked(workerA.name, false)
    store.close()
    #expect(try RunStore(folder: store.folder).restore().taintedBy == [workerA.name])

    let clean = try RunStore(folder: folder.path("clean"))
    #expect(try clean.importResults(from: store.folder) == 1)
    #expect(try clean.ledger.known([job(1).address, job(2).address]) == [job(2).address])
    #expect(try clean.taintingWorkers().isEmpty)
  }

  @Test("removes nothing and stops nothing if another worker has confirmed all of its results")
  func confirmed() throws {
    let job = job(1)
    let second = JobReport(
      job: job.id, attempt: 2, address: job.address, outcome: .success(answer(job)))
    try complete(job, by: workerA)
    try store.commit([
      .duplicate(second, from: workerB, equal: true), .resultsUsed(throughJob: job.id),
      .gradientsUsed(from: [workerB.name]), distrust,
    ])
    #expect(try store.taintingWorkers().isEmpty)
    #expect(try states(1...1) == [.done(answer(job))])
  }

  @Test("does not count a result that the worker has only repeated itself as confirmed")
  func repeated() throws {
    let job = job(1)
    let second = JobReport(
      job: job.id, attempt: 2, address: job.address, outcome: .success(answer(job)))
    let restarted = WorkerID(name: workerA.name, incarnation: 2)
    try complete(job, by: workerA)
    try store.commit([
      .duplicate(second, from: restarted, equal: true), .resultsUsed(throughJob: job.id), distrust,
    ])
    #expect(try store.taintingWorkers() == [workerA.name])
  }
}
