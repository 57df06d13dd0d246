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

/// How two instructions about the same image are compared: `method.duplicates` in `cluster.yaml`.
public enum DuplicateRule: String, Hashable, Codable, Sendable, CaseIterable {
  /// Like `rougeL`, but a few differing words also make two instructions distinct if those are
  /// short: "How many chairs are there?" does not repeat "How many lamps are there?". Sentences
  /// that both have, such as a format instruction, do not count toward their length.
  case contentWords = "content-words"
  /// Two instructions are duplicates if their ROUGE-L reaches `Method.rougeLMax`, as in the paper.
  case rougeL = "rouge-l"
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

/// A variant of the method: `method.preset` in `cluster.yaml`. An extension of `Method` has what it
/// decides.
public enum MethodPreset: String, Hashable, Codable, Sendable, CaseIterable {
  /// The settings with the best accuracy: docs/results.md.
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
  public var preset = MethodPreset.standard
  /// Iterations of the distillation loop.
  public var iterations: Int
  /// τ: an instruction is difficult iff its eq. 6 score reaches this.
  public var threshold: Double
  /// If set, an iteration augments the difficult instructions, as many easy ones, and more of
  /// those up to this number (paper: 0). Otherwise it augments mostly difficult ones.
  public var minNewInstructions: Int?
  /// Sampling temperature of teacher, judge and augmentor.
  public var temperature: Double
  /// Attempts per order of the answers before an instruction counts as unjudged.
  public var judgeAttempts: Int
  /// The seed from which all random draws of the run are derived; see `Seeds`.
  public var seed: UInt64

  // The rest is not in the paper.

  /// The most requests to teacher, judge and augmentor together; nil for no limit. With 0, a task
  /// uses only the answers of an earlier run.
  public var maxTeacherRequests: Int?
  /// The source of scores that the user has asked for, also by naming a judge; nil for neither.
  public var requestedScores: ScoreSource?
  /// False if the user has a prompt for one new instruction, but none for a list of them. The
  /// built-in prompt for lists must not take its place.
  public var hasListPrompt = true
  /// The most answers about one image that the teacher gives in one reply (paper: 1).
  public var answersPerRequest = 1
  /// Whether the augmentor is another model than the teacher.
  public var hasOwnAugmentor = false
  public var duplicates = DuplicateRule.contentWords
  public var selection = SelectionRule.random
  /// Candidates that the student answers for each one that is selected; nil for the default.
  public var candidatesPerAnswer: Int?
  /// Whether the judge has to pass a `JudgeTrial`.
  public var checksJudge = true
  /// Whether the student is also trained on its own untrained answers: see `Replay`.
  public var replays = true

  public init(
    iterations: Int = 4, threshold: Double = 0.33, minNewInstructions: Int? = nil,
    temperature: Double = 0.5, judgeAttempts: Int = 3, seed: UInt64 = 1
  ) {
    self.iterations = iterations
    self.threshold = threshold
    self.minNewInstructions = minNewInstructions
    self.temperature = temperature
    self.judgeAttempts = judgeAttempts
    self.seed = seed
  }
}

// MARK: - What the preset decides

extension Method {
  /// Whether an iteration fine-tunes on the instructions of all iterations so far, which prevents
  /// catastrophic forgetting. The paper trains only on the new ones.
  public var trainsOnAllInstructions: Bool { preset != .paper }

  /// Whether an image's instructions become the turns of one conversation, as in the paper.
  /// Otherwise they share the image as their prefix, and do not attend to each other.
  public var joinsTurns: Bool { preset == .paper }

  /// Whether new instructions are about images that have none yet, until those run out. In the
  /// paper, they are about the images of their sources.
  public var asksAboutNewImages: Bool { preset != .paper }

  /// How many instructions about one image the augmentor writes in a reply without answers
  /// (paper: 1).
  public var instructionsPerRequest: Int { preset == .standard && hasListPrompt ? 4 : 1 }

  public var scores: ScoreSource { requestedScores ?? .expected }

  /// Whether the judge also gets answers of a few words, which are otherwise compared directly. A
  /// limit on requests then has to cover the judge.
  public var judgesShortAnswers: Bool {
    scores != .agreement && (preset == .paper || requestedScores != nil)
  }
}

// MARK: - Limits

extension Method {
  /// A new instruction is rejected if its ROUGE-L with one about the same image reaches this.
  public static let rougeLMax = 0.7
  /// The most instructions about an image that share a training sample. That covers a list of
  /// answers, and a few of the user's own questions.
  public var turnsMax: Int { max(8, answersPerRequest + answersPerRequest / 3) }

  /// The most characters of a new instruction. A long source allows a longer one.
  package static func instructionCharactersMax(like source: String) -> Int {
    max(500, 2 * source.count)
  }
}
