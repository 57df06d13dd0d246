import ComdBlobStore
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Foundation
import Testing

@testable import ComdSharedSteps
@testable import ComdStore

@Suite("The report's statistics")
struct ReportCountingTests {
  private func withStore(_ body: (RunStore) throws -> Void) throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let store = try RunStore(folder: folder)
    try body(store)
    store.close()
  }

  @Test("keep the revoked workers, each once")
  func revoked() throws {
    try withStore { store in
      for (name, isRevoked) in [("x", false), ("b", true), ("a", true), ("a", true), ("c", true)] {
        try store.setRevoked(name, isRevoked)
      }
      try store.setRevoked("b", false)
      #expect(try store.value(revokedWorkersFact) == ["a", "c"])
    }
  }

  @Test(
    "count each attempt's cost once, by phase and model, with the workers' connected time")
  func costs() throws {
    try withStore { store in
      let start = Date(timeIntervalSince1970: 1_700_000_000)
      func begin(_ phase: RunPhase, after seconds: Double) throws {
        let event = HistoryEvent(
          at: start + seconds, kind: HistoryEvent.phase, subject: phase.name, words: "")
        try store.commit([.phase(phase, firstJob: JobID(1))], history: [event], at: start + seconds)
      }
      var cost = WorkCost()
      cost.tokensRead = 10
      cost.tokensWritten = WorkCost.countRange.upperBound
      let jobs = [
        job(1, JobArray.studentAnswers(iteration: 1)[1]),
        job(2, JobArray.judgments(iteration: 1, order: .teacherFirst, attempt: 1)[1]),
        job(3, JobArray.judgments(iteration: 1, order: .studentFirst, attempt: 1)[1]),
      ]
      let results = jobs.map { job in
        Change.accepted(
          JobReport(
            job: job.id, attempt: 1, address: job.address, outcome: .success(answer(job)),
            cost: cost), from: workerA)
      }
      let steps = [1, 2, 2].map { Change.stepCost(TrainingID(iteration: 1), attempt: $0, cost) }
      try store.commit([.workerJoined(workerA, kernelSet: "x")], at: start)
      try begin(.fineTuning(1), after: 10)
      try store.commit(steps + [.workerJoined(workerB, kernelSet: "x")], at: start + 25)
      try begin(.assessing(1), after: 30)
      try store.commit([.jobsCreated(jobs)] + results + results)
      try store.commit([.workerLeft(workerA, reason: "lost")], at: start + 40)
      let costs = try #require(try store.report(run: "", now: start + 100).costs)
      #expect(costs.map(\.phase) == ["tuning 1", "assessing 1"])
      #expect(costs.map(\.workerSeconds) == [20 + 5, 10 + 70])
      let read = costs.map { $0.models.mapValues(\.tokensRead) }
      #expect(read == [["student": 20], ["student": 10, "judge": 20]])
      #expect(try store.cost(of: jobs[1].label.array).tokensRead == 10)
      #expect(costs[1].models["judge"]?.tokensWritten == WorkCost.countRange.upperBound)
    }
  }

  @Test("count jobs by outcome, attempts, duplicates and workers")
  func jobs() throws {
    try withStore { store in
      let jobs = (1...6).map { job($0) }
      let start = Date(timeIntervalSince1970: 1_700_000_000)
      try store.commit([.jobsCreated(jobs)], at: start)
      try store.commit(
        [.workerJoined(workerA, kernelSet: "x"), .workerJoined(workerB, kernelSet: "x")],
        at: start)
      try store.commit(done(jobs[0]) + done(jobs[1]))
      // Fails on a, succeeds on b; then a sends a late duplicate that differs.
      func report(_ outcome: JobOutcome, attempt: Int) -> JobReport {
        JobReport(
          job: jobs[2].id, attempt: attempt, address: jobs[2].address, outcome: outcome)
      }
      try store.commit([
        .leased(jobs[2].id, attempt: 1, to: workerA),
        .failed(report(.failure(.outOfMemory("8 GiB")), attempt: 1), from: workerA),
        .leased(jobs[2].id, attempt: 2, to: workerB),
        .accepted(report(.success(answer(jobs[2])), attempt: 2), from: workerB),
        .duplicate(report(.success(answer(jobs[1])), attempt: 1), from: workerA, equal: false),
        .duplicate(report(.success(answer(jobs[2])), attempt: 3), from: workerA, equal: true),
        .reused(jobs[3].id, address: jobs[0].address), .quarantined(jobs[4].id),
        .workerBusy(workerA, milliseconds: 1500),
      ])
      try store.commit([.workerLeft(workerA, reason: "lost")], at: start + 60)
      var facts = try store.report(run: "", sets: ["shapes"])
      #expect(
        facts.jobs
          == RunReport.Jobs(
            accepted: 3, reused: 1, attempts: 4, reassigned: 1, failures: 1,
            duplicatesCompared: 2, duplicatesDiffering: 1, quarantined: 1, lost: 0))
      #expect(facts.workers?.map(\.name) == [workerA.name, workerB.name])
      #expect(facts.workers?.map(\.jobs) == [2, 1])
      #expect(facts.workers?[0].busy == 1.5 / 60)
      #expect(facts.workers?.map(\.joined) == [start, start])
      #expect(facts.workers?.map(\.left) == [start + 60, nil])
      // In a finished run, a job that never ended counts as lost.
      try store.commit([.phase(.finished, firstJob: JobID(7))])
      facts = try store.report(run: "", sets: ["shapes"])
      #expect(facts.jobs?.lost == 1)
    }
  }

  @Test("count what each iteration assessed, proposed, pooled, trained on and scored")
  func iterations() throws {
    try withStore { store in
      func instruction(_ number: Int64) -> Instruction {
        Instruction(
          id: InstructionID(number), images: [], text: "q\(number)", type: .detail,
          lineage: .imported(record: "r", turn: 0))
      }
      func judged(_ first: (Double, Double), _ second: (Double, Double), _ difficult: Bool)
        -> Assessment
      {
        .judged(
          teacherFirst: ScorePair(teacher: first.0, student: first.1),
          studentFirst: ScorePair(teacher: second.0, student: second.1), difficulty: 0.5,
          difficult: difficult)
      }
      let training = TrainingID(iteration: 1)
      let export = TrainingExport(
        training: training, model: Digest(hashing: [1]), weights: Digest(hashing: [2]))
      let score = EvaluationScore(
        subject: "student", set: 0, iteration: 1, items: 4, correct: 3,
        categories: [CategoryScore(name: "a", items: 4, correct: 3)])
      let records: [Record] = [
        .instructions((1...4).map(instruction), iteration: 1),
        .instructions([instruction(5)], iteration: 2),
        .assessment(of: InstructionID(1), iteration: 1, judged((9, 3), (8, 4), true)),
        .assessment(of: InstructionID(2), iteration: 1, judged((9, 3), (4, 8), true)),
        .assessment(of: InstructionID(3), iteration: 1, judged((5, 5), (7, 7), false)),
        .assessment(of: InstructionID(4), iteration: 1, .unjudged(lastText: "I cannot say")),
        .proposal(from: InstructionID(1), iteration: 1, .admitted(InstructionID(5))),
        .proposal(from: InstructionID(2), iteration: 1, .rejected(.empty)),
        .proposal(
          from: InstructionID(3), iteration: 1,
          .rejected(.tooSimilar(to: InstructionID(1), rougeL: 0.8))),
        .score(score),
      ]
      try store.write(records)
      try store.commit([
        .phase(.augmenting(1), firstJob: JobID(1)),
        .jobsCreated([
          job(1, JobArray.newInstructions(iteration: 1)[1]),
          job(2, JobArray.newInstructions(iteration: 1)[2]),
          job(3, JobArray.newInstructions(iteration: 1)[3]),
        ]),
        .trainingPlanned(
          TrainingPlan(
            training: training, model: Digest(hashing: [3]), dataset: Digest(hashing: [4]),
            arguments: TrainingArguments(learningRate: 1e-5, trained: .all, seed: 1), stepsTotal: 3,
            checkpoint: nil)),
        .stepCommitted(training, step: 0, totals(2, attempt: 1)),
        .stepCommitted(training, step: 1, totals(1.5, attempt: 2)),
        .stepCommitted(training, step: 2, totals(1, attempt: 3)), .trainingFinished(export),
      ])
      // The instruction that a rejected one resembles was not written from its source.
      #expect(try store.examples(.init(iteration: 1)).examples.map(\.writtenIds) == [[5], [], []])
      let facts = try store.report(run: "", sets: ["shapes"])
      #expect(facts.pretraining == nil)
      let iteration = try #require(facts.iterations.first)
      #expect(facts.iterations.count == 1)
      #expect(
        iteration.assessment
          == RunReport.Assessment(
            instructions: 4, judged: 3, unparsed: 1, orderConsistent: 2.0 / 3,
            difficult: 2, easy: 1))
      #expect(
        iteration.augmentation
          == RunReport.Augmentation(
            asked: 3, accepted: 1, rejectedRougeL: 1, rejectedEmpty: 1, rejectedForm: 0, failed: 0
          ))
      #expect(iteration.pools == RunReport.Pools(tuning: 4, cache: 5))
      #expect(
        iteration.fineTuning
          == RunReport.FineTuning(
            instructions: 4, steps: 3, lossFirst: 2, lossLast: 1, weightsSha256: export.weights.hex)
      )
      let share = RunReport.Evaluation(
        subject: "student", set: "shapes", items: 4, accuracy: 0.75, byCategory: ["a": 0.75],
        itemsByCategory: ["a": 4])
      #expect(iteration.evaluations == [share] && iteration.evaluation == share)
    }
  }

  @Test("include facts by key and an ordered history")
  func history() throws {
    try withStore { store in
      #expect(try store.fact("kernel_set") == nil)
      try store.setFact("kernel_set", "a\0b")
      try store.setFact("kernel_set", "avx512")
      #expect(try store.fact("kernel_set") == "avx512")
      let time = Date(timeIntervalSince1970: 1_700_000_000.25)
      let events = (0..<5).map {
        HistoryEvent(at: time, kind: "phase", subject: "run", words: "event \($0)")
      }
      try store.commit([], history: Array(events[..<3]))
      try store.commit([], history: Array(events[3...]))
      #expect(try store.events(ofKind: "phase") == events)
    }
  }

  @Test("include the events that follow very many others")
  func longHistory() throws {
    try withStore { store in
      try store.write { db in
        try db.run(
          """
          WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000)
          INSERT INTO events SELECT i, 0, ?, '', '' FROM n
          """, [HistoryEvent.quarantine])
      }
      let faulty = HistoryEvent(kind: HistoryEvent.faultyWorker, subject: "a", words: "differs")
      try store.commit([], history: [faulty])
      #expect(try store.report(run: "run").faultyWorkers?.map(\.name) == ["a"])
    }
  }
}

