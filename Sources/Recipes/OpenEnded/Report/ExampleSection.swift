import ComdCoordinatorRuntime
import ComdMessages
package import ComdSharedSteps
import ComdStore
import Foundation

/// The example sections of a report: the student answers that changed most, the hardest
/// instructions of the last judged iteration, and a random sample of it. Empty without judgments.
package func exampleSections(_ run: RunExamples) throws -> String {
  let store = try run.store
  guard let iterations = try store.judgedIterations() else { return "" }
  let first = iterations.lowerBound
  let last = iterations.upperBound
  let hardest = try hardestExamples(in: store, iteration: last)
  let drawn = try randomExamples(in: store, iteration: last)
  func answers(_ example: JudgedExample) -> [String] {
    [teacherAnswer(example), studentAnswer(example, "student")]
  }
  func changed(isWorse: Bool) throws -> [String] {
    try store.mostChanged(from: first, to: last, isWorse: isWorse, count: 5).map { oldest, newest in
      let answers = [
        teacherAnswer(newest), studentAnswer(oldest, "student, iteration \(first)"),
        studentAnswer(newest, "student, iteration \(last)"),
      ]
      return article(newest, answers: answers, run)
    }
  }
  return try section("Largest regressions", changed(isWorse: true))
    + section("Largest improvements", changed(isWorse: false))
    + section(
      "Hardest instructions in iteration \(last)",
      hardest.map { article($0, answers: answers($0), run) })
    + section(
      "Random sample of instructions from iteration \(last)",
      drawn.map { article($0, answers: answers($0), run) })
}

private func hardestExamples(in store: RunStore, iteration: Int) throws -> [JudgedExample] {
  var choice = ExampleChoice(iteration: iteration)
  choice.order = .difficulty
  choice.count = 10
  choice.difficultOnly = true
  return try store.examples(choice).examples
}

/// The seed is fixed, so that a run's report always shows the same examples.
private func randomExamples(in store: RunStore, iteration: Int) throws -> [JudgedExample] {
  var single = ExampleChoice(iteration: iteration)
  single.count = 1
  var counting = single
  counting.countsAll = true
  let total = try store.examples(counting).total
  var random = SeededRandom(seed: 1, "report examples")
  let offsets = random.shuffled(Array(0..<total)).prefix(20).sorted()
  return try offsets.flatMap { offset in
    single.offset = offset
    return try store.examples(single).examples
  }
}

private func section(_ title: String, _ articles: [String]) -> String {
  if articles.isEmpty { return "" }
  return """
    <h2>\(escaped(title))</h2>
    <p>Judge scores range from \(scoreScale.lowerBound) to \(scoreScale.upperBound) and are shown \
    for both orders: teacher's answer first / student's answer first.</p>
    \(articles.joined(separator: "\n"))
    """
}

private func article(_ example: JudgedExample, answers: [String], _ run: RunExamples) -> String {
  let images = example.images.compactMap { digest -> String? in
    // The image file may have been moved since the run.
    guard let bytes = try? run.image(digest.hex, edge: 240) else { return nil }
    return imageTag(bytes, alt: "image for instruction \(example.id)")
  }
  return """
    <article><div>\(images.joined())</div><div><h3>\(escaped(example.question))</h3>
    <div class="answers">\(answers.joined())</div></div></article>
    """
}

private func teacherAnswer(_ example: JudgedExample) -> String {
  answer("teacher", example.teacher, [example.teacherFirst[0], example.studentFirst[0]])
}

private func studentAnswer(_ example: JudgedExample, _ who: String) -> String {
  answer(who, example.student, [example.teacherFirst[1], example.studentFirst[1]])
}

/// Formats a score like `10` or `7.4`.
private func scoreText(_ score: Double) -> String {
  let text = String(format: "%.1f", score)
  return text.hasSuffix(".0") ? String(text.dropLast(2)) : text
}

private func answer(_ who: String, _ text: String?, _ scores: [Double]) -> String {
  "<div><b>\(who): \(scores.map(scoreText).joined(separator: " / "))</b>"
    + "<p>\(escaped(text ?? "–"))</p></div>"
}
