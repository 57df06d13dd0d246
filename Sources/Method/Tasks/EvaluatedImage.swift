import Distillation
public import Domain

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

extension ImageTask {
  /// - Parameter field: of the schema; empty for the whole answer.
  func agree(_ a: String?, _ b: String?, at field: [String] = []) -> Bool {
    guard let a, let b else { return false }
    if field.isEmpty { return agree(a, b) }
    return agree(value(of: a, at: field), value(of: b, at: field), at: root.member(at: field))
  }

  /// Images that the teacher did not answer do not count; those that the student did not answer
  /// count as disagreements without any confidence.
  public func confidenceRecord(_ answers: [EvaluatedImage], students: Int? = nil)
    -> ConfidenceRecord
  {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    let task = knowingWords(of: rows.compactMap(\.teacher))
    func confidences(_ agrees: Bool) -> [Double] {
      rows.filter { task.agree($0.student?.text, $0.teacher) == agrees }
        .map { $0.student?.confidence ?? 0 }.sorted()
    }
    return ConfidenceRecord(
      agreed: confidences(true), disagreed: confidences(false),
      effective: effectiveCount(ofGroups: rows.map(\.image.group)), students: students)
  }

  /// Whether the student agrees with the teacher, for each image of `confidenceRecord`.
  public func agreements(_ answers: [EvaluatedImage]) -> [Bool] {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    let task = knowingWords(of: rows.compactMap(\.teacher))
    return rows.map { task.agree($0.student?.text, $0.teacher) }
  }

  /// Whether to correct the teacher's choices by its prior: unless there are at least 20 human
  /// labels that are not mere corrections of it, and it does not get more of them right.
  ///
  /// - Parameters:
  ///   - labeled: the teacher's replies about validation images, with their labels.
  ///   - unlabeled: the number of the other validation images.
  /// - Returns: also the number of correct answers with and without it.
  public func keepsPrior(
    _ prior: [Double], labeled: [(GenerationResult, String)], unlabeled: Int
  )
    -> (keeps: Bool, with: Int, without: Int)
  {
    let correct = [prior, nil].map { prior in
      labeled.count { answer(in: $0.0, prior: prior)?.text == $0.1 }
    }
    let canTell =
      labeled.count >= 20
      && !areCorrections(.init(count: correct[0], total: labeled.count), unlabeled: unlabeled)
    return (!canTell || correct[0] > correct[1], correct[0], correct[1])
  }
}
