import ComdCoordinatorRuntime
import ComdDomain
import ComdFormats
import ComdRecipes
import ComdSettings
import ComdStore
import Foundation

extension Run {
  func answers(to sample: InstructionSample) async throws -> SampleAnswers {
    if sample.hasStarted {
      throw ComdError.invalidInput(
        "the run in \(folder) has started: see `comd report \(folder)`, or use another --dir")
    }
    let asked = try await sample.examples(settings, reporter)
    let rows = asked.value.map { example in
      PreviewFindings.Answer(
        image: example.images.first?.name ?? "", instruction: example.instruction?.transcript,
        answer: example.answer, problem: example.problem)
    }
    return SampleAnswers(
      rows: rows, timing: asked.timing,
      tokens: try TokensPerRequest(in: sample.budget.ledger, sample: rows), text: text(of: rows),
      heading: "\(rows.count) random instructions", html: html(of: rows, asked.value))
  }

  private func text(of rows: [PreviewFindings.Answer]) -> String {
    let lines = rows.map { row in
      let answer = [row.answer, row.problem.map { "(\($0))" }].compactMap(\.self)
      let image = row.image.isEmpty ? "" : row.image + ": "
      return [
        image + (row.instruction ?? "(no instruction)"), "  " + answer.joined(separator: " "),
      ]
      .map { $0.printableLine }.joined(separator: "\n")
    }
    return lines.joined(separator: "\n")
  }

  private func html(of rows: [PreviewFindings.Answer], _ examples: [InstructionSample.Example])
    -> String
  {
    let cards = zip(examples, rows).map { example, row in
      let image = example.images.first.flatMap {
        try? thumbnail($0.read(), name: $0.name, mapping: .standard)
      }
      return imageCard(
        image, name: row.image,
        [("instruction", row.instruction), ("answer", row.answer), ("problem", row.problem)])
    }
    return "<section class=\"cards\">\(cards.joined(separator: "\n"))</section>"
  }
}

extension InstructionSample {
  /// Asks the teacher about all items.
  func examples(_ settings: RunSettings, _ reporter: Reporter) async throws -> Timed<[Example]> {
    try await budget.withTeacher(of: settings, reporter) { [self] teacher in
      try await teacher.timing {
        try await reporter.map(items, "asking the teacher", unit: "instructions") {
          try await self.example(of: $0, from: teacher)
        }
      }
    }
  }
}
