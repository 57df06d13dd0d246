import ComdMessages
import ComdOpenEndedRules
import ComdSharedSteps

// What a verdict says about the forms of answer that the student has kept and lost.

extension InstructionFollowing {
  /// Nil unless the student has clearly lost a form.
  var lossSentence: String? {
    if lost.isEmpty { return nil }
    let names = lost.map(\.form.name)
    let list = [names.dropLast().joined(separator: ", ")].filter { !$0.isEmpty } + names.suffix(1)
    return "Fine-tuning has made it worse at following requests for "
      + "\(list.joined(separator: " and ")): \(counts(of: lost))."
  }

  /// The greatest loss. The reply is about one of the user's images, so it may be private.
  var exampleSentence: String? {
    lost.first?.example.map { example in
      let question = example.instruction.split(separator: "\n")
      let asked = question.count > 1 ? "\(question[0]) …" : example.instruction
      let count = example.after.split(whereSeparator: \.isWhitespace).count
      let reply = shortened(trimmed(example.after).printableLine)
      return "Asked \"\(asked)\", it replies in \(count) \(count == 1 ? "word" : "words"): "
        + "\"\(reply)\""
    }
  }

  /// Nil if `lossSentence` says more.
  var keptSentence: String? {
    lost.isEmpty ? "On requests for a length or a format, \(counts(of: forms))." : nil
  }

  var table: Table {
    let rows = forms.map {
      [$0.form.name + ($0.isLost ? " (lost)" : ""), "\($0.checks)", "\($0.before)", "\($0.after)"]
    }
    return (["requests for", "checks", "passed before", "passed after"], rows)
  }

  private func counts(of results: [Result]) -> String {
    func sum(_ count: (Result) -> Int) -> Int { results.map(count).reduce(0, &+) }
    return "it passes \(sum(\.after)) of \(sum(\.checks)) checks, against \(sum(\.before)) before"
  }
}

extension AnswerForm {
  fileprivate var name: String {
    switch self {
    case .long: "a long answer"
    case .sentence: "one sentence"
    case .oneWord: "one word"
    case .yesOrNo: "a yes or no"
    case .number: "a number"
    case .letter: "a letter"
    }
  }
}
