import Distillation
import Domain
package import Foundation
import Store

/// The content of `report.json`, which other programs rely on: written here, read by `comd report`.
/// Keys are in snake case; fractions are from 0 to 1. What a run has not reached yet, or an earlier
/// version did not write, is absent.
package struct RunReport: Codable, Equatable, Sendable {
  package struct Pretraining: Codable, Equatable, Sendable {
    package var pairs: Int
    package var steps: Int
    package var lossFirst: Double?
    package var lossLast: Double?
  }

  package struct Iteration: Codable, Equatable, Sendable {
    package var index: Int
    package var tuning: Tuning?
    package var assessment: Assessment?
    package var augmentation: Augmentation?
    package var pools: Pools?
    /// The student's score on the first evaluation set.
    package var evaluation: Evaluation?
    /// All subjects' scores on all evaluation sets.
    package var evaluations: [Evaluation]?
  }

  package struct Tuning: Codable, Equatable, Sendable {
    package var instructions: Int
    /// How many of the teacher's answers were longer than allowed; absent if none was.
    package var answersCutOff: Int?
    package var steps: Int
    package var lossFirst: Double?
    package var lossLast: Double?
    package var weightsSha256: String?
  }

  package struct Assessment: Codable, Equatable, Sendable {
    package var instructions: Int
    package var judged: Int
    package var unparsed: Int
    package var orderConsistent: Double?
    package var difficult: Int
    package var easy: Int
    /// If the instruction file has answers: how often exactly one of the two models was right, and
    /// the fraction of these cases in which the judge preferred it.
    package var judgeTried: Int?
    package var judgeRight: Double?
  }

  package struct Augmentation: Codable, Equatable, Sendable {
    package var asked: Int
    package var accepted: Int
    package var rejectedRougeL: Int
    package var rejectedEmpty: Int
    package var rejectedForm: Int
    package var failed: Int?
  }

  package struct Pools: Codable, Equatable, Sendable {
    package var tuning: Int
    package var cache: Int

    package init(tuning: Int, cache: Int) { (self.tuning, self.cache) = (tuning, cache) }
  }

  /// Fractions of right answers.
  package struct Evaluation: Codable, Equatable, Sendable {
    /// `student`, `student-blind` or `teacher`; absent for the student.
    package var subject: String?
    /// The evaluation set's name.
    package var set: String?
    package var items: Int?
    package var accuracy: Double
    package var byCategory: [String: Double]?
    package var itemsByCategory: [String: Int]?
  }

  package struct Jobs: Codable, Equatable, Sendable {
    package var accepted: Int
    package var reused: Int?
    package var attempts: Int
    package var reassigned: Int
    package var failures: Int?
    package var duplicatesCompared: Int
    package var duplicatesDiffering: Int
    package var stepsConfirmed: Int?
    package var quarantined: Int
    package var lost: Int
  }

  package struct Worker: Codable, Equatable, Sendable {
    package var name: String
    package var joined: Date?
    package var left: Date?
    /// Why it left.
    package var reason: String?
    package var jobs: Int
    /// Fraction of its time in the run that it spent computing.
    package var busy: Double
  }

  package struct WrongWorker: Codable, Equatable, Sendable {
    package var name: String
    /// Which of its results was refuted, and by whom.
    package var reason: String
  }

  package struct Student: Codable, Equatable, Sendable {
    package var path: String
    /// The round after which it was saved: the best one, if questions are held out.
    package var iteration: Int?
    package var weightsSha256: String?
  }

  /// What a role's server has counted.
  package struct Tokens: Codable, Equatable, Sendable {
    package var role: String
    /// The model's name and its server.
    package var model: String
    package var requests: Int
    package var promptTokens: Int
    package var replyTokens: Int
    /// In the currency of the settings' prices; absent without prices.
    package var cost: Double?
  }

  package struct Phase: Codable, Equatable, Sendable {

    package var name: String
    package var began: Date
  }

  package struct Skipped: Codable, Equatable, Sendable {
    package var phase: String
    package var count: Int
    package var reasons: [String: Int]
    /// The first ones; `RUN/skipped` lists all.
    var records: [SkippedRecords.Record]?
  }

  package var run: String
  package var configSha256: String?
  package var kernelSet: String?
  package var version: String?
  package var finished: Bool?
  package var pretraining: Pretraining?
  /// Before the first iteration: the student, the student without pictures, and the teacher.
  package var firstEvaluations: [Evaluation]?
  package var iterations: [Iteration]
  package var jobs: Jobs?
  package var workers: [Worker]?
  /// Those that computed wrongly.
  package var wrongWorkers: [WrongWorker]?
  package var student: Student?
  /// Absent if all models are computed by workers.
  package var tokens: [Tokens]?
  /// In the order in which they began.
  package var phases: [Phase]?
  /// Skipped records and abandoned jobs, by phase.
  package var skipped: [Skipped]?

  package static func encoder() -> JSONEncoder {
    let encoder = JSONEncoder()
    encoder.keyEncodingStrategy = .convertToSnakeCase
    encoder.dateEncodingStrategy = .iso8601
    encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
    return encoder
  }

  package static func decoder() -> JSONDecoder {
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    decoder.dateDecodingStrategy = .iso8601
    return decoder
  }
}

