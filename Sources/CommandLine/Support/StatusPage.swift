import Comd
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSharedSteps
import Foundation

extension StatusReport {
  /// The live progress display: several lines on a terminal, otherwise a single line.
  var screenText: String {
    let terminal = Terminal.current()
    guard terminal.movesCursor, preparing == nil else { return progressText }
    // Events are already in the log above.
    return statusPage(self, rows: min(terminal.rows, 20), hasEvents: false).joined(separator: "\n")
  }
}

/// The status of a run as lines: the phase and what it waits for, pools and jobs, the workers, and
/// the latest events.
///
/// - Parameter rows: the height of the page, or nil if it has no limit. Workers that do not fit are
///   only counted.
func statusPage(_ status: StatusReport, rows: Int? = nil, hasEvents: Bool = true) -> [String] {
  var lines = ["run \(status.run): \(status.progressText)"]
  if let eta = status.runEtaSeconds, eta >= 1 {
    let end = Date().addingTimeInterval(eta).timeIntervalSince1970
    lines.append("ETA         in about \(clock(eta)), at \(timeOfDay(end).prefix(5))")
  }
  lines.append("status      \(status.waitingFor)")
  lines.append(
    "pools       tuning \(status.tuningPool), cache \(status.cachePool); "
      + "judged \(status.judged), difficult \(status.difficult)")
  let jobs = status.jobs
  lines.append(
    "jobs        \(jobs.waiting) queued, \(jobs.leased) leased, \(jobs.done) done, "
      + "\(jobs.quarantined) quarantined; \(jobs.reassigned) reassigned, "
      + "\(jobs.speculated) speculated (this phase)")
  let hasRoomForTokens = rows.map { $0 > 16 } ?? true
  for server in status.servers ?? [] where hasRoomForTokens {
    lines.append(
      "tokens      \(server.role): \(server.promptTokens) in, \(server.replyTokens) out, "
        + "\(server.requests) requests"
        + (server.cost.map { "; cost \(String(format: "%.2f", $0))" } ?? ""))
  }
  if let training = status.training {
    let limit = training.workersMax.map { " (on up to \($0) \($0 == 1 ? "worker" : "workers"))" }
    lines.append("training    \(phaseTitle(training.name))\(limit ?? ""): \(training.doing)")
  }
  let happened = !hasEvents ? [] : status.recent.map { "\(timeOfDay($0.at))  \($0.what)" }
  // Reserve a line below the page for the cursor.
  let tableRows = rows.map { max(3, $0 - lines.count - min(happened.count, 4) - 4) }
  lines += workerLines(status.workers, rows: tableRows ?? status.workers.count)
  let eventRows = rows.map { $0 - lines.count - 3 } ?? happened.count
  if !happened.isEmpty, eventRows > 0 {
    lines += ["", "recent events"] + happened.suffix(eventRows).map { "  \($0)" }
  }
  // Sanitized, so that text reported by a worker cannot inject lines.
  return lines.map(\.printableLine)
}

private func workerLines(_ workers: [StatusReport.Worker], rows: Int) -> [String] {
  if workers.isEmpty { return [] }
  let shown = workers.count <= rows ? workers.count : rows - 1
  let noneDropped = workers.allSatisfy { $0.dropped == 0 }
  let table = textTable(
    ["worker", "health", "threads", "accepted", "busy", "last seen"]
      + (noneDropped ? [] : ["dropped"]),
    workers.prefix(shown).map { worker in
      [
        worker.name + (worker.isEndpoint == true ? " (endpoint)" : ""), worker.health,
        "\(worker.threads)", "\(worker.accepted)",
        clock(worker.busySeconds), clock(worker.silentSeconds),
      ] + (noneDropped ? [] : ["\(worker.dropped)"])
    })
  // Appended separately, because table columns are right-aligned.
  let doing = ["activity", ""] + workers.map { $0.doing ?? "holds \($0.holding) jobs" }
  var lines = [""] + zip(table.split(separator: "\n"), doing).map { "\($0)  \($1)" }
  if shown < workers.count { lines.append("and \(workers.count - shown) more workers") }
  return lines
}

/// The local time, to the second.
///
/// - Parameter seconds: since 1970.
private func timeOfDay(_ seconds: Double) -> String {
  let formatter = DateFormatter()
  formatter.locale = Locale(identifier: "en_US_POSIX")
  formatter.dateFormat = "HH:mm:ss"
  return formatter.string(from: Date(timeIntervalSince1970: seconds))
}
