import ComdData
public import ComdMessages
public import ComdSharedRules

/// An instruction about an image that asks for a form of answer. A student gets the same checks
/// before and after fine-tuning, to show what it has forgotten.
public struct FormCheck: Hashable, Sendable {
  public var form: AnswerForm
  public var text: String
  public var image: Digest

  /// Each form is asked about this many images, and each of its wordings about two of them.
  public static let imagesMax = 16
  /// Enough for a long answer to be recognized as one.
  public static let tokensMax = 48

  /// The checks about the first images, in the order of those images.
  public static func all(about images: [Digest]) -> [FormCheck] {
    if images.isEmpty { return [] }
    var seen: Set<FormCheck> = []
    return (0..<imagesMax).flatMap { place in
      AnswerForm.allCases.map { form in
        let wordings = form.instructions
        return FormCheck(
          form: form, text: wordings[place % wordings.count], image: images[place % images.count])
      }
    }.filter { seen.insert($0).inserted }
  }

  public var question: EvaluationQuestion { EvaluationQuestion(images: [image], text: text) }

  /// Whether a model follows instructions at all. One that was trained only on short answers, or
  /// only on captions, passes half of the checks at most.
  ///
  /// - Parameter replies: by the index of their check.
  public static func areMostlyPassed(_ checks: [FormCheck], by replies: [Int: String]) -> Bool {
    2 * replies.count { checks.indices.contains($0) && checks[$0].form.matches($1) } > checks.count
  }
}

/// How often a student has answered in the form that was asked for, before and after fine-tuning.
public struct InstructionFollowing: Codable, Equatable, Sendable {
  /// A check that the student passed only before fine-tuning.
  public struct Example: Codable, Equatable, Sendable {
    public var instruction: String
    public var before: String
    public var after: String
  }

  /// The checks of one form, and how many of them were passed.
  public struct Result: Codable, Equatable, Sendable {
    public var form: AnswerForm
    public var checks: Int
    public var before: Int
    public var after: Int
    /// Whether the student is clearly worse, in an interval that allows for the number of forms.
    public var isLost: Bool
    public var example: Example?
  }

  public var forms: [Result]

  /// The greatest loss first.
  public var lost: [Result] {
    forms.filter(\.isLost).sorted { $0.before &- $0.after > $1.before &- $1.after }
  }

  /// Nil if no check has both replies. One without them does not count.
  ///
  /// - Parameters:
  ///   - before: the replies by the index of their check.
  public init?(_ checks: [FormCheck], before: [Int: String], after: [Int: String]) {
    forms = AnswerForm.allCases.compactMap { form in
      let pairs = checks.enumerated().compactMap { index, check -> Example? in
        guard check.form == form, let before = before[index], let after = after[index] else {
          return nil
        }
        return Example(instruction: check.text, before: before, after: after)
      }
      return pairs.isEmpty ? nil : Result(form, pairs)
    }
    if forms.isEmpty { return nil }
  }
}

extension InstructionFollowing.Result {
  fileprivate init(_ form: AnswerForm, _ pairs: [InstructionFollowing.Example]) {
    self.form = form
    checks = pairs.count
    before = pairs.count { form.matches($0.before) }
    after = pairs.count { form.matches($0.after) }
    let changes = pairs.map {
      Estimate.Observation((form.matches($0.after) ? 1 : 0) - (form.matches($0.before) ? 1 : 0))
    }
    let tail = Estimate.standardTail / Double(AnswerForm.allCases.count)
    isLost = Estimate(ofChanges: changes, tail: tail).upper < 0
    example = pairs.first { form.matches($0.before) && !form.matches($0.after) }
  }
}
