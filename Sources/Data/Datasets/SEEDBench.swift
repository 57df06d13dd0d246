/// SEED-Bench's questions about images: `SEED-Bench.json`, dimensions 1 to 9.
///
/// A question includes its four choices; the columns are those of the paper's Table 2.
///
/// - Parameter path: the file, or the folder that contains it. Images are expected in the folder
///   `SEED-Bench-image` beside it.
/// - Source: Li et al. 2023 (SEED-Bench), section 3.
public func readSEEDBench(at path: String) throws(DataProblem) -> EvaluationSet {
  let file = isFolder(path) ? path + "/SEED-Bench.json" : path
  let items = try readItems(file) { question, _ throws(DataProblem.Kind) in
    guard try question.text("data_type") == "image" else { return nil }
    let dimension = try question.integer("question_type_id")
    guard (1...seedBenchColumns.count).contains(dimension) else {
      throw .unexpected(
        "question_type_id \(dimension)", "1…\(seedBenchColumns.count) for an image")
    }
    let choices = try ["a", "b", "c", "d"].map { letter throws(DataProblem.Kind) in
      try question.text("choice_" + letter)
    }
    let answer = try question.text("answer")
    guard letters.prefix(choices.count).contains(answer) else {
      throw .unexpected("answer \"\(answer)\"", "A, B, C or D")
    }
    let asked = try question.text("question")
    return EvaluationItem(
      name: try question.text("question_id"), image: try question.text("data_id"),
      question: withChoices(asked, choices) + letterRequest,
      expected: .choice(letter: answer, choices: choices),
      categories: [seedBenchColumns[dimension - 1]],
      source: BenchmarkQuestion(benchmark: .seedBench, hint: "", question: asked))
  }
  guard !items.isEmpty else { throw DataProblem(file: file, .noRecords) }
  return EvaluationSet(imageFolder: folder(of: file) + "/SEED-Bench-image", items: items)
}

/// Scene understanding, instance identity, attributes, location, counting, spatial relations,
/// interaction, visual reasoning, text recognition: dimensions 1 to 9.
public let seedBenchColumns = ["SUG", "IIY", "IAS", "ILN", "ICG", "SRS", "IIN", "VRG", "TRN"]
