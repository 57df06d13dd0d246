import ComdMessages
import Foundation

/// Reads a benchmark in VLMEvalKit's format: a tab-separated table.
///
/// Columns: `index`, `question` and `answer`; `image` (base64, a list of them, or the `index` of
/// the row that has it) or `image_path` (a path or a list of paths); optionally `hint`, the choices
/// `A`, `B` and so on, `category`, `l2-category`, `split` and `g_index`.
///
/// A row with choices is scored by letter. For other rows, the file's name selects the metric
/// (`Benchmark`); if it is unknown, the reference answer does. The set's notes list each difference
/// from VLMEvalKit.
///
/// - Returns: one item for each row, in order.
/// - Source: the tables that VLMEvalKit downloads (Duan et al. 2024).
public func readBenchmarkTable(at file: String) throws(DataProblem) -> EvaluationSet {
  let benchmark = Benchmark(file: file)
  let records = CSVRecords(
    BufferedFile(file), columns: [["index"], ["question"], ["answer"]],
    optional: Row.optionalColumns,
    expected: "a table with the columns index, image, question and answer, separated by tabs",
    rowLimit: .bytes)
  var images = TableImages(file)
  var rows: [Row] = []
  var items: [EvaluationItem] = []
  for next in records {
    var row = Row(try next.get().value.map(trimmed))
    items.append(try next.read { _ throws(DataProblem.Kind) in try row.item(of: benchmark) }.get())
    images.take(from: &row)
    rows.append(row)
  }
  let hasSplits = Set(rows.map(\.split)).count > 1
  for (place, row) in rows.enumerated() {
    items[place].images = images.names(for: row)
    if hasSplits { items[place].categories.append("split \(row.split)") }
  }
  markRotations(of: &items, rows, isCircular: benchmark == .mmBench)
  var notes = differences(benchmark, rows, items)
  if hasSplits {
    notes.append("the accuracy covers all splits; VLMEvalKit's are the `split` categories")
  }
  return EvaluationSet(imageFolder: folder(of: file), items: items, notes: notes)
}

private struct Row {
  static let optionalColumns =
    ["image", "image_path", "hint", "category", "l2-category", "split", "g_index"]
    + letters.map { $0.lowercased() }

  let index, question, answer, imagePath, hint, category, subcategory, split, group: String
  var image: String
  /// The cells from `A` on.
  let options: [String]

  init(_ fields: [String]) {
    // pandas writes `nan` for a missing value that was converted to a string.
    let optional = fields[3...].map { $0 == "nan" ? "" : $0 }
    index = fields[0]
    question = fields[1]
    answer = fields[2]
    image = optional[0]
    imagePath = optional[1]
    hint = optional[2]
    category = optional[3]
    subcategory = optional[4]
    split = optional[5]
    group = optional[6]
    options = Array(optional[7...])
  }

  var choices: [String] { Array(options.prefix { !$0.isEmpty }) }

  /// The row's item, without its images.
  func item(of benchmark: Benchmark) throws(DataProblem.Kind) -> EvaluationItem {
    var budget = TextBudget()
    for text in [question, hint, answer, category] + options { try budget.spend(text) }
    if question.isEmpty { throw .emptyQuestion(turn: 1) }
    if answer.isEmpty { throw .missing("answer") }
    let expected = try expected(in: benchmark)
    let asked = (hint.isEmpty ? "" : hint + "\n") + question
    let request =
      switch expected {
      case .choice: letterRequest
      case .yesNo where asked.lowercased().contains("yes or no"): ""
      default: shortRequest
      }
    // POPE lists a question once, with the names of all subsets that contain it.
    let subsets = benchmark == .pope ? category.components(separatedBy: ",") : [category]
    var item = EvaluationItem(
      name: index, image: nil, question: withChoices(asked, choices) + request, expected: expected,
      categories: ([subcategory] + subsets).filter { !$0.isEmpty },
      source: BenchmarkQuestion(benchmark: benchmark, hint: hint, question: question))
    item.weight = subsets.count
    return item
  }

