/// How many answers the run of `comd label` asks for. These decisions affect what labeling costs,
/// but never whether its certificate holds. They were measured in docs/log/labeling.md.
public enum LabelingPlan {
  /// The most images that a classifier selects from.
  public static let candidates = 10_000
  /// The most iterations in which it selects.
  public static let iterations = 20

  /// The requests for the validation set and the first training images, all of them random.
  ///
  /// - Parameters:
  ///   - validation: the requests for a given validation set, which may exceed the usual quarter.
  ///   - isRefitted: whether later iterations add training images.
  public static func firstSample(
    images: Int, limit: Int, validation: Int? = nil, isRefitted: Bool
  ) -> Int {
    let usual = isRefitted ? 200 : min(1_000, max(200, images / 4))
    return min(2 * limit / 3, max(usual, min(validation ?? 0, images) + 3 * usual / 4))
  }

  /// The requests that are kept back from a limit for the certificate's random sample.
  ///
  /// - Parameter requests: those that the limit leaves.
  static func reserve(of requests: Int) -> Int { min(requests, 150 + requests / 10) }

  /// How many candidates the next iteration takes; 0 ends the run.
  ///
  /// - Parameters:
  ///   - errors: for each candidate, the probability that the teacher disagrees with the student.
  ///   - unanswered: the images of the folder that the teacher has not answered, candidates or not.
  ///   - left: the requests that a limit leaves.
  /// - Returns: also the requests that the rest of the folder takes, unless the student improves.
  public static func next(
    errors: [Float], unanswered: Int, images: Int, agreement: Double, trained: Int, left: Int?
  ) -> (count: Int, forecast: Int) {
    let (sorted, allowed) = (errors.sorted(by: >), Certificate.errorsAllowed(agreement, of: images))
    let scale = max(1, Double(unanswered) / Double(max(1, errors.count)))
    let forecast = RequestForecast(sorted, allowed: Int(Double(allowed) / scale))
    // Selection makes the candidates easier than the rest of a larger folder, for which a better
    // student also saves more. So they have to reach a stricter target.
    let wanted = RequestForecast(sorted, allowed: Int(Double(allowed) / scale / min(2, scale)))
      .chosen
    var count = wanted < 50 ? 0 : min(wanted, max(50, trained / 6))
    if let left { count = min(count, left - reserve(of: left)) }
    let requests = Int(scale * Double(forecast.chosen)) + forecast.drawn
    return (count < 10 ? 0 : count, min(unanswered, requests))
  }
}
