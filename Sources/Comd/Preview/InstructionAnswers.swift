import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdOpenEnded
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import ComdStore
import Foundation

extension Run {
  func answers(to sample: InstructionSample) async throws -> SampleAnswers {
    if sample.hasStarted {
      throw ComdError.invalidInput(
        "the run in \(folder) has started: see `comd report \(shellWord(folder))`, or use another "
          + "--dir")
    }
    let asked = try await sample.examples(settings, reporter)
    let rows = asked.value.map(PreviewFindings.Answer.init)
    // A list would raise the mean length of a single request.
    let tokens = try TokensPerRequest(in: sample.budget.ledger, sample: rows)
    func replyTokens() throws -> Int {
      try sample.budget.ledger.totals()[.teacher]?.usage.replyTokens ?? 0
    }
    let tokensBeforeList = try replyTokens()
    var listed: [InstructionSample.Example] = []
    if sample.hasList {
      listed = try await sample.budget.withTeacher(of: settings, reporter) { teacher in
        try await sample.listedExamples(from: teacher)
      }
    }
    let listedRows = listed.map(PreviewFindings.Answer.init)
    var text = text(of: rows)
    let mapping = try RunStore(reading: folder).pixelMapping()
    var html = html(of: rows, asked.value, mapping)
    if !listed.isEmpty {
      let title = "The teacher's first list of new instructions and answers"
      text += "\n\n\(title):\n" + self.text(of: listedRows)
      html += "<h2>\(escaped(title))</h2>" + self.html(of: listedRows, listed, mapping)
    }
    var answers = SampleAnswers(
      rows: rows + listedRows, timing: asked.timing, tokens: tokens, text: text,
      heading: "\(rows.count) random instructions", html: html)
    // A reply from the ledger is not counted again. A token is about four bytes.
    answers.conversationTokens = try sample.conversationBytes().map {
      try max($0 / 4, replyTokens() - tokensBeforeList)
    }
    return answers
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

  private func html(
    of rows: [PreviewFindings.Answer], _ examples: [InstructionSample.Example],
    _ mapping: PixelMapping
  ) -> String {
    let cards = zip(examples, rows).map { example, row in
      let image = example.images.first.flatMap {
        try? thumbnail($0.read(), name: $0.name, mapping: mapping)
      }
      return imageCard(
        image, name: row.image,
        [("instruction", row.instruction), ("answer", row.answer), ("problem", row.problem)])
    }
    return "<section class=\"cards\">\(cards.joined(separator: "\n"))</section>"
  }
}

extension PreviewFindings.Answer {
  fileprivate init(_ example: InstructionSample.Example) {
    self.init(
      image: example.images.first?.name ?? "", instruction: example.instruction?.transcript,
      answer: example.answer, problem: example.problem, promptTokens: example.promptTokens)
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