extension RunReport {
  /// Builds the report from the numbers in the store.
  ///
  /// - Parameters:
  ///   - sets: names of the evaluation sets, in the order in which they are asked.
  ///   - pairs: number of samples in stage 1's data set.
  ///   - checks: how reliable the judge was, by iteration, where answers are known.
  ///   - heldOut: the evaluation set that tells the best student.
  ///   - taught: whether a tuning learns the questions of all rounds so far.
  ///   - answersCutOff: how many of the teacher's answers were, by iteration.
  init(
    run: String, configSha256: String, kernelSet: String?, facts: ReportFacts, sets: [String],
    heldOut: Int? = nil, taught: TaughtQuestions = .new, pairs: Int,
    checks: [Int: JudgeCheck] = [:], answersCutOff: [Int: Int] = [:],
    studentPath: String, events: [HistoryEntry] = [],
    skipped: [SkippedRecords] = [], now: Date
  ) {
    func scores(_ evaluations: [EvaluationScore]) -> [Evaluation] {
      evaluations.map { Evaluation($0, set: sets.indices.contains($0.set) ? sets[$0.set] : "") }
    }
    self.run = run
    self.configSha256 = configSha256
    self.kernelSet = kernelSet
    version = comdVersion
    finished = facts.phase == .finished
    pretraining = facts.pretraining.map {
      Pretraining(
        pairs: pairs, steps: $0.steps, lossFirst: $0.lossFirst, lossLast: $0.lossLast)
    }
    firstEvaluations = scores(facts.firstEvaluations)
    iterations = facts.iterations.enumerated().map { place, iteration in
      let learnt = taught == .all ? facts.iterations[...place] : [iteration]
      let student = iteration.evaluations.first {
        $0.subject == EvaluationSubject.student.rawValue && $0.set == 0
      }
      return Iteration(
        index: iteration.index,
        tuning: Tuning(
          instructions: learnt.reduce(0) { $0 + $1.tuningPool },
          answersCutOff: answersCutOff[iteration.index],
          steps: iteration.tuning?.steps ?? 0,
          lossFirst: iteration.tuning?.lossFirst, lossLast: iteration.tuning?.lossLast,
          weightsSha256: iteration.tuning?.export?.weights.hex),
        assessment: Assessment(iteration.assessment, checks[iteration.index]),
        augmentation: Augmentation(iteration.augmentation),
        pools: Pools(tuning: iteration.tuningPool, cache: iteration.cachePool),
        evaluation: student.map { scores([$0])[0] },
        evaluations: scores(iteration.evaluations))
    }
    jobs = Jobs(facts.jobs)
    workers = facts.workers.map { Worker($0, now: now) }
    wrongWorkers = events.map(\.event).filter { $0.kind == HistoryEvent.wrongWorker }.map {
      WrongWorker(name: $0.subject, reason: $0.words)
    }
    phases = events.filter { $0.event.kind == HistoryEvent.phase }.map {
      Phase(name: $0.event.subject, began: $0.event.at)
    }
    self.skipped = (skipped + givenUp(events)).map {
      Skipped(
        phase: $0.phase, count: $0.count, reasons: $0.reasons,
        records: Array($0.records.prefix(20)))
    }
    student = facts.savedStudent(heldOut: heldOut).map {
      Student(
        path: studentPath, iteration: $0.training.iteration, weightsSha256: $0.weights.hex)
    }
  }
}

