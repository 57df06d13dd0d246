import Domain

/// Reads a benchmark in VLMEvalKit's format: a tab-separated table that contains the images.
///
/// Columns: `index`, `image` (base64, or the `index` of the row that has it), `question`, `answer`,
/// and optionally `hint`, the choices `A`, `B` and so on, `category` and `l2-category`. The row
/// determines how its answer is scored: by letter if it has choices, as yes or no, by VQA accuracy
/// if it lists several answers, and otherwise as a string or a number within 5 %. This covers
/// MMStar, MMBench, AI2D, ScienceQA, SEED-Bench, RealWorldQA, POPE, MME, TextVQA and ChartQA.
///
/// - Source: the tables that VLMEvalKit downloads (Duan et al. 2024).
public func readBenchmarkTable(at file: String) throws(DataProblem) -> EvaluationSet {
  let letters = letters.prefix(10)
  let records = CSVRecords(
    BufferedFile(file), columns: [["index"], ["question"], ["answer"]],
    optional: ["image", "hint", "category", "l2-category"] + letters.map { $0.lowercased() },
    expected: "a table with the columns index, image, question and answer, separated by tabs",
    rowBytesMax: 64 << 20)
  var images: [String: String] = [:]
  var items: [EvaluationItem] = []
  for next in records {
    let row = try next.get()
    func problem(_ kind: DataProblem.Kind) -> DataProblem {
      DataProblem(file: file, record: row.number, line: row.line, kind)
    }
    let fields = row.fields.map(trimmed)
    let (index, question, answer) = (fields[0], fields[1], fields[2])
    if question.isEmpty { throw problem(.emptyQuestion(turn: 1)) }
    if answer.isEmpty { throw problem(.missing("answer")) }
    var image: String?
    if fields[3].utf8.count > 64 {
      // The decoder detects the format from the magic bytes and ignores the URL's media type.
      image = "data:image/jpeg;base64," + fields[3]
      images[index] = image
    } else if !fields[3].isEmpty {
      // A missing row affects only this question, which is left without its image.
      image = images[fields[3]] ?? "row \(fields[3])"
    }
    let choices = Array(fields[7...].prefix { !$0.isEmpty && $0 != "nan" })
    guard let expected = expected(answer, choices: choices) else {
      throw problem(.unexpected("answer \"\(answer)\"", "the letter of a choice"))
    }
    let asked = (fields[4].isEmpty ? "" : fields[4] + "\n") + question
    items.append(
      EvaluationItem(
        name: index, image: image,
        question: withChoices(asked, choices) + request(for: expected, after: asked),
        expected: expected,
        categories: [fields[6], fields[5]].filter { !$0.isEmpty }))
  }
  return EvaluationSet(imageFolder: folder(of: file), items: items)
}

private func expected(_ answer: String, choices: [String]) -> ExpectedAnswer? {
  if choices.count > 1 {
    let letter = answer.uppercased()
    return letters.prefix(choices.count).contains(letter)
      ? .choice(letter: letter, choices: choices) : nil
  }
  if answer.hasPrefix("[") { return quotedTexts(answer).map { .answers($0) } }
  switch answer.lowercased() {
  case "yes": return .yesNo(true)
  case "no": return .yesNo(false)
  default: return .near(answer)
  }
}

/// The answer-format instruction, appended to a question that does not already contain it.
private func request(for expected: ExpectedAnswer, after question: String) -> String {
  switch expected {
  case .choice: letterRequest
  case .yesNo where question.lowercased().contains("yes or no"): ""
  case .yesNo, .near, .answers, .exact: shortRequest
  case .like, .reference: ""
  }
}

/// Parses a Python or JSON list of strings, `['a', "b's"]`; nil for anything else.
private func quotedTexts(_ list: String) -> [String]? {
  var texts: [String] = []
  var rest = list.dropFirst()
  while let first = rest.first, first != "]" {
    rest.removeFirst()
    guard first == "'" || first == "\"" else {
      if first == "," || first == " " { continue }
      return nil
    }
    var text = ""
    while let next = rest.popFirst(), next != first {
      text.append(next == "\\" ? rest.popFirst() ?? next : next)
    }
    texts.append(text)
  }
  return rest.first == "]" && !texts.isEmpty ? texts : nil
}
