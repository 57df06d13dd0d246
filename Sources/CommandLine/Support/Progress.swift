package import Comd
import CoordinatorCore
import Foundation
import Logging

/// Shows the library's events on standard error.
package let terminal: Reporter = {
  var reporter = Reporter { event in
    switch event {
    case .info(let message): log("comd: " + message)
    case .warning(let message): log("comd: " + message, .warning)
    case .progress(let update) where update.isFinal: liveLine.finish(update.text)
    case .progress(let update): liveLine.show(update.text.printableLine)
    }
  }
  reporter.serviceLog = makeLogger
  reporter.onStatus = { liveLine.show($0.screenText) }
  return reporter
}()

extension ProgressUpdate {
  /// The throughput is the mean since the start, and the ETA is derived from it.
  var text: String {
    progressLine(phase, unit: unit, done: completed, total: total, after: elapsed ?? .zero)
  }
}

extension StatusReport {
  /// The state of the run in one line; a progress bar while its files are read.
  var progressText: String {
    preparing.map { ProgressUpdate($0).text } ?? line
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
