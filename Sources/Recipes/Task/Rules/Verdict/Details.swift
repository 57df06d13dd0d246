public import ComdMessages
public import ComdSharedRules

extension Verdict {
  /// What a report says about the run and its models. The outcome depends on none of it.
  public struct Details: Codable, Equatable, Sendable {
    public var prompt: String
    /// True if a person was the teacher, so that agreement is accuracy. Otherwise it is absent.
    public var hasHumanTeacher: Bool?
    /// A few disagreements with the teacher, beginning with those of which the student is most
    /// confident.
    public var disagreements: [Disagreement]
    /// A few images with different answers, chosen without regard to the student's. They are
    /// validation images, or training images if the run has no validation set.
    public var examples: [Example]?
    /// The teacher's answers that calibration has corrected, among those about the training images
    /// and the evaluated images; absent if there is none.
    public var corrections: Corrections?
    public var trainingImages: Int
    /// Images of the folder that `max_teacher_requests` left unused.
    public var unusedImages = 0
    /// How the input of a vision-language student was chosen; absent if it was given.
    public var input: InputTrial?
    public var teacher: Speed?
    public var student: Speed?
    /// How the classifier was chosen. It is absent if the student is a vision-language model.
    public var classifier: ClassifierReport?
    /// After how many images the student has saved what the run cost: in requests to an endpoint,
    /// otherwise in compute time. Absent if it saves nothing.
    public var breakEvenImages: Int?
    /// How the teacher was asked, and what else the reader should know.
    public var notes: [String] = []
  }

  public struct Disagreement: Codable, Equatable, Sendable {
    public var image: String
    public var digest: Digest
    public var teacher: String
    public var student: String
    /// The student's own confidence, before Platt scaling.
    public var confidence: Double
    public var label: String?
  }

  /// An image that illustrates the task in the report.
  public struct Example: Codable, Equatable, Sendable {
    public var image: String
    public var digest: Digest
    public var teacher: String
    /// Absent for a training image.
    public var student: String?

    public init(image: String, digest: Digest, teacher: String, student: String? = nil) {
      self.image = image
      self.digest = digest
      self.teacher = teacher
      self.student = student
    }
  }

  /// What a model costs, as measured in the run.
  public struct Speed: Codable, Equatable, Sendable {
    /// The speed of one worker, or of an endpoint at the concurrency that the run reached.
    public var imagesPerSecond: Double?
    /// The peak memory of one worker, with weights, KV cache and activations.
    public var peakBytes: Int?
    public var costPerImage: Double?
    public var isEndpoint: Bool

    public init(
      imagesPerSecond: Double?, peakBytes: Int?, costPerImage: Double?, isEndpoint: Bool
    ) {
      self.imagesPerSecond = imagesPerSecond
      self.peakBytes = peakBytes
      self.costPerImage = costPerImage
      self.isEndpoint = isEndpoint
    }
  }
}

extension Verdict.Details {
  private static let disagreementsMax = 12

  init(_ task: ImageTask, _ answers: [EvaluatedImage], trainingImages: Int) {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    let different = rows.filter { !task.agree($0.student?.text, $0.teacher) }.map {
      Verdict.Disagreement(
        image: $0.image.name, digest: $0.image.digest, teacher: $0.teacher ?? "",
        student: $0.student?.text ?? "", confidence: $0.student?.confidence ?? 0, label: $0.label)
    }
    let mostConfident = different.sorted { ($1.confidence, $0.image) < ($0.confidence, $1.image) }
    self.init(
      prompt: task.prompt, disagreements: Array(mostConfident.prefix(Self.disagreementsMax)),
      trainingImages: trainingImages)
  }
}

extension Verdict.Speed {
  /// A local model's speed on images that it has not seen. It is unknown if the vision encoder's
  /// output always came from the feature cache.
  ///
  /// - Parameters:
  ///   - cost: what the model's answers have cost.
  ///   - earlier: the cost of a model with a vision encoder of the same shape. A frozen encoder
  ///     runs only in the first evaluation, so its time is taken from there.
  public init(_ cost: WorkCost, earlier: WorkCost = WorkCost()) {
    func encoderSeconds(_ cost: WorkCost) -> Double? {
      let encoded = cost.images - cost.imagesCached
      return encoded > cost.imagesCached ? cost.towerSeconds / Double(encoded) : nil
    }
    var seconds = 0.0
    if let encoder = [cost, earlier].compactMap(encoderSeconds).max() {
      seconds = cost.seconds - cost.towerSeconds + encoder * Double(cost.images)
    }
    self.init(
      imagesPerSecond: seconds > 1e-6 && cost.images > 0 ? Double(cost.images) / seconds : nil,
      peakBytes: cost.peakBytes, costPerImage: nil, isEndpoint: false)
  }
}
