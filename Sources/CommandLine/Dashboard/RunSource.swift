import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSharedSteps
import ComdStore
import Foundation

/// The dashboard's data source and command handler.
public struct RunSource: Sendable {
  var status: @Sendable () async throws -> StatusReport
  /// Explains why a subject is waiting: a job ID, a worker name, or nil for the run.
  var explain: @Sendable (String?) async throws -> [String]
  var perform: @Sendable (Command) async throws -> Void
}

extension RunSource {
  /// Queries the run's coordinator on this machine. If it is not running, the status comes from
  /// the run's last report.
  public init(runFolder: String) {
    self.init(
      status: {
        do {
          return try await AdminClient(runFolder: runFolder).status()
        } catch let error as AdminError {
          guard case .notRunning(_, let state) = error,
            let report = RunReport.decoder().decode(
              RunReport.self, fromFile: RunFolder(path: runFolder).report)
          else { throw error }
          return StatusReport(report, isFinished: state == .finished, why: "\(error)")
        }
      },
      explain: { try await AdminClient(runFolder: runFolder).explain($0) },
      perform: { try await AdminClient(runFolder: runFolder).perform($0) })
  }
}

/// A status cache that polls at most four times per second, regardless of the number of clients.
actor RecentStatus {
  private let source: RunSource
  private var last: (task: Task<StatusReport, any Error>, at: ContinuousClock.Instant)?
  private static let validFor = Duration.milliseconds(250)

  init(_ source: RunSource) { self.source = source }

  func status() async throws -> StatusReport {
    if let last, .now - last.at < Self.validFor { return try await last.task.value }
    let source = source
    let task = Task { try await source.status() }
    last = (task, .now)
    return try await task.value
  }
}

extension StatusReport {
  /// The status of a run whose coordinator has exited, derived from its last report.
  init(_ report: RunReport, isFinished: Bool, why: String) {
    self.init(run: report.run, isFinished: isFinished, why: why)
    servers = report.tokens
    for place in servers?.indices ?? 0..<0 { servers?[place].model = nil }
    if let ended = report.jobs {
      jobs.done = ended.accepted
      jobs.quarantined = ended.quarantined
      jobs.reassigned = ended.reassigned
    }
    guard let last = report.iterations.last else { return }
    iterations = last.index
    tuningPool = last.pools?.tuning ?? 0
    cachePool = last.pools?.cache ?? 0
    judged = last.assessment?.judged ?? 0
    difficult = last.assessment?.difficult ?? 0
  }
}
