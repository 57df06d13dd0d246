import CoordinatorCore
import CoordinatorRuntime
import Foundation

/// Shows the progress of a long task on standard error. The throughput is the mean since the start,
/// and the ETA is derived from it.
package struct Progress {
  let what: String
  let unit: String
  let total: Int?
  private let start = ContinuousClock.now

  package init(_ what: String, unit: String, total: Int?) {
    self.what = what
    self.unit = unit
    self.total = total
  }

  package func update(_ done: Int) { liveLine.show(text(done).printableLine) }

  /// Prints the final state as a permanent line.
  package func finish(_ done: Int) { liveLine.finish(text(done)) }

  private func text(_ done: Int) -> String {
    progressLine(what, unit: unit, done: done, total: total, after: ContinuousClock.now - start)
  }
}

extension StatusReport {
  /// The state of the run in one line; a progress bar while its files are read.
  var progressText: String {
    preparing?.text ?? line
  }
}

extension PreparationStep {
  var text: String {
    progressLine(what, unit: unit, done: done, total: total, after: .seconds(seconds))
  }
}

/// One line: a bar if the total is known, the count done, the throughput and the ETA.
func progressLine(
  _ what: String, unit: String, done: Int, total: Int?, after elapsed: Duration
) -> String {
  let seconds = elapsed / .seconds(1)
  let rate = seconds > 0 ? Double(done) / seconds : 0
  let speed = rate > 0 ? "  \(short(rate)) \(unit)/s" : ""
  guard let total, total > 0 else { return "\(what)  \(done) \(unit)\(speed)" }
  let share = min(1, Double(done) / Double(total))
  let filled = Int((share * 20).rounded(.down))
  let bar = String(repeating: "█", count: filled) + String(repeating: "░", count: 20 - filled)
  let left = rate > 0 && done < total ? "  \(clock(Double(total - done) / rate)) left" : ""
  return "\(what)  \(bar)  \(Int(share * 100))%  \(done)/\(total) \(unit)\(speed)\(left)"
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
