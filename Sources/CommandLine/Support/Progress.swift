import ArgumentParser
package import Comd
import ComdCoordinatorCore
import ComdPlatform
import ComdSharedSteps
import Foundation
import Logging

/// Shows the library's events on standard error.
package let terminal = makeReporter(log: nil, isVerbose: true)

/// The option of the commands that run a coordinator and its workers.
struct Verbosity: ParsableArguments {
  @Flag(
    help: """
      Also show the workers and the coordinator's log, which is kept in RUN/coordinator.log. \
      `comd run` then ends with the full report.
      """)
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
  let bars = Mutex(StageBars())
  reporter.serviceLog = { makeLogger($0, file: file, isVerbose: isVerbose) }
  reporter.onStatus = { status in
    if isVerbose { return liveLine.show(status.screenText) }
    let (ended, current) = bars.withLock { $0.update(status, at: .now) }
    if let ended { liveLine.finish(ended) }
    if current == nil, status.preparing == nil, status.obstacle == nil { return }
    liveLine.show(status.progressLines(of: current).map(\.printableLine).joined(separator: "\n"))
  }
  return reporter
}

/// Follows the stages of a run, and finds the moment at which a bar becomes a permanent line.
struct StageBars {
  private var current: (stage: Stage, since: ContinuousClock.Instant)?
  /// The furthest step of the latest training run.
  private var furthest: StatusReport.Training?

  /// - Returns: the last line of a stage that has just ended, and the stage to show now.
  mutating func update(_ status: StatusReport, at now: ContinuousClock.Instant)
    -> (ended: String?, current: Stage?)
  {
    // After a rollback to a checkpoint, which is logged, the bar waits for training to catch up.
    var status = status
    if let furthest, let training = status.training, furthest.name == training.name {
      status.training?.steps = max(training.steps, furthest.steps)
    }
    furthest = status.training

    let new = status.stage == nil ? nil : status.progress
    let old = current
    let isSame = new?.title == old?.stage.title && new?.total == old?.stage.total
    current = new.map { ($0, isSame ? old?.since ?? now : now) }
    guard !isSame, let (last, since) = old, last.total > 0 else { return (nil, new) }
    let seconds = (now - since) / .seconds(1)
    return (finishedBar(last.title, unit: last.unit, count: last.total, seconds: seconds), new)
  }
}

extension ProgressUpdate {
  /// A bar if the total is known, the count, the mean throughput since the start, and the ETA.
  var text: String {
    let title = capitalized(phase)
    let seconds = (elapsed ?? .zero) / .seconds(1)
    if isFinal, completed >= total ?? 0 {
      return finishedBar(title, unit: unit, count: completed, seconds: seconds)
    }
    let rate = seconds > 0 ? Double(completed) / seconds : 0
    let speed = rate > 0 ? "  \(short(rate)) \(unit)/s" : ""
    guard let total, total > 0 else { return "\(title)  \(completed) \(unit)\(speed)" }
    let missing = total - completed
    let left = rate > 0 && missing > 0 ? "  \(clock(Double(missing) / rate)) left" : ""
    // An estimate may grow, and a bar would then move backward.
    if isTotalEstimated { return "\(title)  \(completed) of about \(total) \(unit)\(left)" }
    return progressBar(title, unit: unit, done: completed, total: total) + speed + left
  }
}

extension StatusReport {
  /// The state of the run in one line, with a progress bar.
  var progressText: String { progressLines(of: progress).joined(separator: "  ") }

  private var workerCount: Int { workers.count { $0.isEndpoint != true } }

  /// The reason why the run does not advance, if there is one.
  fileprivate var obstacle: String? {
    let isWaiting = paused || workerCount == 0 && phase != "finished"
    return isWaiting ? waitingFor : troubles?.first
  }

  fileprivate func progressLines(of stage: Stage?) -> [String] {
    if let preparing { return [ProgressUpdate(preparing).text] }
    guard let stage else { return [obstacle].compactMap(\.self) }
    let headline =
      stage.total > 0
      ? progressBar(stage.title, unit: stage.unit, done: stage.done, total: stage.total)
      : stage.title
    let loss = stage.unit == "steps" ? training?.loss.map { "loss \(rounded($0, 3))" } : nil
    let details = [timeLeft, loss, workerCount == 1 ? nil : "\(workerCount) workers"]
      .compactMap(\.self).joined(separator: ", ")
    return [headline, details.isEmpty ? nil : "(\(details))", obstacle].compactMap(\.self)
  }

  /// One estimate: that of the whole run, or else that of the stage.
  private var timeLeft: String? {
    guard let seconds = runEtaSeconds else {
      return stageSecondsLeft.flatMap { $0 >= 1 ? "\(clock($0)) left in this stage" : nil }
    }
    if seconds < 1 { return nil }
    if seconds < 60 { return "under a minute left in the run" }
    let rough = seconds < 3_600 ? "\(Int((seconds / 60).rounded())) min" : clock(seconds)
    return "about \(rough) left in the run"
  }
}

/// The titles are padded, so that the lines of a run form a table.
private func finishedBar(_ title: String, unit: String, count: Int, seconds: Double) -> String {
  let padding = String(repeating: " ", count: max(0, 31 - title.count))
  let noun = count == 1 && unit.hasSuffix("s") ? String(unit.dropLast()) : unit
  return "\(title)\(padding)  \(bar(1))  \(count) \(noun) in \(clock(seconds))"
}

private func bar(_ share: Double) -> String {
  let filled = Int((share * 20).rounded(.down))
  return String(repeating: "█", count: filled) + String(repeating: "░", count: 20 - filled)
    + "  \(Int(share * 100))%"
}

private func progressBar(_ what: String, unit: String, done: Int, total: Int) -> String {
  "\(what)  \(bar(min(1, Double(done) / Double(total))))  \(done)/\(total) \(unit)"
}
