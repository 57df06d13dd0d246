import ComdTask
import ComdTaskRules

/// What the page of `comd review` sends when a key decides an image.
struct SubmittedDecision: Decodable {
  /// The image's digest.
  var id: String
  /// Whether the first answer is right, and whether the second is.
  var right: [Bool]?
  /// The correct answer, if neither is.
  var label: String?
  /// True, in place of `right`, if the person cannot tell.
  var cannotTell: Bool?

  var isComplete: Bool { cannotTell == true || right?.count == 2 }

  /// - Precondition: it `isComplete`.
  /// - Throws: `invalidInput` if the label is no answer to the task.
  func decision(about image: AnsweredImages.Image, _ task: ImageTask) throws -> ReviewState.Decision
  {
    var decision = ReviewState.Decision(about: image)
    if let label, !label.isEmpty, cannotTell != true {
      guard let own = task.canonical(label) else {
        throw ComdError.invalidInput(
          task.choices == nil
            ? "That is not a valid answer to this task." : "That is not one of the choices.")
      }
      decision.label = own
      decision.teacherIsRight = task.agree(own, image.teacher ?? "")
      decision.studentIsRight = task.agree(own, image.student ?? "")
    } else if let right, cannotTell != true, right.contains(false) || task.allowsSeveralAnswers {
      decision.teacherIsRight = right[image.showsTeacherFirst ? 0 : 1]
      decision.studentIsRight = right[image.showsTeacherFirst ? 1 : 0]
      if decision.teacherIsRight != decision.studentIsRight {
        decision.label = decision.teacherIsRight ? image.teacher : image.student
      }
    } else {
      decision.cannotTell = true
    }
    return decision
  }
}

extension ImageTask {
  /// Whether two answers that disagree can both be right, as two wordings can. Classes exclude each
  /// other, so whoever accepts both of them cannot tell.
  var allowsSeveralAnswers: Bool { choices == nil && heads == nil }
}
