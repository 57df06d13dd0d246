public import ComdMessages
import ComdSharedRules

/// `R^T` and `R^S`: the mean of each score over the two orders.
///
/// - Source: Li et al. 2023, section 3.3.2.
public func meanScores(teacherFirst: ScorePair, studentFirst: ScorePair) -> ScorePair {
  ScorePair(
    teacher: (teacherFirst.teacher + studentFirst.teacher) / 2,
    student: (teacherFirst.student + studentFirst.student) / 2)
}

/// How difficult an instruction is: `S = (|R^S − R^T| + 1) / max(R^S, R^T)` (eq. 6).
///
/// Two good answers make an instruction easy (9 and 9: 1/9), two bad ones make it difficult (1 and
/// 1: 1), and so does a wide gap. The paper's text contradicts its formula in one example: it calls
/// the instruction with both scores 9 "much more difficult" than the one with both scores 1. This
/// function follows the formula, as does the rest of the paper, where a higher `S` is more
/// difficult.
///
/// Scores have at most two decimals, so their means are multiples of 1/200. The quotient is
/// computed from integers, so that rounding cannot push an instruction below a threshold that it
/// meets exactly.
///
/// - Parameter scores: means over both orders, each within 1…10, multiples of 1/200.
/// - Returns: from 0.1 (both 10) to 1.
/// - Source: Li et al. 2023, eq. 6.
public func difficulty(_ scores: ScorePair) -> Double {
  precondition(
    scoreRange.contains(scores.teacher) && scoreRange.contains(scores.student),
    "scores within \(scoreScale) expected, \(scores.teacher) and \(scores.student) given")
  let teacher = (200 * scores.teacher).rounded()
  let student = (200 * scores.student).rounded()
  return (abs(student - teacher) + 200) / max(student, teacher)
}

/// Scores without a judge: the teacher's answer is the reference and gets 10; the student's gets
/// from 1 to 10.
///
/// - Parameter agreement: how far the student's answer agrees with the teacher's, from 0 to 1.
/// - Returns: multiples of 1/100.
public func agreementScores(_ agreement: Double) -> ScorePair {
  let worst = scoreRange.lowerBound
  let best = scoreRange.upperBound
  return ScorePair(
    teacher: best, student: (100 * worst + 100 * (best - worst) * agreement).rounded() / 100)
}

/// Averages both orders (eq. 5), computes the difficulty (eq. 6) and compares it with the
/// threshold: an instruction is difficult iff `S ≥ τ`.
public func assess(
  teacherFirst: ScorePair, studentFirst: ScorePair, threshold: Double
) -> Assessment {
  let value = difficulty(meanScores(teacherFirst: teacherFirst, studentFirst: studentFirst))
  return .judged(
    teacherFirst: teacherFirst, studentFirst: studentFirst, difficulty: value,
    difficult: value >= threshold)
}

/// Whether the judge takes the student's answer to be the teacher's in other words: both are good,
/// and about equally so. That is the paper's test for an easy instruction, with its threshold.
public func judgeFindsAgreement(teacherFirst: ScorePair, studentFirst: ScorePair) -> Bool {
  difficulty(meanScores(teacherFirst: teacherFirst, studentFirst: studentFirst))
    < Method().threshold
}

/// How the student's answer compares with the teacher's.
public enum CompetitionOutcome: Hashable, Sendable {
  case win, tie, loss

  /// Answers tie if the judge finds agreement, or if their mean scores are less than a point apart.
  ///
  /// - Returns: nil if the answers have no scores.
  public init?(_ assessment: Assessment) {
    guard case .judged(let teacherFirst, let studentFirst, _, _) = assessment else { return nil }
    let means = meanScores(teacherFirst: teacherFirst, studentFirst: studentFirst)
    let lead = means.student - means.teacher
    let agree = judgeFindsAgreement(teacherFirst: teacherFirst, studentFirst: studentFirst)
    self = agree || abs(lead) < 1 ? .tie : lead > 0 ? .win : .loss
  }
}

/// Whether the judge's verdict is unchanged when the answers are swapped: the same answer wins in
/// both orders, or both are ties.
public func isOrderConsistent(teacherFirst: ScorePair, studentFirst: ScorePair) -> Bool {
  sign(teacherFirst.teacher - teacherFirst.student)
    == sign(studentFirst.teacher - studentFirst.student)
}

private func sign(_ difference: Double) -> Int {
  difference > 0 ? 1 : difference < 0 ? -1 : 0
}
