import ComdData
import ComdSharedRules
import Foundation

/// A table for both the text and the HTML report.
package typealias Table = (header: [String], rows: [[String]])

/// A table as text, without a trailing newline.
package func textTable(_ header: [String], _ rows: [[String]]) -> String {
  String(renderTable([header] + rows.map { $0.map(\.printableLine) }).dropLast())
}

/// A text that fits into a cell of a table.
package func shortened(_ text: String) -> String { text.count > 60 ? text.prefix(59) + "…" : text }

/// A fraction 0…1 in percent, with one decimal.
package func percent(_ share: Double?) -> String {
  share.map { String(format: "%.1f %%", $0 * 100) } ?? "–"
}

/// Three significant digits without an exponent: `0.123`, `12.3`, `1230`.
package func short(_ value: Double) -> String {
  switch abs(value) {
  case 100...: String(format: "%.0f", value)
  case 10..<100: String(format: "%.1f", value)
  case 1..<10: String(format: "%.2f", value)
  case _: String(format: "%.3f", value)
  }
}

/// Like `12,345`, in every locale.
package func grouped(_ number: Int) -> String {
  number.formatted(.number.locale(Locale(identifier: "en_US")))
}

/// Uppercases the first letter.
package func capitalized(_ sentence: String) -> String {
  sentence.prefix(1).uppercased() + sentence.dropFirst()
}

extension InputTrial {
  package var table: Table {
    let rows = inputs.map {
      [$0.name + ($0 == chosen ? " (chosen)" : ""), short($0.loss), short($0.gigaflops)]
    }
    let trimmed = (trimming ?? []).map {
      ["\($0.name), on \($0.losses.count) images with blank margins", short($0.loss), "–"]
    }
    return (["resolutions tried", "loss before fine-tuning", "GFLOP"], trimmed + rows)
  }
}
