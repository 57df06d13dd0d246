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
  /// No judge: the student's answer is only compared with the teacher's: see `ReferenceAnswer`.
  case agreement
}

/// The answers that the judge is asked about: `method.judged_answers` in `cluster.yaml`.
public enum JudgedAnswers: String, Hashable, Codable, Sendable, CaseIterable {
  /// An answer of a few words is compared with the teacher's directly, which costs no request.
  case long
  /// All that differ from the teacher's. A limit on requests then has to cover the judge.
  case all
}

/// The instructions from which the augmentor writes new ones: `method.sources` in `cluster.yaml`.
public enum SourceRule: String, Hashable, Codable, Sendable, CaseIterable {
  /// Mostly those that the student has failed at, and some random ones.
  case difficult
  /// Random ones, whatever the student answers.
  case random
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
  /// Images that have no instruction yet, until they run out.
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
  /// Like `standard`, with prompts that a teacher of under a billion parameters can follow.
  case smallTeacher = "small-teacher"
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
  /// those up to this number (paper: 0). Otherwise `sources` decides.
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
  public var judgedAnswers = JudgedAnswers.long
  public var sources = SourceRule.difficult
  /// How many instructions about one image the augmentor writes in one reply (paper: 1).
  public var instructionsPerRequest = 4
  public var duplicates = DuplicateRule.contentWords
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
  /// An estimate of the size of the cache pool in each iteration, if all new instructions are
  /// admitted.
  public func instructionsByIteration(first: Int) -> [Int] {
    let shares = maxTeacherRequests.map { RequestShares($0, given: first, method: self) }
    var counts = iterations > 0 ? [shares?.first ?? first] : []
    while counts.count < iterations, shares?.perIteration != 0, let cache = counts.last {
      counts.append(cache + addedInstructions(to: cache, first: first, shares))
    }
    return counts
  }

  private func addedInstructions(to cache: Int, first: Int, _ shares: RequestShares?) -> Int {
    guard let shares else { return min(cache, minNewInstructions ?? first) }
    if shares.candidates > 0 { return shares.perIteration }
    let forJudge = judgedAnswers == .all ? judgeShare(of: shares.perIteration) : 0
    let affordable = newInstructions(forRequests: shares.perIteration - forJudge)
    return instructionsPerRequest > 1 ? affordable : min(cache, affordable)
  }
}
