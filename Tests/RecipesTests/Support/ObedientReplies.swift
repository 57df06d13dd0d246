import ComdOpenEndedRules

extension AnswerForm {
  /// A reply that has this form.
  var obedientReply: String {
    switch self {
    case .long:
      "A brown dog runs across the wet sand, while two children in red coats watch it from behind "
        + "an old wooden fence. Gray clouds cover"
    case .sentence: " A dog runs on the sand."
    case .oneWord: " Brown."
    case .yesOrNo: " No."
    case .number: " 2."
    case .letter: " Answer: B"
    }
  }
}
