package import ComdData
package import ComdMessages
package import ComdOpenEndedRules
package import ComdTaskRules
package import Foundation

/// The content of `report.json`, a stable format for other programs. `RunStore.report` computes it,
/// `ReportWriter` adds the data that is not in the store, and `comd report` reads it. Keys are in
/// snake case; fractions are from 0 to 1. Fields for phases not yet reached are absent. Make a new
/// field optional, and add it to `Tests/Fixtures/Coordinator/report.json`.
package struct RunReport: Codable, Equatable, Sendable {
  /// The instructions that the teacher generated for a run that had only images.
  package struct FirstInstructions: Codable, Equatable, Sendable {
    package var images: Int
    package var asked: Int
    package var accepted: Int
    /// The number of rejected replies, by reason.
    package var rejected: [String: Int] = [:]
    /// The part of the teacher's usage that was spent on them; absent without an endpoint.
    package var tokens: ServerTokens?

    /// Counts every reply as accepted.
    package init(images: Int, asked: Int, tokens: ServerTokens?) {
      self.images = images
      self.asked = asked
      self.accepted = asked
      self.tokens = tokens
    }
  }

  package struct Pretraining: Codable, Equatable, Sendable {
    package var pairs: Int
    package var steps: Int
    package var lossFirst: Double?
    package var lossLast: Double?
  }

  package struct Iteration: Codable, Equatable, Sendable {
    package var index: Int
    package var fineTuning: FineTuning?
    package var assessment: Assessment?
    package var augmentation: Augmentation?
    package var pools: Pools?
    /// The candidates that the student answered, to select the next iteration's instructions.
    package var candidates: Int?
    /// Absent unless the student chooses its instructions.
    package var competition: Competition?
    /// The student's score on the first evaluation set.
    package var evaluation: Evaluation?
    /// All subjects' scores on all evaluation sets.
    package var evaluations: [Evaluation]?

    /// The names in JSON, which other programs read.
    private enum CodingKeys: String, CodingKey {
      case index, assessment, augmentation, pools, candidates, competition, evaluation, evaluations
      case fineTuning = "tuning"
    }
  }

  package struct FineTuning: Codable, Equatable, Sendable {
    package var instructions: Int
    /// The number of truncated teacher answers; absent if there are none.
    package var answersTruncated: Int?
    package var steps: Int
    package var lossFirst: Double?
    package var lossLast: Double?
    /// After each epoch, in nats a token; absent without `early_stopping`.
    package var validationLosses: [Double]?
    package var weightsSha256: String?

    /// The names in JSON, which other programs read.
    private enum CodingKeys: String, CodingKey {
      case instructions, steps, lossFirst, lossLast, validationLosses, weightsSha256
      case answersTruncated = "answersCutOff"
    }
  }

  package struct Assessment: Codable, Equatable, Sendable {
    package var instructions: Int
    package var judged: Int
    package var unparsed: Int
    /// The fraction of judged pairs with the same preference, or a tie, in both orders.
    package var orderConsistent: Double?
    package var difficult: Int
    package var easy: Int
    /// If the instruction file has reference answers: how often exactly one of the two models was
    /// correct, and the fraction of these cases in which the judge preferred that model.
    package var judgeTried: Int?
    package var judgeRight: Double?
  }

  /// What is new in an iteration, and how the student has done on the random share of that before
  /// it was fine-tuned on it.
  package struct Competition: Codable, Equatable, Sendable {
    /// The iteration's new instructions, by skill.
    package var skills: [String: Int]
    package var wins: Int
    package var ties: Int
    package var losses: Int
    /// The rest of the random share, such as long answers for which there was no judge.
    package var notCompared: Int
    /// The fraction of wins and ties, with its 95 % interval; absent if nothing was compared.
    package var winsAndTies: Estimate?

    package init(
      skills: [String: Int], wins: Int, ties: Int, losses: Int, notCompared: Int,
      winsAndTies: Estimate?
    ) {
      self.skills = skills
      self.wins = wins
      self.ties = ties
      self.losses = losses
      self.notCompared = notCompared
      self.winsAndTies = winsAndTies
    }
  }

  /// The test of the judge before the first assessment.
  package struct JudgeTrial: Codable, Equatable, Sendable {
    /// The source of scores that the run uses, as in `method.scores`.
    package var scores: String
    package var summary: String

    package init(scores: String, summary: String) {
      self.scores = scores
      self.summary = summary
    }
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
  }

  /// Accuracy, from 0 to 1.
  package struct Evaluation: Codable, Equatable, Sendable {
    /// The raw value of an `EvaluationSubject`.
    package var subject: String
    /// The evaluation set's name.
    package var set: String
    package var items: Int?
    /// How many independent questions the items are worth; absent if that is all of them.
    package var effectiveItems: Double?
    package var accuracy: Double
    package var byCategory: [String: Double]?
    package var itemsByCategory: [String: Int]?
  }

  package struct Jobs: Codable, Equatable, Sendable {
    package var accepted: Int
    /// Jobs completed by a cached result.
    package var reused: Int?
    package var attempts: Int
    /// Attempts after the first one of their job.
    package var reassigned: Int
    package var failures: Int?
    package var duplicatesCompared: Int
    package var duplicatesDiffering: Int
    package var stepsConfirmed: Int?
    package var quarantined: Int
    /// Finished jobs without a result and, in a finished run, unfinished jobs: always 0.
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

  package struct FaultyWorker: Codable, Equatable, Sendable {
    package var name: String
    /// Which of its results was refuted, and by whom.
    package var reason: String
  }

  package struct Student: Codable, Equatable, Sendable {
    package var path: String
    /// The iteration after which it was saved: the best one, if there is a validation set.
    package var iteration: Int?
    package var weightsSha256: String?
  }

  package struct Phase: Codable, Equatable, Sendable {
    package var name: String
    package var began: Date
  }

  /// The time breakdown of a phase.
  package struct PhaseCost: Codable, Equatable, Sendable {
    package var phase: String
    /// Total time that workers were connected. The part that `models` does not account for was
    /// spent waiting, and fetching, loading and saving models.
    package var workerSeconds = 0.0
    /// By role: `teacher`, `judge`, `augmentor`, `student`.
    package var models: [String: WorkCost]
  }

  /// What a run with the PyTorch engine cannot promise, because GPUs do not repeat their results.
  package struct Torch: Hashable, Codable, Sendable {
    package var device: String
    package var bitIdentical = false
    package var verified = false

    package init(device: String) { self.device = device }

    package var summary: String {
      "PyTorch on \(device) (experimental); the results are neither bit-identical nor verified"
    }
  }

  /// Incremented when a key is removed or changes its meaning.
  package static let currentFormat = 1

  package var formatVersion: Int? = currentFormat
  package var run: String
  package var configSha256: String?
  package var kernelSet: String?
  /// Nil unless the run has used the PyTorch engine.
  package var torch: Torch?
  package var version: String?
  package var finished: Bool?
  /// For a task whose student has been evaluated.
  package var verdict: Verdict?
  /// For a run with instructions and a validation set, once a student has been evaluated.
  package var instructionVerdict: InstructionVerdict?
  package var firstInstructions: FirstInstructions?
  package var pretraining: Pretraining?
  package var judgeTrial: JudgeTrial?
  /// Before the first iteration: the student, the student without images, and the teacher.
  package var firstEvaluations: [Evaluation]?
  package var iterations: [Iteration]
  package var jobs: Jobs?
  package var workers: [Worker]?
  /// Workers excluded for silent data corruption.
  package var faultyWorkers: [FaultyWorker]?
  package var student: Student?
  /// Absent if no model is served by an endpoint.
  package var tokens: [ServerTokens]?
  /// In chronological order.
  package var phases: [Phase]?
  /// Absent until workers have computed something with their own engine.
  package var costs: [PhaseCost]?
  /// The first skipped records and quarantined jobs of each phase. `RUN/skipped` lists all.
  package var skipped: [SkippedRecords]?

  /// The name of the evaluation set that compares the student with its teacher.
  package static let validationSet = "held-out"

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

  /// The names in JSON, which other programs read.
  private enum CodingKeys: String, CodingKey {
    case run, configSha256, kernelSet, torch, version, finished, pretraining, firstEvaluations
    case iterations, jobs, workers, student, tokens, phases, costs, skipped, firstInstructions,
      verdict, instructionVerdict, judgeTrial, formatVersion
    case faultyWorkers = "wrongWorkers"
  }
}

/// The records that one phase of a run skips: how many, which, and why.
///
/// Skipping depends only on the input files, not on the number of workers.
package struct SkippedRecords: Codable, Hashable, Sendable {
  package struct Record: Codable, Hashable, Sendable {
    package var file: String
    /// The record's position in its file, from 1.
    package var record: Int?
    package var line: Int?
    package var reason: String

    package init(file: String, record: Int? = nil, line: Int? = nil, reason: String) {
      self.file = file
      self.record = record
      self.line = line
      self.reason = reason
    }
  }

  /// `instructions`, `pretraining`, `tuning-1`, ….
  package let phase: String
  package var count = 0
  /// The number of skipped records, by reason.
  package var reasons: [String: Int] = [:]
  package var records: [Record] = []

  package init(phase: String) { self.phase = phase }
}