extension ReportFacts {
  /// The student that a run saves: that of the best round, or else the last.
  ///
  /// - Parameter heldOut: the evaluation set that tells the best round.
  func savedStudent(heldOut: Int?) -> TrainingExport? {
    let best = heldOut.flatMap { iterations.flatMap(\.evaluations).bestRound(on: $0) } ?? .max
    let trained = [pretraining] + iterations.filter { $0.index <= best }.map(\.tuning)
    return trained.compactMap { $0?.export }.last
  }
}

/// The jobs that workers could not do, by phase.
private func givenUp(_ events: [HistoryEntry]) -> [SkippedRecords] {
  var phases: [SkippedRecords] = []
  for event in events.map(\.event) where event.kind == SkippedRecords.event {
    let place =
      phases.firstIndex { $0.phase == event.subject }
      ?? {
        phases.append(SkippedRecords(phase: event.subject))
        return phases.count - 1
      }()
    phases[place].addJob(event.words)
  }
  return phases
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

extension RunReport.Assessment {
  fileprivate init(_ facts: AssessmentFacts, _ check: JudgeCheck?) {
    instructions = facts.instructions
    judged = facts.judged
    unparsed = facts.unparsed
    orderConsistent = share(facts.orderConsistent, of: facts.compared)
    difficult = facts.difficult
    easy = facts.easy
    judgeTried = check?.pairs
    judgeRight = check.flatMap { $0.pairs == 0 ? nil : $0.agreement }
  }
}

extension RunReport.Augmentation {
  fileprivate init(_ facts: AugmentationFacts) {
    asked = facts.asked
    accepted = facts.accepted
    rejectedRougeL = facts.rejectedRougeL
    rejectedEmpty = facts.rejectedEmpty
    rejectedForm = facts.rejectedForm
    failed = facts.failed
  }
}

extension RunReport.Jobs {
  fileprivate init(_ facts: JobFacts) {
    accepted = facts.accepted
    reused = facts.reused
    attempts = facts.attempts
    reassigned = facts.reassigned
    failures = facts.failures
    duplicatesCompared = facts.duplicatesCompared
    duplicatesDiffering = facts.duplicatesDiffering
    stepsConfirmed = facts.stepsConfirmed > 0 ? facts.stepsConfirmed : nil
    quarantined = facts.quarantined
    lost = facts.lost
  }
}

extension RunReport.Worker {
  fileprivate init(_ facts: WorkerFacts, now: Date) {
    name = facts.worker.name
    joined = facts.joined
    left = facts.left
    reason = facts.reason
    jobs = facts.jobs
    let there = facts.joined.map { (facts.left ?? now).timeIntervalSince($0) } ?? 0
    busy = there > 0 ? min(1, facts.busy.inSeconds / there) : 0
  }
}

private func share(_ part: Int, of whole: Int) -> Double {
  whole == 0 ? 0 : Double(part) / Double(whole)
}

extension RunReport {
  /// The name of the evaluation set that compares the student with its teacher.
  public static let heldOutSet = Preparation.heldOutTitle
}
