public import ComdDistillation
public import ComdDomain

/// Everything that a `TaskSplit` depends on, apart from the images' contents.
public struct SplitRequest: Sendable {
  /// The names of all images in the folder, in any order.
  public var names: [String]
  /// How many images the teacher may be asked about.
  public var requestsMax: Int
  public var seed: UInt64
  public var grouping = Grouping.auto
  /// The labels that the user has given, by the name of their image.
  public var labels: [String: TaskSplit.Label] = [:]
  /// The size of the validation set. If it is nil, the previous size is kept, or one is chosen from
  /// the number of images.
  public var validationSize: Int?

  /// With several iterations, images that the limit does not cover become candidates.
  public var method = Method(iterations: 1)
  /// If set, all requests are for the first iteration, and this many other images are candidates.
  /// Reused answers about training images then count toward `requestsMax`.
  public var candidateCount: Int?

  /// The split of an earlier run. Its validation set is kept, unless images of it are lost.
  public var previous: TaskSplit?
  /// If this is false, a new validation set is drawn, and only the answers of `previous` are
  /// reused.
  public var mayKeepValidation = true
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

  /// The number of validation images that the draw aims at.
  var targetValidationSize: Int {
    let defaultSize = Self.defaultValidationSize(of: min(names.count, requestsMax))
    let previousSize = previous?.validation.count ?? 0
    return validationSize ?? (previousSize > 0 ? previousSize : defaultSize)
  }
}
