public import ComdDatasets
import ComdDistillation
import ComdDomain

/// Converts an answer from an instruction file to ground truth; nil if it is too long for string
/// matching.
public func expectedAnswer(_ answer: String, to question: String) -> ExpectedAnswer? {
  guard answer.count <= 80 else { return nil }
  if let asked = ChoiceQuestion(question) {
    let choices = asked.choices.map { String($0.dropFirst(3)) }
    return chosenLetter(in: answer, choices: choices).map { .choice(letter: $0, choices: choices) }
  }
  switch normalised(answer) {
  case "yes": return .yesNo(true)
  case "no": return .yesNo(false)
  case "": return nil
  case let text: return text.split(separator: " ").count <= 4 ? .exact(answer) : nil
  }
}
