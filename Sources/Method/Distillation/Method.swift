/// Where the two scores come from that determine an instruction's difficulty. The raw value is the
/// word in `cluster.yaml`.
public enum ScoreSource: String, Hashable, Codable, Sendable, CaseIterable {
  /// The expected value of each score, from the judge's probabilities of all pairs of scores. Works
  /// with any judge, whatever text it would write.
  case expected
  /// The judge is asked which answer is better; the scores follow from its probabilities of either
  /// reply. Small models compare better than they score.
  case preference
  /// The scores that the judge writes, as in the paper; its text may contain none.
  case written
  /// No judge: how many words the student's answer shares with the teacher's.
  case agreement
}

/// The questions that the student learns in a round. The raw value is the word in `cluster.yaml`.
public enum TrainingScope: String, Hashable, Codable, Sendable, CaseIterable {
  /// Those of all rounds so far: what is not asked again is forgotten.
  case all
  /// Those that are new in this round, as in the paper.
  case new
}

/// What the new questions of a round are about. The raw value is the word in `cluster.yaml`.
public enum ImageSource: String, Hashable, Codable, Sendable, CaseIterable {
  /// Images of stage 1 that no question shows yet, as long as there are any.
  case fresh
  /// The images of the questions that they are written from, as in the paper.
  case same
}

/// What one sample of a tuning is. The raw value is the word in `cluster.yaml`.
public enum SampleFormat: String, Hashable, Codable, Sendable, CaseIterable {
  /// The questions about one image, each as it will be asked: none sees the others.
  case questions
  /// All of them as the turns of one dialogue, as in the paper.
  case dialogues
}

/// A way to choose the settings of the method together. The raw value is the word in
/// `cluster.yaml`.
public enum MethodPreset: String, Hashable, Codable, Sendable, CaseIterable {
  /// What students learnt most from: docs/results.md.
  case standard
  /// As Li et al. 2024 describe it.
  case paper
}

/// The settings of the method itself, with the paper's values as defaults.
///
/// - Source: Li et al. 2024, sections 3.3 and 4.1.3.
public struct Method: Hashable, Codable, Sendable {
  /// Rounds of the second stage.
  public var iterations: Int
  /// τ: an instruction is difficult iff its eq. 6 score reaches this.
  public var threshold: Double
  /// The least number of new instructions that a round asks for; nil: as many as the run began
  /// with. With 0, only difficult ones are varied, and as many easy ones: so does the paper.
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
  /// The most instructions that are judged after the last round: nothing is chosen from them, they
  /// only tell how the student compares with its teacher.
  public static let lastAssessedMax = 500

  /// How many instructions each round has in all, if it gets as many new ones as it asks for at
  /// least. It asks for one from each earlier instruction at most.
  public func instructionsByIteration(first: Int) -> [Int] {
    var counts: [Int] = []
    for _ in 0..<iterations {
      counts.append(counts.last.map { $0 + min($0, minNewInstructions ?? first) } ?? first)
    }
    return counts
  }
}
