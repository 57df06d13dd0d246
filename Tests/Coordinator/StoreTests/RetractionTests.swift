import ComdBlobStore
import ComdDomain
import ComdTasks
import TestSupport
import Testing

@testable import ComdStore

/// Worker a is the faulty one.
@Suite("A retraction")
struct RetractionTests {
  private let folder: TemporaryFolder
  private let store: RunStore
  private let distrust = Change.distrusted(worker: workerA.name)

  init() throws {
    folder = try TemporaryFolder()
    store = try RunStore(folder: folder.path)
  }

  private func plan(_ iteration: Int) -> TrainingPlan {
    TrainingPlan(
      training: TrainingID(iteration: iteration), model: Digest(hashing: [1]),
      dataset: Digest(hashing: [2]),
      arguments: TrainingArguments(learningRate: 1, trained: .all, seed: 1), stepsTotal: 9,
      checkpoint: nil)
  }

  private func finishTraining(_ iteration: Int) throws {
    let plan = plan(iteration)
    let export = TrainingExport(training: plan.training, model: plan.model, weights: plan.model)
    try store.commit([.trainingPlanned(plan), .trainingFinished(export)])
  }

  private func complete(_ job: Job, by worker: WorkerID) throws {
    try store.commit([.jobsCreated([job])] + done(job, by: worker))
  }

  private func quarantine(_ job: Job, failedOn worker: WorkerID) throws {
    let failure = JobOutcome.failure(.promptTooLong(tokens: 9, limit: 8))
    let report = JobReport(job: job.id, attempt: 1, address: job.address, outcome: failure)
    try store.commit([
      .jobsCreated([job]), .leased(job.id, attempt: 1, to: worker), .failed(report, from: worker),
      .quarantined(job.id),
    ])
  }

  private func states(_ indices: ClosedRange<Int>) throws -> [StoredJob.State?] {
    try store.jobs(labeled: indices.map { items[$0] }).map { $0?.state }
  }

  /// The number of rows in each table that a retraction may delete from.
  private func rowCounts() throws -> Set<Int> {
    try store.read { db in try Set(derivedTables.map { try db.count("SELECT count(*) FROM \($0)") })
    }
  }

  @Test("deletes the decisions and records since the last finished training run, and no others")
  func derivedRows() throws {
    for number in 1...3 {
      try store.write(records(number), knownRetractions: 0)
      try store.setDecision("decision \(number)", number, knownRetractions: 0)
      if number < 3 { try finishTraining(number) }
    }
    try complete(job(1), by: workerA)
    #expect(try rowCounts() == [3])
    try store.commit([distrust])
    #expect(try rowCounts() == [2])
    #expect(try (1...3).map { try store.decision("decision \($0)") as Int? } == [1, 2, nil])
    #expect(try store.trainingImages().map(\.number) == [1, 2])
    #expect(try store.evaluations().map(\.iteration) == [1, 2])
    // The index of words has lost the instruction, too.
    let found = "SELECT count(*) FROM question_words WHERE question_words MATCH 'question'"
    #expect(try store.read { try $0.count(found) } == 2)
  }

  @Test("covers every table that has the column after_training")
  func tables() throws {
    let names = try store.read { db in
      try db.rows(
        """
        SELECT t.name FROM sqlite_master t JOIN pragma_table_info(t.name) c
        WHERE t.type = 'table' AND c.name = 'after_training'
        """
      ) { try $0.text(0) }
    }
    #expect(Set(names) == Set(derivedTables))
  }

  @Test("keeps the run's fixed inputs")
  func inputs() throws {
    try store.fixInputs([.instructions([instruction(1)], iteration: 1)])
    try store.write([.instructions([instruction(2)], iteration: 1)], knownRetractions: 0)
    try complete(job(1), by: workerA)
    try store.commit([distrust])
    #expect(try store.instructions(iteration: 1) == [instruction(1)])
    #expect(try store.hasFixedInputs())
  }

  @Test("discards the jobs since the last finished training run, but keeps their valid results")
  func derivedJobs() throws {
    let jobs = (1...5).map { job($0) }
    try complete(jobs[0], by: workerB)
    try finishTraining(1)
    try complete(jobs[1], by: workerA)
    try complete(jobs[2], by: workerB)
    try store.commit([
      .jobsCreated([jobs[3], jobs[4]]), .leased(jobs[4].id, attempt: 1, to: workerB),
    ])
    try store.commit([distrust])
    #expect(try states(1...5) == [.done(answer(jobs[0])), nil, nil, nil, nil])
    #expect(try store.endedIndices(of: items) == [1])
    #expect(try store.ledger.known(jobs.map(\.address)) == [jobs[0].address, jobs[2].address])
    let restored = try store.restore()
    #expect(restored.jobs.isEmpty && restored.jobsDone == 0 && restored.jobsCreated == 5)
  }

