import ComdData
import ComdMessages
import ComdSharedRules
package import ComdStore
import ComdWire
package import Foundation

extension RunStore {
  /// The part of the report that comes from the database.
  ///
  /// - Parameters:
  ///   - sets: names of the evaluation sets, in evaluation order.
  ///   - student: the student that the run saves.
  package func report(
    run: String, sets: [String] = [], student: (path: String, saved: IterationStudent)? = nil,
    now: Date = Date()
  ) throws(StoreError) -> RunReport {
    let students = try students()
    var report = try read { try $0.report(run: run, sets: sets, students: students, now: now) }
    let phases = try events(ofKind: HistoryEvent.phase).map {
      RunReport.Phase(name: $0.subject, began: $0.at)
    }
    report.phases = phases
    let costs = try read { try $0.costs(phases, now: now) }
    report.costs = costs.isEmpty ? nil : costs
    report.faultyWorkers = try events(ofKind: HistoryEvent.faultyWorker).map {
      RunReport.FaultyWorker(name: $0.subject, reason: $0.words)
    }
    report.student = student.map {
      RunReport.Student(path: $0, iteration: $1.iteration, weightsSha256: $1.weights.hex)
    }
    return report
  }
}

extension Database {
  fileprivate func report(run: String, sets: [String], students: [IterationStudent], now: Date)
    throws -> RunReport
  {
    let trainings = try trainings()
    // An empty set has no accuracy, and must not appear as 0 %.
    let scores = try evaluations().filter { $0.items > 0 }
    let phase = try phase()
    func named(_ score: EvaluationScore) -> RunReport.Evaluation {
      RunReport.Evaluation(score, set: sets.indices.contains(score.set) ? sets[score.set] : "")
    }
    let begun = max(
      phase.iteration ?? 0, trainings.map(\.plan.training.iteration).max() ?? 0,
      students.last?.iteration ?? 0, scores.map(\.iteration).max() ?? 0)
    var report = RunReport(
      run: run, finished: phase == .finished,
      firstEvaluations: scores.filter { $0.iteration == 0 }.map(named), iterations: [],
      jobs: try jobCounts(finished: phase == .finished), workers: try workers(now: now))
    if let first = trainings.first, first.plan.training == .pretraining {
      report.pretraining = try RunReport.Pretraining(
        pairs: 0, steps: first.stepsCommitted, lossFirst: loss(first.plan, "ASC"),
        lossLast: loss(first.plan, "DESC"))
    }
    for index in 1..<begun + 1 {
      var iteration = try iteration(index, trainings.first { $0.plan.training.iteration == index })
      let own = scores.filter { $0.iteration == index }
      let student = own.first { $0.subject == EvaluationSubject.student.rawValue && $0.set == 0 }
      iteration.evaluation = student.map(named)
      iteration.evaluations = own.map(named)
      report.iterations.append(iteration)
    }
    return report
  }

  /// The loss of the first or the last step that trains.
  private func loss(_ plan: TrainingPlan?, _ order: String) throws -> Double? {
    guard let plan else { return nil }
    return try rows(
      "SELECT step, loss FROM steps WHERE training = ? ORDER BY step \(order) LIMIT 2",
      [plan.training.iteration]
    ) { (step: try $0.integer(0, in: .steps), loss: $0.isNull(1) ? nil : try $0.real(1)) }
    .first { !plan.isValidation(step: $0.step) }?.loss
  }

  private func iteration(_ index: Int, _ training: RestoredTraining?) throws -> RunReport.Iteration
  {
    func counted(_ sql: String) throws -> Int { try count(sql, [index]) }
    let judged = "FROM assessments WHERE iteration = ? AND last_text IS NULL"
    // Equal answers get the highest scores without a judge.
    let lowest = "min(first_teacher, first_student, second_teacher, second_student)"
    let differing = "AND \(lowest) < \(scoreScale.upperBound)"
    let assessment = RunReport.Assessment(
      instructions: try counted("SELECT count(*) FROM assessments WHERE iteration = ?"),
      judged: try counted("SELECT count(*) \(judged)"),
      unparsed: try counted(
        "SELECT count(*) FROM assessments WHERE iteration = ? AND last_text IS NOT NULL"),
      orderConsistent: try share(
        counted(
          """
          SELECT count(*) \(judged) \(differing)
          AND sign(first_teacher - first_student) = sign(second_teacher - second_student)
          """), of: counted("SELECT count(*) \(judged) \(differing)")),
      difficult: try counted("SELECT count(*) \(judged) AND difficult"),
      easy: try counted("SELECT count(*) \(judged) AND NOT difficult"))
    func outcomes(_ outcome: ProposalCode) throws -> Int {
      try count(
        "SELECT count(*) FROM proposals WHERE iteration = ? AND outcome = ?", [index, outcome])
    }
    let candidates = try jobCount(of: .candidates(iteration: index))
    let augmentation = RunReport.Augmentation(
      asked: try counted("SELECT count(*) FROM proposals WHERE iteration = ?"),
      accepted: try outcomes(.admitted),
      rejectedRougeL: try outcomes(.tooSimilar),
      rejectedEmpty: try outcomes(.empty),
      rejectedForm: try outcomes(.form),
      failed: try outcomes(.failed))
    // A run has either instructions or training images.
    let pool =
      try counted("SELECT count(*) FROM instructions WHERE tuning = ?")
      + counted("SELECT count(*) FROM training_images WHERE iteration = ?")
    let cache =
      try counted("SELECT count(*) FROM instructions WHERE tuning <= ? + 1")
      + counted("SELECT count(*) FROM training_images WHERE iteration <= ? + 1")
    let fineTuning = try RunReport.FineTuning(
      instructions: pool, steps: training?.stepsCommitted ?? 0,
      lossFirst: loss(training?.plan, "ASC"),
      lossLast: loss(training?.plan, "DESC"),
      validationLosses: training?.plan.arguments.stopsEarly == true
        ? training?.validationLosses : nil, weightsSha256: training?.export?.weights.hex)
    return RunReport.Iteration(
      index: index, fineTuning: fineTuning, assessment: assessment, augmentation: augmentation,
      pools: RunReport.Pools(tuning: pool, cache: cache),
      candidates: candidates > 0 ? candidates : nil)
  }

