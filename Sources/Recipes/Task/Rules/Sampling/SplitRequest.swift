public import ComdMessages
public import ComdSharedRules

/// Everything that a `TaskSplit` depends on, apart from the images' contents.
public struct SplitRequest: Sendable {
  /// The names of all images in the folder, in any order.
  public var names: [String]
  /// How many images the teacher may be asked about. Those in `answered` count toward it.
  public var requestsMax: Int
  public var seed: UInt64
  public var grouping = Grouping.auto
  /// The labels that the user has given, by the name of their image.
  public var labels: [String: TaskSplit.Label] = [:]
  /// The size of the validation set. If it is nil, one is chosen from the number of images.
  public var validationSize: Int?

  /// With several iterations, images that the limit does not cover become candidates.
  public var method = Method(iterations: 1)
  /// If set, all requests are for the first iteration, and this many other images are candidates.
  public var candidateCount: Int?

  /// The images whose answer has been imported from another run, by name. All of them are used,
  /// even beyond `requestsMax`, unless they are related to a validation image.
  public var answered: [String: Digest] = [:]
  /// The images that the student was trained on before this run.
  public var trainedBefore: Set<Digest> = []
  /// The images that a preview has paid for. Those that are not validated on are trained on first.
  public var previewed: Set<String> = []

  public init(names: [String], requestsMax: Int, seed: UInt64) {
    self.names = names
    self.requestsMax = requestsMax
    self.seed = seed
  }

  /// The size of the validation set unless the user gives one: a quarter of a small sample, 200 for
  /// 800 to 2,000 images, and then a tenth, up to 1,000.
  public static func defaultValidationSize(of images: Int) -> Int {
    min(images / 4, max(200, min(images / 10, 1_000)))
  }

  /// The number of images that the validation set is a share of. A run that stays within its limit
  /// has the same one with and without imported answers, and so the same validation set.
  var sampleSize: Int {
    if Set(answered.values).count <= requestsMax { return requestsMax }
    return Set(answered.values).count + labels.keys.count { answered[$0] == nil }
  }

  /// The number of validation images that the draw aims at.
  var targetValidationSize: Int {
    validationSize ?? Self.defaultValidationSize(of: min(names.count, sampleSize))
  }
}
