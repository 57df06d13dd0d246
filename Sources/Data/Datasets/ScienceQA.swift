import ComdBasics
import ComdMessages
import Foundation

/// Reads ScienceQA's test questions.
///
/// Two layouts are supported:
/// - `test*.jsonl`: `{"id", "question", "answer", "image"}`, where `question` is in LLaVA's format
///   (context, question, then the choices `A. …`) and `answer` is the letter. Subject and grade
///   come from `meta` or from a `problems*.json` beside the file; a record without them counts only
///   in the context columns.
/// - ScienceQA's own `problems.json`: the records of the split `test`, with images in
///   `images/test/ID/image.png` or `test/ID/image.png`.
///
/// The columns are those of the paper's Table 1: NAT, SOC, LAN by subject; TXT with a text as
/// context, IMG with an image, NO with neither; G1-6 and G7-12 by grade.
///
/// - Parameter path: the file, or the folder that contains it.
/// - Source: Lu et al. 2022, section 5.1.
public func readScienceQA(at path: String) throws(DataProblem) -> EvaluationSet {
  let root = isFolder(path) ? path : folder(of: path)
  let names = ((try? FileManager.default.contentsOfDirectory(atPath: root)) ?? []).sorted()
  let problems = names.first { $0.hasPrefix("problems") && $0.hasSuffix(".json") }
    .map { root + "/" + $0 }
  let lines =
    isFolder(path)
    ? names.first { $0.hasPrefix("test") && $0.hasSuffix(".jsonl") }.map { root + "/" + $0 }
    : path.hasSuffix(".jsonl") ? path : nil
  if let lines {
    let known = try problems.map { file throws(DataProblem) in try readProblems(file) }
    return scienceQASet(try readLines(lines, known: known ?? [:]), in: root)
  }
  guard let file = isFolder(path) ? problems : path else {
    throw DataProblem(
      file: path, .unreadable("neither test*.jsonl nor problems*.json is in this folder"))
  }
  return scienceQASet(try readTest(file, root: root), in: root)
}

private func scienceQASet(_ items: [EvaluationItem], in root: String) -> EvaluationSet {
  var set = EvaluationSet(imageFolder: root, items: items)
  if Set(items.map(\.images.isEmpty)).count > 1 {
    set.notes = ["VLMEvalKit's ScienceQA has only the questions with an image: the column IMG"]
  }
  let graded = items.count { $0.categories.contains { $0.hasPrefix("G") } }
  if graded > 0, graded < items.count {
    set.notes.append("subject and grade are known for only \(graded) of \(items.count) questions")
  }
  return set
}

/// The questions of ScienceQA's `problems.json` by their ids.
private func readProblems(_ file: String) throws(DataProblem) -> [String: JSONValue] {
  guard case .object(let members) = try readJSON(file) else {
    throw DataProblem(file: file, .unexpected("format", "an object of questions keyed by id"))
  }
  return Dictionary(members.map { ($0.name, $0.value) }) { $1 }
}

private func readLines(
  _ file: String, known: [String: JSONValue]
) throws(DataProblem) -> [EvaluationItem] {
  try readItems(file) { record, _ throws(DataProblem.Kind) in
    let name = try record.text("id")
    let question = questionText(try record.text("question"))
    let choices = choicesBelow(question)
    let letter = try record.text("answer").uppercased()
    guard let place = letters.firstIndex(of: letter), place < max(choices.count, 1) else {
      throw .unexpected("answer \"\(letter)\"", "the letter of a choice")
    }
    let image = try record.image(in: ["image"])
    let about = [record["meta"], known[name]]
    let context = question.hasPrefix("Context:") && !question.hasPrefix("Context: N/A\n")
    return EvaluationItem(
      name: name, image: image, question: question + letterRequest,
      expected: .choice(letter: letter, choices: choices),
      categories: columns(
        subject: about.lazy.compactMap { $0?["subject"]?.text }.first, context: context,
        image: image != nil, grade: about.lazy.compactMap { $0?["grade"]?.text }.first),
      source: parts(of: question, choices, asking: known[name]?["question"]?.text))
  }
}

