import ComdData

extension InstructionVerdict {
  /// What the measurements amount to.
  public enum Outcome: Sendable {
    case improved, worse
    /// Only ROUGE-L shows a gain, and that cannot tell whether the answers are correct.
    case moreSimilar
    /// The student is not clearly worse with another image.
    case guessing
    /// The student is not clearly worse with another image, but so few questions may hide that.
    case tooFewQuestions
    /// So many answers are not measured that they may hide a gain.
    case unmeasured
    /// The student is better than before, but no control shows that it uses the image.
    case uncontrolled
    case unchanged
  }

  /// On the annotated photographs of docs/results.md, the default students gain 8 to 10 points
  /// over their controls. A student is said to guess only if its interval excludes such a gain.
  private static let gainOfLookingStudent = 0.08
  /// The same for ROUGE-L, in which most words of a sentence are the same for any image.
  private static let rougeLOfLookingStudent = 0.03

  /// The measurements of whether the student gives the teacher's answers, in any wording.
  private var deciding: [Agreement] {
    guard let sentences else { return [overall] }
    return [shortAnswers?.overall, sentences.relativeScore].compactMap(\.self)
  }

  private var measurements: [Agreement] { deciding + [sentences?.rougeL].compactMap(\.self) }

  /// Whether any measurement shows that the student beats the control.
  public var usesImage: Bool { measurements.contains(where: \.usesImage) }

  public var outcome: Outcome {
    func showsGain(_ measured: Agreement) -> Bool {
      measured.isBetter && (measured.usesImage || images == 0)
    }
    // The judge may prefer answers that are less like the teacher's.
    let mayBeWorse = sentences?.relativeScore == nil ? measurements : deciding
    if mayBeWorse.contains(where: \.isWorse) { return .worse }
    if deciding.contains(where: showsGain) { return .improved }
    if measurements.contains(where: showsGain) { return .moreSimilar }

    /// Whether so many answers are not measured that they may hide a gain over a baseline.
    func lacksJudge(baseline: Int?) -> Bool {
      sentences == nil && !hasJudgedSample
        && 5 * ((unmeasuredAnswers ?? 0) + (baseline ?? 0)) > overall.questions
    }
    if overall.gainOverControl != nil, !usesImage {
      if lacksJudge(baseline: unmeasuredControlAnswers) { return .unmeasured }
      return excludesLookingStudent ? .guessing : .tooFewQuestions
    }
    if !usesImage, measurements.contains(where: \.isBetter) { return .uncontrolled }
    return lacksJudge(baseline: unmeasuredAnswersBefore) ? .unmeasured : .unchanged
  }

  private var excludesLookingStudent: Bool {
    let short = sentences == nil ? overall : shortAnswers?.overall
    return short?.gainOverControl?.upper ?? 0 < Self.gainOfLookingStudent
      && sentences?.rougeL.gainOverControl?.upper ?? 0 < Self.rougeLOfLookingStudent
  }

  /// Whether the student is better than before, and that is not owed to guessing.
  public var hasImproved: Bool { outcome == .improved }

  /// Whether the judged answers stand for all unmeasured ones.
  public var hasJudgedSample: Bool {
    (judgedQuestions ?? 0) >= Self.judgedSampleMin && answersWithoutScores == nil
  }
}