@Suite("Results")
struct ResultTests {
  @Test("are looked up by address, and can be imported from another run")
  func reuse() throws {
    let (old, new) = (newFolder(), newFolder())
    defer {
      try? FileManager.default.removeItem(atPath: old)
      try? FileManager.default.removeItem(atPath: new)
    }
    let a = job(1)
    let b = job(2)
    let first = try RunStore(folder: old)
    try first.commit([.jobsCreated([a, b])])
    try first.commit(done(a))
    #expect(try first.ledger.results(for: [a.address, b.address]) == [a.address: answer(a)])
    let modelFact = Ledger.reportedModelPrefix + "server"
    try first.setFact(modelFact, "large")
    let second = try RunStore(folder: new)
    #expect(try second.importResults(from: old) == 1)
    #expect(try second.fact(modelFact) == "large", "another model's answers are not mixed in")
    #expect(try second.importResults(from: old) == 0)
    #expect(try second.ledger.results(for: [a.address])[a.address] == answer(a))
    try second.commit([.jobsCreated([a]), .reused(a.id, address: a.address)])
    #expect(try second.restore().jobs.isEmpty)
    #expect(try second.result(of: a.label) == answer(a))
    #expect(try second.acceptedResult(of: a.id)?.result == answer(a))
    #expect(try second.acceptedResult(of: a.id)?.attempt == 0)
    first.close()
    second.close()
  }

