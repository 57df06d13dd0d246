import ComdCoordinatorRuntime
import ComdDomain
import ComdFormats
import ComdRecipes
import ComdSettings
import ComdStore
import Foundation

extension Run {
  /// `preview` for a run without a task.
  func previewInstructions() async throws -> (PreviewFindings, String) {
    guard try !RunStore(reading: folder).hasStarted() else {
      throw ComdError.invalidInput(
        "the run in \(folder) has started: see `comd report \(folder)`, or use another --dir")
    }
    let preview = try InstructionPreview(
      settings, runFolder: folder, resultsFrom: resultsFrom, log: reporter.serviceLog("preview"))
    defer { preview.close() }
    let asked = try await preview.examples(settings, reporter)
    let answers = asked.value.map { example in
      PreviewFindings.Answer(
        image: example.images.first?.name ?? "", instruction: example.instruction?.transcript,
        answer: example.answer, problem: example.problem)
    }
    let forecast = try RunForecast(settings, preview, examples: asked.value)
    var findings = PreviewFindings(answers: answers, teacherRequests: forecast.requests)
    findings.studentSeconds = forecast.totalSeconds
    try findings.extrapolate(asked.timing, preview.budget.ledger, settings)

    let path = folder + "/preview.html"
    try write(Data(page(findings, asked.value).utf8), toFile: path)
    reporter.info("preview: \(path). To start the run, rerun the command without --preview")
    let lines = answers.map { row in
      let answer = [row.answer, row.problem.map { "(\($0))" }].compactMap(\.self)
      let image = row.image.isEmpty ? "" : row.image + ": "
      return [
        image + (row.instruction ?? "(no instruction)"), "  " + answer.joined(separator: " "),
      ]
      .map { $0.printableLine }.joined(separator: "\n")
    }
    return (findings, (lines + [""] + findings.sentences(settings)).joined(separator: "\n"))
  }

  private func page(_ findings: PreviewFindings, _ examples: [InstructionPreview.Example]) -> String
  {
    let cards = zip(examples, findings.answers).map { example, row in
      let image = example.images.first.flatMap {
        try? thumbnail($0.read(), name: $0.name, mapping: .standard)
      }
      return imageCard(
        image, name: row.image,
        [("instruction", row.instruction), ("answer", row.answer), ("problem", row.problem)])
    }
    return htmlPage(
      title: "\(settings.run): preview",
      """
      <h1>\(cards.count) random instructions</h1>
      <p class="summary">\(escaped(findings.sentences(settings).joined(separator: " ")))</p>
      <section class="cards">\(cards.joined(separator: "\n"))</section>
      """)
  }
}

extension InstructionPreview {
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
