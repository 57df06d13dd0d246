public import ComdMessages

/// The jobs of one worker: assigned, running, and finished ones whose results the coordinator has
/// not acknowledged yet.
///
/// It does no I/O. The caller computes the jobs that have begun, writes each result to disk before
/// sending it, and deletes it once it is acknowledged. Messages from the coordinator may arrive
/// late, twice or out of order.
public struct WorkerJobQueue: Sendable {
  /// Assigned but not begun, in order of arrival.
  private var waiting: [Assignment] = []
  /// Running jobs, all for the same model.
  private var running: [JobID: Assignment] = [:]
  /// The model of the running jobs, and how many jobs it has started while another model waited.
  private var turn: (model: ServedModel, begun: Int)?
  private var unacknowledged: [JobAttempt: JobReport]

  /// - Parameter unacknowledged: results that an earlier process left on disk.
  public init(unacknowledged: [JobReport] = []) {
    self.unacknowledged = Dictionary(
      unacknowledged.map { ($0.jobAttempt, $0) }, uniquingKeysWith: { $1 })
  }

  /// Unfinished jobs, in id order.
  public var holding: [JobID] { (waiting.map(\.job) + running.keys).sorted() }

  /// Results to send after every welcome, in the order of jobs and attempts.
  public var unacknowledgedReports: [JobReport] {
    unacknowledged.sorted { $0.key < $1.key }.map(\.value)
  }

  /// No unfinished jobs and no unacknowledged results.
  public var isClear: Bool { waiting.isEmpty && running.isEmpty && unacknowledged.isEmpty }

  /// The latest assignment of a running job; nil if it is not running.
  public func running(_ job: JobID) -> Assignment? { running[job] }

  /// Whether any job other than the `ended` ones is still running.
  public func isComputing(beside ended: [JobReport]) -> Bool { running.count > ended.count }

  /// Adds assignments. A job that is already here continues under the higher attempt number.
  /// - Returns: existing results for some of them, to be sent again.
  public mutating func take(_ assignments: [Assignment]) -> [JobReport] {
    var known: [JobReport] = []
    for assignment in assignments {
      let job = assignment.job
      if let report = answer(to: assignment) {
        known.append(report)
      } else if let held = running[job] {
        running[job]?.attempt = max(held.attempt, assignment.attempt)
      } else if let place = waiting.firstIndex(where: { $0.job == job }) {
        waiting[place].attempt = max(waiting[place].attempt, assignment.attempt)
      } else {
        waiting.append(assignment)
      }
    }
    return known
  }

  /// A success of any attempt counts, as results depend on the request alone. A failure counts for
  /// its own attempt only: a retry may succeed.
  private func answer(to assignment: Assignment) -> JobReport? {
    let own = unacknowledged[JobAttempt(assignment.job, attempt: assignment.attempt)]
    return own ?? unacknowledgedReports.last { $0.job == assignment.job && $0.isSuccess }
  }

  /// Maximum jobs that one model begins in a row while another model is waiting.
  public static let turnMax = 128

  /// Begins the next jobs in order of arrival. At most `most` run at once, all for the same model.
  ///
  /// New jobs join the running ones. While another model is waiting, at most `turnMax` may join;
  /// the other model's turn comes when all running jobs have ended.
  public mutating func begin(_ most: Int) -> [Assignment] {
    if running.isEmpty { turn = waiting.first.map { ($0.request.served, 0) } }
    guard let (model, begun) = turn else { return [] }
    let othersWait = waiting.contains { $0.request.served != model }
    let room = min(most - running.count, othersWait ? Self.turnMax - begun : .max)
    let next = Array(waiting.filter { $0.request.served == model }.prefix(max(0, room)))
    let taken = Set(next.map(\.job))
    waiting.removeAll { taken.contains($0.job) }
    for assignment in next { running[assignment.job] = assignment }
    turn = (model, othersWait ? begun + next.count : 0)
    return next
  }

  /// Drops cancelled jobs. A finished job stays until it is acknowledged.
  public mutating func cancel(_ jobs: [JobID]) {
    let unwanted = Set(jobs)
    waiting.removeAll { unwanted.contains($0.job) }
    for job in jobs { running[job] = nil }
  }

  /// Marks jobs as finished.
  /// - Returns: the results to write to disk and then send, each under its job's latest attempt
  ///   number. Results of cancelled jobs are omitted.
  public mutating func finish(_ reports: [JobReport]) -> [JobReport] {
    let wanted = reports.compactMap { report -> JobReport? in
      guard let assignment = running.removeValue(forKey: report.job) else { return nil }
      var report = report
      report.attempt = assignment.attempt
      return report
    }
    for report in wanted { unacknowledged[report.jobAttempt] = report }
    return wanted
  }

  /// The coordinator has stored these results. Results of other attempts at the same jobs stay: a
  /// late or repeated acknowledgement does not cover them.
  /// - Returns: the acknowledged results that were still queued, to be deleted from disk.
  public mutating func acknowledged(_ attempts: [JobAttempt]) -> [JobAttempt] {
    attempts.filter { unacknowledged.removeValue(forKey: $0) != nil }
  }
}
