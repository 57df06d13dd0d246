/// The source of the two scores that determine an instruction's difficulty. The raw value is the
/// name in `cluster.yaml`.
public enum ScoreSource: String, Hashable, Codable, Sendable, CaseIterable {
  /// The expected value of each score under the judge's distribution over all score pairs. Works
  /// with any judge, whatever text it would generate.
  case expected
  /// Pairwise preference: the scores are derived from the judge's probability that each answer is
  /// the better one. Small models are better at comparing than at scoring.
  case preference
  /// Scores parsed from the judge's generated text, as in the paper; the text may contain none.
  case written
  /// No judge: the ROUGE-L similarity of the student's answer to the teacher's.
  case agreement
}

/// The instructions that an iteration fine-tunes on: `method.train_on` in `cluster.yaml`.
public enum TrainingScope: String, Hashable, Codable, Sendable, CaseIterable {
  /// The instructions of all iterations so far, which prevents catastrophic forgetting.
  case all
  /// Only the instructions that are new in this iteration, as in the paper.
  case new
}

extension TrainingScope {
  /// The iterations whose tuning pools make up the training data of `iteration`.
  public func iterations(upTo iteration: Int) -> ClosedRange<Int> {
    (self == .all ? 1 : iteration)...iteration
  }
}

/// Where the images of new instructions come from: `method.images` in `cluster.yaml`.
public enum ImageSource: String, Hashable, Codable, Sendable, CaseIterable {
  /// Pretraining images that have no instruction yet, until they run out.
  case fresh
  /// The images of their source instructions, as in the paper.
  case same
}

/// How an image's instructions form a training sample: `method.samples` in `cluster.yaml`.
public enum SampleFormat: String, Hashable, Codable, Sendable, CaseIterable {
  /// Independent turns that share the image as their prefix and do not attend to each other.
  case singleTurn = "single-turn"
  /// The turns of one conversation, as in the paper.
  case multiTurn = "multi-turn"
}

/// What a multi-turn record of the instruction file becomes: `method.turns` in `cluster.yaml`.
public enum TurnHandling: String, Hashable, Codable, Sendable, CaseIterable {
  /// One instruction per user message, with the earlier turns and their answers as its context.
  case context
  /// Independent single-turn instructions with their images first, as in the paper.
  case split
}

/// The answers that the student is trained on: `method.answers` in `cluster.yaml`.
public enum AnswerSource: String, Hashable, Codable, Sendable, CaseIterable {
  /// Always the teacher's, as in the paper.
  case teacher
  /// Those in the instruction file. The teacher answers the instructions that have none.
  case references
}

/// A preset for the method's settings. The raw value is the name in `cluster.yaml`.
public enum MethodPreset: String, Hashable, Codable, Sendable, CaseIterable {
  /// The settings that gave the best accuracy: docs/results.md.
  case standard
  /// The method as described by Li et al. 2023.
  case paper
}

/// The settings of the method itself, with the paper's values as defaults.
///
/// - Source: Li et al. 2023, sections 3.3 and 4.1.3.
public struct Method: Hashable, Codable, Sendable {
  /// Iterations of the distillation loop.
  public var iterations: Int
  /// τ: an instruction is difficult iff its eq. 6 score reaches this.
  public var threshold: Double
  /// If set, an iteration augments the difficult instructions, as many easy ones, and more of
  /// those up to this number (paper: 0). Nil augments a random sample of the initial pool's size.
  public var minNewInstructions: Int?
  /// A new instruction is rejected if its ROUGE-L with one about the same image reaches this.
  public var rougeLMax: Double
  /// Sampling temperature of teacher, judge and augmentor.
  public var temperature: Double
  /// Attempts per order of the answers before an instruction counts as unjudged.
  public var judgeAttempts: Int
  /// The seed from which all random draws of the run are derived; see `Seeds`.
  public var seed: UInt64
  /// Maximum turns of one conversation when an image's answers are grouped.
  public var turnsMax: Int
  /// Maximum characters of a new instruction.
  public var instructionCharactersMax: Int

  // The rest is not in the paper.

  /// The most requests to teacher, judge and augmentor together; nil for no limit. A task has its
  /// own.
  public var maxTeacherRequests: Int?
  /// Whether that limit has to cover a judge.
  public var paysJudge = false
  public var selection = SelectionRule.random
  /// Candidates that the student answers for each one that is selected; nil for the default.
  public var candidatesPerAnswer: Int?
  /// Whether the judge has to pass a `JudgeTrial`.
  public var checksJudge = true

  public init(
    iterations: Int = 4, threshold: Double = 0.33, minNewInstructions: Int? = nil,
    rougeLMax: Double = 0.7, temperature: Double = 0.5, judgeAttempts: Int = 3, seed: UInt64 = 1,
    turnsMax: Int = 8, instructionCharactersMax: Int = 500
  ) {
    self.iterations = iterations
    self.threshold = threshold
    self.minNewInstructions = minNewInstructions
    self.rougeLMax = rougeLMax
    self.temperature = temperature
    self.judgeAttempts = judgeAttempts
    self.seed = seed
    self.turnsMax = turnsMax
    self.instructionCharactersMax = instructionCharactersMax
  }
}

extension Method {
  /// The size of the cache pool in each iteration, if each one admits `minNewInstructions`. An
  /// existing instruction yields at most one new one.
  public func instructionsByIteration(first: Int) -> [Int] {
    let shares = maxTeacherRequests.map { RequestShares($0, given: first, method: self) }
    var counts: [Int] = []
    for _ in 0..<iterations {
      guard let last = counts.last else {
        counts.append(shares?.first ?? first)
        continue
      }
      if shares?.perIteration == 0 { break }
      let requested = min(
        last, minNewInstructions ?? first, sourcesMax(requests: shares?.perIteration))
      let selected = shares.flatMap { $0.candidates > 0 ? $0.perIteration : nil }
      counts.append(last + (selected ?? requested))
    }
    return counts
  }
}
