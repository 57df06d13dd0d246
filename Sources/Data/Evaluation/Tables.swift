import ComdMessages

/// A table of accuracies in percent with two decimals: one row per score, with the `Average` over
/// all items in the last column. A column without items shows a dash.
///
/// - Parameters:
///   - rows: a row's name and its score.
///   - columns: categories in the order of the columns.
public func accuracyTable(
  _ rows: [(name: String, score: EvaluationScore)], columns: [String]
) -> String {
  let body = rows.map { name, score in
    let cells = columns.map { column in
      let category = score.categories.first { $0.name == column }
      return percent(items: category?.items ?? 0, correct: category?.correct ?? 0)
    }
    return [name] + cells + [percent(items: score.items, correct: score.correct)]
  }
  return renderTable([["Method"] + columns + ["Average"]] + body)
}

/// The columns that the paper shows for this evaluation set; nil if it does not show the set.
public func paperColumns(of form: EvaluationFormat) -> [String]? {
  switch form {
  case .scienceQA: ["NAT", "SOC", "LAN", "TXT", "IMG", "NO", "G1-6", "G7-12"]
  case .seedBench: seedBenchColumns
  case .llavaTest: ["Con", "CR", "DD"]
  case .exactMatch, .shapes, .table, .captions: nil
  }
}

/// Formats rows of cells as text, with the first column left-aligned, the others right-aligned, and
/// two spaces between them. The first row is the header and is underlined.
///
/// - Precondition: all rows have the same number of cells.
public func renderTable(_ rows: [[String]]) -> String {
  guard let header = rows.first else { return "" }
  precondition(rows.allSatisfy { $0.count == header.count }, "\(header.count) cells a row expected")
  let widths = header.indices.map { column in rows.map { $0[column].count }.max() ?? 0 }
  var lines = rows.map { row in
    row.indices.map { column in
      let space = String(repeating: " ", count: widths[column] - row[column].count)
      return column == 0 ? row[column] + space : space + row[column]
    }.joined(separator: "  ")
  }
  let width = widths.reduce(0, +) + 2 * (widths.count - 1)
  lines.insert(String(repeating: "-", count: width), at: 1)
  return lines.joined(separator: "\n") + "\n"
}

/// `87.50`, rounded half up in integer arithmetic, or a dash without items.
private func percent(items: Int, correct: Int) -> String {
  guard items > 0 else { return "-" }
  let hundredths = (20_000 * correct + items) / (2 * items)
  let fraction = String(hundredths % 100)
  return "\(hundredths / 100)." + (fraction.count == 1 ? "0" : "") + fraction
}