  private func expected(in benchmark: Benchmark) throws(DataProblem.Kind) -> ExpectedAnswer {
    if choices.count > 1 {
      let letter = answer.uppercased()
      guard letters.prefix(choices.count).contains(letter) else {
        throw .unexpected("answer \"\(answer)\"", "the letter of a choice")
      }
      return .choice(letter: letter, choices: choices)
    }
    let list = pythonList(answer)
    switch benchmark.metric {
    // With fewer than four votes, no reply could get full credit.
    case .vqaAccuracy where (list?.count ?? 0) < 4, nil: break
    case .substring where category == "Handwritten Mathematical Expression Recognition":
      return .answers(list ?? [answer], .formula)
    case .anls where answer.utf8.count > 10_000:
      throw .unexpected("answer", "at most 10,000 bytes")  // ANLS takes quadratic time
    case let metric?: return .answers(list ?? [answer], metric)
    }
    if let list { return .answers(list, list.count >= 10 ? .vqaAccuracy : .anyNear) }
    switch answer.lowercased() {
    case "yes": return .yesNo(true)
    case "no": return .yesNo(false)
    default: return .answers([answer], .anyNear)
    }
  }
}

/// Resolves the columns `image` and `image_path` to names for `ImageFolder`.
private struct TableImages {
  /// Data URLs by row index.
  private var embedded: [String: [String]] = [:]
  private let root: String
  /// Where VLMEvalKit extracts a table's images, relative to the table.
  private let folders: [String]

  init(_ file: String) {
    root = folder(of: file)
    let name = URL(filePath: file).deletingPathExtension().lastPathComponent
      .replacing("_local", with: "")
    let family = name.prefix { $0 != "_" }
    folders = [name, family + (name.hasSuffix("_V11") ? "_V11" : "")].map { "images/\($0)/" }
  }

  /// Moves a row's embedded images here, and leaves a reference to them.
  mutating func take(from row: inout Row) {
    guard row.image.utf8.count > 64 else { return }
    // A repeated index must not replace the images of the earlier row.
    let key = embedded[row.index] == nil ? row.index : "\0\(embedded.count)"
    // The decoder detects the format from the magic bytes and ignores the URL's media type.
    embedded[key] = (pythonList(row.image) ?? [row.image]).map { "data:image/jpeg;base64," + $0 }
    row.image = key
  }

  func names(for row: Row) -> [String] {
    if let images = embedded[row.image], !row.image.isEmpty || row.index.isEmpty { return images }
    // A missing row affects only this question, whose image is then reported as missing.
    if row.imagePath.isEmpty { return row.image.isEmpty ? [] : ["row \(row.image)"] }
    return (pythonList(row.imagePath) ?? [row.imagePath]).map { path in
      if path.hasPrefix("/") { return path }
      return ([""] + folders).lazy.map { $0 + path }
        .first { FileManager.default.fileExists(atPath: root + "/" + $0) } ?? path
    }
  }
}

/// Links the rows that repeat a question with its choices rotated: they have its index in
/// `g_index`, or an index that is larger by a multiple of a million.
///
/// - Parameter isCircular: the benchmark is known to have rotations. Otherwise, such an index may
///   be a coincidence, so the question and the choices have to match.
private func markRotations(of items: inout [EvaluationItem], _ rows: [Row], isCircular: Bool) {
  let places = Dictionary(zip(rows.map(\.index), rows.indices)) { first, _ in first }
  for (place, row) in rows.enumerated() where row.choices.count > 1 {
    let group = row.group.isEmpty ? Int(row.index).map { "\($0 % 1_000_000)" } : row.group
    guard let group, group != row.index, let original = places[group] else { continue }
    let isRepeated =
      rows[original].question == row.question && Set(rows[original].choices) == Set(row.choices)
    // A rotation of a rotation would belong to no question.
    let isOriginal = [group, ""].contains(rows[original].group)
    if isOriginal, isCircular || isRepeated || !row.group.isEmpty {
      items[place].rotationOf = group
    }
  }
}

