public import ComdMessages

/// How a classifier was chosen. It is `verdict.classifier` in `report.json`.
public struct ClassifierReport: Codable, Equatable, Sendable {
  /// An encoder at one resolution and depth.
  public struct Trial: Codable, Equatable, Sendable {
    /// The encoder in the form that `--student` takes: `MODEL:PIXELS:LAYERS`.
    public var student: String
    /// Leave-one-out agreement with this many training answers, averaged over the fields.
    public var agreement: Double
    public var images: Int
    /// The cost of encoding one image.
    public var gigaflops: Double
    /// The speed of one worker, including image decoding. It is measured at the encoder's full
    /// depth, and scaled by FLOPs to the other depths. It is absent if the features were imported.
    public var imagesPerSecond: Double?

    public init(
      student: String, agreement: Double, images: Int, gigaflops: Double, imagesPerSecond: Double?
    ) {
      self.student = student
      self.agreement = agreement
      self.images = images
      self.gigaflops = gigaflops
      self.imagesPerSecond = imagesPerSecond
    }
  }

  /// What the student's early exits save, by cross-validation without the validation set.
  public struct EarlyExits: Codable, Equatable, Sendable {
    /// The layers after which an image may leave.
    public var layers: [Int]
    /// The mean cost of an image, to be compared with that of the chosen trial.
    public var gigaflops: Double
    /// The speed of one worker, which is scaled by FLOPs as for a `Trial`.
    public var imagesPerSecond: Double?

    public init(layers: [Int], gigaflops: Double, imagesPerSecond: Double?) {
      self.layers = layers
      self.gigaflops = gigaflops
      self.imagesPerSecond = imagesPerSecond
    }
  }

  public var trials: [Trial]
  public var chosen: Trial
  /// Whether any head adds the zero-shot scores of the class names.
  public var usesClassNames: Bool?
  /// Absent if every image passes through all of the student's layers.
  public var earlyExits: EarlyExits?
  /// Whether the default encoders were searched, and not some that the user has named.
  public var isAutomatic = false
  /// The start of a command that trains another student on the same answers.
  public var rerun = ""

  public init(trials: [Trial], chosen: Trial) {
    self.trials = trials
    self.chosen = chosen
  }
}

/// Where a classifier finds its input among the features that a run has stored.
public struct StoredFeatures: Hashable, Codable, Sendable {
  /// The feature extractor, and the number of its features.
  public var extractor: Digest
  public var count: Int
  /// The index of the first feature that the heads read.
  public var offset: Int

  private enum CodingKeys: String, CodingKey { case extractor, count, offset }

  public init(extractor: Digest, count: Int, offset: Int) {
    self.extractor = extractor
    self.count = count
    self.offset = offset
  }
}