  private func jobCounts(finished: Bool) throws -> RunReport.Jobs {
    func states(_ condition: String) throws -> Int {
      try count("SELECT count(*) FROM job_states WHERE \(condition)")
    }
    func duplicates(_ comparison: ComparisonCode) throws -> Int {
      try count("SELECT count(*) FROM duplicates WHERE comparison = ?", [comparison])
    }
    let isDone = "state = \(code: .done)"
    let ended = try states("\(isDone) OR state IN (\(code: .quarantined, .discarded))")
    let created = try count("SELECT count(*) FROM jobs")
    let withoutResult = try count(
      """
      SELECT count(*) FROM job_states s WHERE \(isDone)
      AND NOT EXISTS (SELECT 1 FROM results r WHERE r.id = s.result)
      """)
    let confirmed = try count("SELECT count(*) FROM steps WHERE confirmed = 1")
    let differing = try duplicates(.different)
    return RunReport.Jobs(
      accepted: try states("\(isDone) AND accepted_attempt IS NOT NULL"),
      reused: try states("\(isDone) AND accepted_attempt IS NULL"),
      attempts: try count("SELECT count(*) FROM attempts"),
      reassigned: try count("SELECT count(*) FROM attempts WHERE attempt > 1"),
      failures: try count("SELECT count(*) FROM attempts WHERE outcome = \(code: .failure)"),
      duplicatesCompared: try duplicates(.equal) + differing,
      duplicatesDiffering: differing,
      stepsConfirmed: confirmed > 0 ? confirmed : nil,
      quarantined: try states("state = \(code: .quarantined)"),
      lost: withoutResult + (finished ? created - ended : 0))
  }

  private func workers(now: Date) throws -> [RunReport.Worker] {
    try rows(
      """
      SELECT w.name, w.joined, w.left, w.reason, w.busy_ms, coalesce(a.jobs, 0)
      FROM workers w LEFT JOIN (
        SELECT reporter, count(*) AS jobs FROM attempts WHERE outcome = \(code: .success)
        GROUP BY reporter
      ) a ON a.reporter = w.id
      ORDER BY w.joined, w.id
      """
    ) { fields in
      let joined = fields.isNull(1) ? nil : try fields.date(1)
      let left = fields.isNull(2) ? nil : try fields.date(2)
      let there = joined.map { Int((left ?? now).milliseconds - $0.milliseconds) } ?? 0
      return try RunReport.Worker(
        name: fields.text(0), joined: joined, left: left, reason: fields.optionalText(3),
        jobs: fields.integer(5, in: .counts),
        busy: min(1, share(fields.integer(4, in: .milliseconds), of: there)))
    }
  }
}

extension RunReport.Evaluation {
  fileprivate init(_ score: EvaluationScore, set: String) {
    subject = score.subject
    self.set = set
    items = score.items
    accuracy = share(score.correct, of: score.items)
    byCategory = Dictionary(
      score.categories.map { ($0.name, share($0.correct, of: $0.items)) },
      uniquingKeysWith: { first, _ in first })
    itemsByCategory = Dictionary(
      score.categories.map { ($0.name, $0.items) }, uniquingKeysWith: { first, _ in first })
  }
}

private func share(_ part: Int, of whole: Int) -> Double {
  whole > 0 ? Double(part) / Double(whole) : 0
}

extension Database {
  /// The phases with compute costs, ordered by their first start.
  ///
  /// - Parameter begun: all phase starts, in order. A phase may start more than once.
  fileprivate func costs(_ begun: [RunReport.Phase], now: Date) throws -> [RunReport.PhaseCost] {
    var costs: [String: [String: WorkCost]] = [:]
    _ = try rows("SELECT phase, role, cost FROM costs") { fields in
      let phase = try fields.text(0)
      let role = try fields.text(1)
      costs[phase, default: [:]][role, default: WorkCost()] += try fields.decoded(2, decodeWorkCost)
    }
    var phases: [RunReport.PhaseCost] = []
    for (phase, end) in zip(begun, begun.dropFirst().map(\.began) + [now]) {
      guard let models = costs[phase.name] else { continue }
      let place = phases.firstIndex { $0.phase == phase.name } ?? phases.count
      if place == phases.count { phases.append(.init(phase: phase.name, models: models)) }
      phases[place].workerSeconds += try workerSeconds(from: phase.began, to: end)
    }
    return phases
  }

  /// Total time that compute workers were connected during an interval.
  private func workerSeconds(from start: Date, to end: Date) throws -> Double {
    try rows(
      """
      SELECT total(max(0, min(coalesce(left, ?2), ?2) - max(joined, ?1))) / 1000 FROM workers
      WHERE kernel_set <> 'none'
      """, [start.milliseconds, end.milliseconds]
    ) { try $0.real(0) }.first ?? 0
  }
}
