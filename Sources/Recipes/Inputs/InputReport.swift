/// How a run would use its inputs.
public struct InputReport: Encodable, Sendable {
  /// One file, or one evaluation set.
  public struct Source: Encodable, Sendable {
    public var name: String
    public var file: String
    public var records: Int
    public var skipped: Int
    /// The number of skipped records, by reason.
    public var reasons: [String: Int]
    /// The first skipped records, with their reasons.
    public var examples: [String]
  }

  /// Minimum, median, 90th percentile and maximum of a distribution.
  public struct Spread: Encodable, Sendable {
    public var least: Int
    public var median: Int
    public var ninetieth: Int
    public var most: Int

    /// Nil if `numbers` is empty.
    init?(_ numbers: [Int]) {
      let sorted = numbers.sorted()
      guard let least = sorted.first, let most = sorted.last else { return nil }
      self.least = least
      self.most = most
      median = sorted[sorted.count / 2]
      ninetieth = sorted[sorted.count * 9 / 10]
    }
  }

  public struct Training: Encodable, Sendable {
    public var name: String
    public var samples: Int
    public var steps: Int
  }

  /// The name of pretraining in `sources` and `trainings`, which other programs read.
  public static let pretrainingName = "stage 1"

  /// Problems that prevent the run from starting.
  public var problems: [String] = []
  public var sources: [Source] = []
  /// The number of first instructions that the teacher will be asked for; nil if the run has
  /// instructions. The figures below then describe placeholders.
  public var firstInstructions: Int?
  public var questions = 0
  /// Size of the validation set, which is not part of `questions`.
  public var validation = 0
  /// What `method.max_teacher_requests` leaves for training data; nil without that limit.
  public var requestsForTraining: Int?
  /// Instructions with at least one image.
  public var questionsWithImage = 0
  /// Instructions that duplicate an earlier one about the same images.
  public var repeatedQuestions = 0
  public var images = 0
  /// The images' longer edge, in pixels.
  public var imageEdges: Spread?
  /// Prompt length in the student's tokens, including image tokens.
  public var questionTokens: Spread?
  /// Length of the pretraining samples, in tokens.
  public var sampleTokens: Spread?
  public var contextLength: Int?
  /// Pretraining and the first iteration's fine-tuning. Later training runs depend on the
  /// instructions' difficulty.
  public var trainings: [Training] = []

  /// The names in JSON, which other programs read.
  private enum CodingKeys: String, CodingKey {
    case problems, sources, questions, repeatedQuestions, questionTokens, sampleTokens
    case contextLength, trainings, firstInstructions, requestsForTraining
    case validation = "heldOut"
    case questionsWithImage = "questionsWithPicture"
    case images = "pictures"
    case imageEdges = "pictureEdges"
  }
}