/// Splits a question in LLaVA's format; nil if it has no choices.
///
/// - Parameter known: the question without its context; if nil, it is the line before the choices.
private func parts(
  of text: String, _ choices: [String], asking known: String?
) -> BenchmarkQuestion? {
  guard let end = text.ranges(of: "\nA. ").last, !choices.isEmpty else { return nil }
  var hint = ""
  var question = String(text[..<end.lowerBound])
  if question.hasPrefix("Context:") {
    let rest = question.dropFirst("Context:".count)
    let lastLine = String(rest.split(whereSeparator: \.isNewline).last ?? "")
    question = known.flatMap { rest.hasSuffix($0) ? $0 : nil } ?? lastLine
    hint = trimmed(String(rest.dropLast(question.count)))
  }
  return BenchmarkQuestion(
    benchmark: .scienceQA, hint: hint == "N/A" ? "" : hint, question: trimmed(question))
}

private func readTest(_ file: String, root: String) throws(DataProblem) -> [EvaluationItem] {
  let tested = try readProblems(file).filter { $0.value["split"]?.text == "test" }
    .sorted { (Int($0.key) ?? 0, $0.key) < (Int($1.key) ?? 0, $1.key) }
  guard !tested.isEmpty else { throw DataProblem(file: file, .noRecords) }
  let images = isFolder(root + "/images/test") ? "images/test" : "test"
  var items: [EvaluationItem] = []
  for (name, problem) in tested {
    do throws(DataProblem.Kind) {
      items.append(try item(name, problem, images: "\(images)/\(name)/"))
    } catch {
      throw DataProblem(file: "\(file), question \(name)", error)
    }
  }
  return items
}

private func item(
  _ name: String, _ problem: JSONValue, images: String
) throws(DataProblem.Kind) -> EvaluationItem {
  let choices = (problem["choices"]?.list ?? []).compactMap(\.name)
  let answer = try problem.integer("answer")
  guard choices.indices.contains(answer), choices.count <= letters.count else {
    throw .unexpected("answer \(answer)", "the index of one of at most \(letters.count) choices")
  }
  let context = trimmed(problem["hint"]?.text ?? "")
  let question = try problem.text("question")
  let asked = withChoices(question, choices)
  let image = try problem.image(in: ["image"])
  return EvaluationItem(
    name: name, image: image.map { images + $0 },
    question: (context.isEmpty ? asked : "Context: \(context)\n\(asked)") + letterRequest,
    expected: .choice(letter: letters[answer], choices: choices),
    categories: columns(
      subject: problem["subject"]?.text, context: !context.isEmpty, image: image != nil,
      grade: problem["grade"]?.text),
    source: BenchmarkQuestion(benchmark: .scienceQA, hint: context, question: question))
}

/// Parses the choices `A. …`, `B. …` at the end of a question; a choice may span several lines.
private func choicesBelow(_ question: String) -> [String] {
  let lines = question.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" }
  guard let start = lines.lastIndex(where: { $0.hasPrefix("A. ") }) else { return [] }
  var choices: [String] = []
  for line in lines[start...] {
    if choices.count < letters.count, line.hasPrefix(letters[choices.count] + ". ") {
      choices.append(String(line.dropFirst(3)))
    } else {
      choices[choices.count - 1] += "\n" + line
    }
  }
  return choices
}

private func columns(subject: String?, context: Bool, image: Bool, grade: String?) -> [String] {
  let subjects = ["natural science": "NAT", "social science": "SOC", "language science": "LAN"]
  var columns: [String] = []
  if let subject, let column = subjects[subject] { columns.append(column) }
  if context { columns.append("TXT") }
  if image { columns.append("IMG") }
  if !context && !image { columns.append("NO") }
  if let grade, let year = Int(grade.drop { !$0.isNumber }) {
    columns.append(year <= 6 ? "G1-6" : "G7-12")
  }
  return columns
}
