import ComdData
public import ComdMessages

/// All answers about one validation image, each nil if there is no valid one.
public struct EvaluatedImage: Hashable, Sendable {
  public var image: TaskSplit.Item
  /// Whether it is in the random validation set, and not evaluated only for its label.
  public var isValidation: Bool
  public var teacher: String?
  public var untrained: String?
  public var student: TaskAnswer?

  var label: String? { image.label?.isHuman == true ? image.label?.text : nil }
}

/// How many independent images are as informative as these, if those of a group are all alike; nil
/// if no two share a group. It holds for any subset of them, such as the most confident ones.
func effectiveCount(ofGroups groups: [Int?]) -> Double? {
  effectiveCount(of: groups.map { Estimate.Observation(0, group: $0) })
}

/// Their `effectiveSize`; nil if no two share a group.
func effectiveCount(of observations: [Estimate.Observation]) -> Double? {
  let groups = observations.compactMap(\.group)
  return Set(groups).count == groups.count ? nil : effectiveSize(of: observations)
}

extension ImageTask {
  /// Whether two answers agree in one field. A missing answer agrees with nothing.
  ///
  /// - Parameter field: the field's path in the schema, which is empty for the whole answer.
  func agree(_ a: String?, _ b: String?, at field: [String] = []) -> Bool {
    guard let a, let b else { return false }
    if field.isEmpty { return agree(a, b) }
    return agree(value(of: a, at: field), value(of: b, at: field), at: root.member(at: field))
  }

  /// Collects the student's confidences on the validation set. Images that the teacher did not
  /// answer do not count. Those that the student did not answer count as disagreements without any
  /// confidence.
  public func confidenceRecord(_ answers: [EvaluatedImage], students: Int? = nil)
    -> ConfidenceRecord
  {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    func confidences(_ agrees: Bool) -> [Double] {
      rows.filter { agree($0.student?.text, $0.teacher) == agrees }
        .map { $0.student?.confidence ?? 0 }.sorted()
    }
    return ConfidenceRecord(
      agreed: confidences(true), disagreed: confidences(false),
      effective: effectiveCount(ofGroups: rows.map(\.image.group)), students: students)
  }

  /// Whether the student agrees with the teacher, for each image of `confidenceRecord`.
  public func agreements(_ answers: [EvaluatedImage]) -> [Bool] {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    return rows.map { agree($0.student?.text, $0.teacher) }
  }

  /// Decides whether the teacher's choices are corrected by its prior.
  ///
  /// They are, unless human labels show that the correction does not help. That takes at least 20
  /// labels, which must not be mere corrections of the teacher's mistakes.
  ///
  /// - Parameters:
  ///   - labeled: the teacher's replies about validation images, with their labels.
  ///   - unlabeled: the number of the other validation images.
  /// - Returns: the decision, and the number of correct answers with and without the prior.
  public func keepsPrior(
    _ prior: [Double], labeled: [(GenerationResult, String)], unlabeled: Int
  )
    -> (keeps: Bool, with: Int, without: Int)
  {
    func correctAnswers(prior: [Double]?) -> Int {
      labeled.count { reply, label in answer(in: reply, prior: prior)?.text == label }
    }
    let withPrior = correctAnswers(prior: prior)
    let withoutPrior = correctAnswers(prior: nil)
    let accuracy = Verdict.Proportion(count: withPrior, total: labeled.count)
    let canTell = labeled.count >= 20 && !areCorrections(accuracy, unlabeled: unlabeled)
    return (!canTell || withPrior > withoutPrior, withPrior, withoutPrior)
  }
}