  @Test("marks the worker's earlier results, which are hidden until a recipe asks for them again")
  func earlierJobs() throws {
    let first = job(1)
    var equal = first
    equal.id = JobID(2)
    equal.label = items[2]
    try complete(first, by: workerA)
    try store.commit([.jobsCreated([equal]), .reused(equal.id, address: equal.address)])
    try finishTraining(1)
    try store.commit([distrust])
    #expect(try states(1...2) == [.retracted, .retracted])
    #expect(try store.endedIndices(of: items).isEmpty)
    #expect(try store.result(of: first.label) == nil && store.results(of: items).isEmpty)
    #expect(try store.read { try $0.answers(in: items) }.isEmpty)
    #expect(try store.results(of: items, evenRetracted: true)[1] == answer(first))
    let counts = try #require(try store.report(run: "run").jobs)
    #expect(counts.accepted == 1 && counts.reused == 1 && counts.lost == 0)
    #expect(try store.ledger.known([first.address]).isEmpty)

    var again = first
    again.id = JobID(3)
    try store.discard([first.id])
    try complete(again, by: workerB)
    #expect(try states(1...2) == [.done(answer(again)), .retracted])
    #expect(try store.endedIndices(of: items) == [1])
  }

  @Test("keeps a quarantine that another worker has given a reason for, to be checked again")
  func quarantines() throws {
    try quarantine(job(1), failedOn: workerA)
    try finishTraining(1)
    try quarantine(job(2), failedOn: workerA)
    try quarantine(job(3), failedOn: workerB)
    try complete(job(4), by: workerA)
    try store.commit([distrust])
    #expect(try states(1...3) == [.quarantined, nil, .quarantined])
    // The third label may stand for another request now, so a recipe must not skip it.
    #expect(try store.endedIndices(of: items) == [1])
  }

  @Test("voids the unfinished training run, with its steps and checkpoints")
  func training() throws {
    let unfinished = plan(2).training
    let totals = StepTotals(loss: 1, tokens: 1, sumOfSquares: 1, attempt: 4)
    try finishTraining(1)
    try complete(job(1), by: workerA)
    try store.commit([
      .trainingPlanned(plan(2)), .attemptOpened(unfinished, attempt: 4),
      .stepCommitted(unfinished, step: 0, totals),
      .checkpointed(unfinished, TrainingCheckpoint(step: 1, state: Digest(hashing: [9]))), distrust,
    ])
    let trainings = try store.trainings()
    #expect(trainings.map(\.isVoid) == [false, true])
    #expect(trainings[1].plan == plan(2) && trainings[1].stepsCommitted == 0)
    #expect(trainings[1].attempt == 4, "an attempt number is never used again")
    try store.commit([.trainingPlanned(plan(2))])
    #expect(try store.trainings().map(\.isVoid) == [false, false])
  }

  @Test("does not happen if another worker has confirmed all of the worker's results")
  func confirmed() throws {
    let job = job(1)
    let second = JobReport(
      job: job.id, attempt: 2, address: job.address, outcome: .success(answer(job)))
    try complete(job, by: workerA)
    try store.setDecision("kept", 1, knownRetractions: 0)
    try store.commit([.duplicate(second, from: workerB, equal: true), distrust])
    #expect(try store.retractions() == 0)
    #expect(try store.decision("kept") == 1)
    #expect(try states(1...1) == [.done(answer(job))])
    #expect(try store.value(revokedWorkersFact) == [workerA.name])
  }

  @Test("refuses the writes of a recipe that does not know of it")
  func fence() throws {
    try complete(job(1), by: workerA)
    try store.commit([distrust])
    #expect(try store.retractions() == 1)
    #expect(throws: ResultsRetracted.self) { try store.setDecision("a", 1, knownRetractions: 0) }
    #expect(throws: ResultsRetracted.self) { try store.write(records(1), knownRetractions: 0) }
    #expect(try rowCounts() == [0])
    try store.setDecision("a", 1, knownRetractions: 1)
    try store.write(records(1), knownRetractions: 1)
    #expect(try rowCounts() == [1])
  }
}
