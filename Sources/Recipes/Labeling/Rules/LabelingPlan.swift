/// How many answers the run of `comd label` asks for. These decisions affect what labeling costs,
/// but never whether its certificate holds. They are tuned on product photographs and on
/// Caltech-101.
public enum LabelingPlan {
  /// The most images that a classifier selects from.
  public static let candidates = 10_000
  /// The most iterations in which a classifier selects images.
  public static let iterations = 25
  /// The random images from which a classifier starts.
  private static let firstTrainingImages = 60
  /// The fewest images of an iteration. Training ends when fewer are worth choosing.
  private static let iterationSizeMin = 25
  /// Fewer examples than this often have no cross-validated error by luck. The student is then sure
  /// of every image, and cannot tell the certificate where its errors are.
  private static let trainingImagesMin = 100

  /// The requests for the validation set and the first training images, all of them random.
  ///
  /// - Parameters:
  ///   - validation: the requests for a given validation set, which may exceed the usual quarter.
  ///   - isRefitted: whether later iterations add training images.
  public static func firstSample(
    images: Int, limit: Int, validation: Int? = nil, isRefitted: Bool
  ) -> Int {
    let givenValidation = min(validation ?? 0, images)
    let wanted: Int
    if isRefitted {
      wanted = givenValidation + firstTrainingImages
    } else {
      let usual = min(1_000, max(200, images / 4))
      wanted = max(usual, givenValidation + 3 * usual / 4)
    }
    return min(2 * limit / 3, wanted)
  }

  /// The requests that are kept back from a limit for the certificate's random sample.
  ///
  /// - Parameter requests: the number of requests that the limit leaves.
  static func reserve(of requests: Int) -> Int { min(requests, 150 + requests / 10) }

  /// How many candidates the next iteration takes; 0 ends the run.
  ///
  /// - Parameters:
  ///   - errors: for each candidate, the probability that the teacher disagrees with the student.
  ///   - unanswered: the images of the folder that the teacher has not answered, candidates or not.
  ///   - left: the requests that a limit leaves.
  /// - Returns: the number of candidates, and a forecast of the requests that the rest of the
  ///   folder takes unless the student improves.
  public static func next(
    errors: [Float], unanswered: Int, images: Int, agreement: Double, trained: Int, left: Int?
  ) -> (count: Int, forecast: Int) {
    let sorted = errors.sorted(by: >)
    let allowed = Certificate.errorsAllowed(agreement, of: images)
    // Each candidate stands for this many unanswered images of the folder.
    let scale = max(1, Double(unanswered) / Double(max(1, errors.count)))
    let allowedAmongCandidates = Double(allowed) / scale
    let forecast = RequestForecast(sorted, allowed: Int(allowedAmongCandidates))
    let requests = Int(scale * Double(forecast.chosen)) + forecast.drawn

    // Selection makes the candidates easier than the rest of a larger folder, for which a better
    // student also saves more. So they have to reach a stricter target.
    let strictlyAllowed = Int(allowedAmongCandidates / min(2, scale))
    let wanted = RequestForecast(sorted, allowed: strictlyAllowed).chosen
    let iterationSize = max(iterationSizeMin, trained / 5)
    var count = wanted < iterationSizeMin ? 0 : min(wanted, iterationSize)
    if trained < trainingImagesMin { count = max(count, min(requests, iterationSize)) }
    if let left { count = min(count, left - reserve(of: left)) }
    if count < 10 { count = 0 }
    return (count, min(unanswered, requests))
  }
}