/// Where this table is read or scored differently than by VLMEvalKit.
private func differences(
  _ benchmark: Benchmark, _ rows: [Row], _ items: [EvaluationItem]
) -> [String] {
  var notes: [String] = []
  func note(_ count: Int, _ text: String) {
    if count > 0 { notes.append("\(count) of \(rows.count) rows \(text)") }
  }
  let guessed = items.count { item in
    switch item.expected {
    case .choice: false
    case .yesNo: !benchmark.isYesNo
    case .answers(_, let metric): benchmark.metric == nil || metric == .anyNear
    default: true
    }
  }
  note(
    guessed,
    "get their prompt and metric from the type of their answer, which may differ from "
      + "VLMEvalKit's: it selects both by the file's name, such as DocVQA_VAL.tsv")
  let textOnly = items.count { $0.images.isEmpty }
  note(textOnly < rows.count ? textOnly : 0, "have no image and are asked; VLMEvalKit skips them")
  let missingValues: Set = ["None", "NA", "N/A", "n/a", "NULL", "null", "NaN"]
  note(
    rows.count { $0.choices.contains(where: missingValues.contains) },
    "have a choice such as `None`, which is shown; VLMEvalKit reads it as an empty cell")
  note(
    rows.count { row in row.options.count { !$0.isEmpty } > row.choices.count },
    "have choices after an empty one, which are not shown; VLMEvalKit shows them")
  note(rows.count - Set(rows.map(\.index)).count, "repeat the index of another row")
  if benchmark == .mmBench, items.allSatisfy({ $0.rotationOf == nil }) {
    notes.append("the table has no rotated choices, so this is not MMBench's circular accuracy")
  }
  if benchmark == .hallusionBench || benchmark == .amber {
    notes.append("the accuracy is per question; VLMEvalKit also aggregates by group")
  }
  return notes
}

/// Parses a non-empty Python or JSON list of strings and numbers, `['a', "b's", 3]`; nil for
/// anything else.
private func pythonList(_ list: String) -> [String]? {
  guard list.utf8.first == UInt8(ascii: "["), list.utf8.last == UInt8(ascii: "]") else {
    return nil
  }
  var texts: [String] = []
  var rest = list.unicodeScalars.dropFirst().dropLast()
  while let first = rest.first {
    if first == "," || first.properties.isWhitespace {
      rest.removeFirst()
    } else if first == "'" || first == "\"" {
      rest.removeFirst()
      guard let text = takeString(from: &rest, until: first) else { return nil }
      texts.append(text)
    } else {
      let number = rest.prefix { "0123456789.-".unicodeScalars.contains($0) }
      guard Double(String(number)) != nil else { return nil }
      texts.append(String(number))
      rest = rest[number.endIndex...]
    }
  }
  return texts.isEmpty ? nil : texts
}

/// Reads the rest of a string literal, with Python's escapes; nil if it is not closed.
private func takeString(
  from rest: inout Substring.UnicodeScalarView, until quote: Unicode.Scalar
) -> String? {
  let escapes: [Unicode.Scalar: Unicode.Scalar] = [
    "n": "\n", "t": "\t", "r": "\r", "\\": "\\", "'": "'", "\"": "\"",
  ]
  let hexDigits: [Unicode.Scalar: Int] = ["x": 2, "u": 4, "U": 8]
  var text = String.UnicodeScalarView()
  while let next = rest.popFirst() {
    if next == quote { return String(text) }
    guard next == "\\", let kind = rest.first else {
      text.append(next)
      continue
    }
    if let escaped = escapes[kind] {
      text.append(escaped)
      rest.removeFirst()
    } else if let count = hexDigits[kind],
      let code = UInt32(String(rest.dropFirst().prefix(count)), radix: 16),
      let scalar = Unicode.Scalar(code)
    {
      text.append(scalar)
      rest = rest.dropFirst(1 + count)
    } else {
      text.append(next)
    }
  }
  return nil
}
