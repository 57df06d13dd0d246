import ArgumentParser
package import Comd
import ComdCoordinatorCore
import Foundation
import ComdLocks
import Logging

/// Shows the library's events on standard error.
package let terminal = makeReporter(log: nil, isVerbose: true)

/// The option of the commands that run a coordinator and its workers.
struct Verbosity: ParsableArguments {
  @Flag(
    help: "Also show the workers and the coordinator's log, which is kept in RUN/coordinator.log.")
  var verbose = false

  /// A level or a format for the log in the environment implies `--verbose`.
  func reporter(log: LogFile) -> Reporter {
    makeReporter(log: log, isVerbose: verbose || logsJSON || chosenLogLevel != nil)
  }
}

private func makeReporter(log file: LogFile?, isVerbose: Bool) -> Reporter {
  var reporter = Reporter { event in
    switch event {
    case .info(let message):
      log("comd: " + message)
      file?.append(message, .notice)
    case .warning(let message):
      log("comd: " + message, .warning)
      file?.append(message, .warning)
    case .progress(let update) where update.isFinal: liveLine.finish(update.text)
    case .progress(let update): liveLine.show(update.text.printableLine)
    }
  }
  let bars = Mutex(PhaseBars())
  reporter.serviceLog = { makeLogger($0, file: file, isVerbose: isVerbose) }
  reporter.onStatus = { status in
    if isVerbose { return liveLine.show(status.screenText) }
    if let ended = bars.withLock({ $0.update(status, at: .now) }) { liveLine.finish(ended) }
    if status.preparing != nil || status.progress.total > 0 || status.progressLines.count > 1 {
      liveLine.show(status.progressLines.map(\.printableLine).joined(separator: "\n"))
    }
  }
  return reporter
}

/// Finds the moment at which a phase's progress bar becomes a permanent line.
struct PhaseBars {
  private var current: (progress: StatusReport.Progress, since: ContinuousClock.Instant)?
  private var training: StatusReport.Training?

  /// - Returns: the last line of the phase before, if that has just ended and has had work.
  mutating func update(_ status: StatusReport, at now: ContinuousClock.Instant) -> String? {
    let new = status.progress
    let old = current
    let isSame = new.title == old?.progress.title
    let stepsBefore = training?.steps ?? 0
    let stepsNow = status.training?.steps ?? 0
    let isRolledBack = training?.name == status.training?.name && stepsBefore > stepsNow
    training = status.training
    // Between its last job and the next phase, a phase may look empty.
    if !isSame || new.total > 0 { current = (new, isSame ? old?.since ?? now : now) }
    guard !isSame, !isRolledBack, let (last, since) = old, last.total > 0 else { return nil }
    // The line has no count, because the phase may have got more jobs since its last status.
    return "\(last.title)  \(bar(1))  in \(clock((now - since) / .seconds(1)))"
  }
}

extension ProgressUpdate {
  /// A bar if the total is known, the count, the mean throughput since the start, and the ETA.
  var text: String {
    let seconds = (elapsed ?? .zero) / .seconds(1)
    let rate = seconds > 0 ? Double(completed) / seconds : 0
    let speed = rate > 0 ? "  \(short(rate)) \(unit)/s" : ""
    guard let total, total > 0 else { return "\(phase)  \(completed) \(unit)\(speed)" }
    let missing = total - completed
    let left = rate > 0 && missing > 0 ? "  \(clock(Double(missing) / rate)) left" : ""
    return progressBar(phase, unit: unit, done: completed, total: total) + speed + left
  }
}

extension StatusReport {
  /// The state of the run in one line, with a progress bar.
  var progressText: String { progressLines.joined(separator: "  ") }

  /// The progress bar and, if there is one, the reason why it does not move.
  fileprivate var progressLines: [String] {
    if let preparing { return [ProgressUpdate(preparing).text] }
    let shown = progress
    let count = workers.count { $0.isEndpoint != true }
    // Whether another encoder is tried depends on the result of this one.
    let left = phase.hasPrefix("probing") ? "left for these features" : "left"
    let parts: [String?] = [
      shown.total > 0
        ? progressBar(shown.title, unit: shown.unit, done: shown.done, total: shown.total)
        : shown.title,
      shown.unit == "steps"
        ? training?.loss.map { "loss \(rounded($0, 3))" }
        : jobsPerSecond.map { "\(short($0)) jobs/s" },
      shown.secondsLeft.flatMap { $0 >= 1 ? "\(clock($0)) \(left)" : nil },
      runEtaSeconds.flatMap { $0 >= 1 ? "(\(clock($0)) in the run)" : nil },
      count == 1 ? nil : "\(count) workers",
    ]
    let isWaiting = paused || count == 0 && phase != "finished"
    return [
      parts.compactMap(\.self).joined(separator: "  "), isWaiting ? waitingFor : troubles?.first,
    ].compactMap(\.self)
  }
}

private func bar(_ share: Double) -> String {
  let filled = Int((share * 20).rounded(.down))
  return String(repeating: "█", count: filled) + String(repeating: "░", count: 20 - filled)
    + "  \(Int(share * 100))%"
}

private func progressBar(_ what: String, unit: String, done: Int, total: Int) -> String {
  "\(what)  \(bar(min(1, Double(done) / Double(total))))  \(done)/\(total) \(unit)"
}