  @Test("imported from another run keep its kernel set, and are rejected on a mismatch")
  func otherKernels() throws {
    let folders = (0..<3).map { _ in newFolder() }
    defer { for folder in folders { try? FileManager.default.removeItem(atPath: folder) } }
    let worker = WorkerID(name: "w", incarnation: 1)
    let stores = try folders.map { try RunStore(folder: $0) }
    for (store, kernelSet) in zip(stores, ["avx2", "avx512"]) {
      try store.commit([.workerJoined(worker, kernelSet: kernelSet)])
    }
    _ = try stores[2].importResults(from: folders[0])
    #expect(try stores[2].kernelSet() == "avx2")
    #expect(
      throws: StoreError.otherKernelSet(folder: folders[1], theirs: "avx512", own: "avx2")
    ) { try stores[2].importResults(from: folders[1]) }
    for store in stores { store.close() }
  }

  @Test("that should be reused but are missing roll back the whole commit")
  func missing() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let store = try RunStore(folder: folder)
    let job = job(1)
    #expect(throws: StoreError.missingResult(job.id, address: job.address)) {
      try store.commit([.jobsCreated([job]), .reused(job.id, address: job.address)])
    }
    #expect(try store.restore() == RestoredRun())
    try store.commit([.jobsCreated([job])])
    store.close()
  }

  @Test("with the same address are deduplicated: the first one wins")
  func firstWins() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let store = try RunStore(folder: folder)
    let a = job(1)
    var b = a
    b.id = JobID(2)
    b.label.index = 2
    var other = answer(b)
    other.text = "another"
    try store.commit([.jobsCreated([a, b])] + done(a))
    try store.commit([
      .leased(b.id, attempt: 1, to: workerB),
      .accepted(
        JobReport(job: b.id, attempt: 1, address: b.address, outcome: .success(other)),
        from: workerB),
    ])
    for (job, worker) in [(a, workerA), (b, workerB)] {
      let accepted = AcceptedResult(
        address: a.address, attempt: 1, givenTo: [worker.name], result: answer(a))
      #expect(try store.acceptedResult(of: job.id) == accepted)
    }
    #expect(try store.results(of: a.label.array) == [1: answer(a), 2: answer(a)])
    #expect(try store.acceptedResult(of: JobID(3)) == nil)
    store.close()
  }
}

private func totals(_ loss: Double, attempt: UInt64) -> StepTotals {
  StepTotals(loss: loss, tokens: 1, sumOfSquares: 1, attempt: attempt)
}
