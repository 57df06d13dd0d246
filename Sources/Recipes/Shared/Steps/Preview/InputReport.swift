/// How a run would use its inputs.
package struct InputReport: Encodable, Sendable {
  /// One file, or one evaluation set.
  package struct Source: Encodable, Sendable {
    package var name: String
    package var file: String
    package var records: Int
    package var skipped: Int
    /// The number of skipped records, by reason.
    package var reasons: [String: Int]
    /// The first skipped records, with their reasons.
    package var examples: [String]
  }

  /// Minimum, median, 90th percentile and maximum of a distribution.
  package struct Spread: Encodable, Sendable {
    package var least: Int
    package var median: Int
    package var ninetieth: Int
    package var most: Int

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

  package struct Training: Encodable, Sendable {
    package var name: String
    package var samples: Int
    package var steps: Int
  }

  /// The name of pretraining in `sources` and `trainings`, which other programs read.
  package static let pretrainingName = "stage 1"

  /// Problems that prevent the run from starting.
  package var problems: [String] = []
  package var sources: [Source] = []
  /// The number of first instructions that the teacher will be asked for; nil if the run has
  /// instructions. The figures below then describe placeholders.
  package var firstInstructions: Int?
  package var questions = 0
  /// Size of the validation set, which is not part of `questions`.
  package var validation = 0
  /// Instructions with at least one image.
  package var questionsWithImage = 0
  /// Instructions that duplicate an earlier one about the same images, and are therefore left out.
  package var repeatedQuestions = 0
  package var images = 0
  /// The images' longer edge, in pixels.
  package var imageEdges: Spread?
  /// Prompt length in the student's tokens, including image tokens.
  package var questionTokens: Spread?
  /// Length of the pretraining samples, in tokens.
  package var sampleTokens: Spread?
  package var contextLength: Int?
  /// Pretraining and the first iteration's fine-tuning. Later training runs depend on the
  /// instructions' difficulty.
  package var trainings: [Training] = []

  /// The names in JSON, which other programs read.
  private enum CodingKeys: String, CodingKey {
    case problems, sources, questions, repeatedQuestions, questionTokens, sampleTokens
    case contextLength, trainings, firstInstructions
    case validation = "heldOut"
    case questionsWithImage = "questionsWithPicture"
    case images = "pictures"
    case imageEdges = "pictureEdges"
  }
}
