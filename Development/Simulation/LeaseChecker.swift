import ComdCoordinatorCore
import ComdMessages

/// Keeps its own record of all leases, from the events and effects of the machine. Two live leases
/// of one job are a violation, unless the machine announced the second as a speculation. Three
/// always are.
///
/// Leases expire here by the coordinator's own clock. The machine may end them later, because it
/// does not count its own stalls, but never earlier.
struct LeaseChecker {
  private struct Lease {
    var worker: WorkerID
    var until: Moment
  }
  private var leases: [JobID: [Lease]] = [:]
  /// The sequence number of the newest heartbeat of each member; older heartbeats renew nothing.
  private var members: [WorkerID: UInt64] = [:]
  private let duration: Duration
  private(set) var violations: [Violation] = []

  init(duration: Duration) { self.duration = duration }

  /// A coordinator has started: the leases on the disk are valid for one more lease duration.
  mutating func restarted(with store: StoreModel, at now: Moment) {
    leases = [:]
    members = [:]
    for stored in store.jobs {
      guard case .leased(let worker) = stored.state else { continue }
      leases[stored.job.id] = [Lease(worker: worker, until: now + duration)]
    }
  }

  mutating func observe(_ event: Event, _ effects: [Effect], at now: Moment) {
    if case .received(.heartbeat(let heartbeat), let worker) = event,
      let newest = members[worker], heartbeat.sequence > newest
    {
      members[worker] = heartbeat.sequence
      for job in heartbeat.holding {
        for place in leases[job, default: []].indices
        where leases[job]?[place].worker == worker {
          leases[job]?[place].until = now + duration
        }
      }
    }
    var speculated: Set<JobID> = []
    for effect in effects {
      switch effect {
      case .persist(let change): observe(change, speculated, at: now)
      case .note(.speculated(let job, _, _, _)): speculated.insert(job)
      // The machine has ended this lease.
      case .note(.stuck(let job, let worker, _, _)):
        leases[job]?.removeAll { $0.worker == worker }
      // Only its holder can end a lease by failing.
      case .note(.failed(let job, let worker, _)):
        leases[job]?.removeAll { $0.worker.name == worker.name }
      // A worker that is told to cancel a job has no lease any more: another one has the job.
      case .send(let worker, .cancel(let jobs)):
        for job in jobs { leases[job]?.removeAll { $0.worker == worker } }
      case .note, .send, .request: continue
      }
    }
  }

  private mutating func observe(_ change: Change, _ speculated: Set<JobID>, at now: Moment) {
    switch change {
    case .leased(let job, _, let worker):
      var live = leases[job, default: []].filter { $0.until > now }
      if let first = live.first, live.count > 1 || !speculated.contains(job) {
        violations.append(.twoLiveLeases(job, first.worker, worker))
      }
      live.append(Lease(worker: worker, until: now + duration))
      leases[job] = live
    case .accepted(let report, _): leases[report.job] = nil
    case .unconfirmed(let report, let worker):
      leases[report.job]?.removeAll { $0.worker.name == worker.name }
    case .quarantined(let job), .reused(let job, _), .discarded(let job): leases[job] = nil
    case .workerLeft(let worker, _):
      members[worker] = nil
      for job in leases.keys { leases[job]?.removeAll { $0.worker == worker } }
    case .workerJoined(let worker, _):
      members[worker] = 0
      for job in leases.keys {
        leases[job]?.removeAll { $0.worker.name == worker.name && $0.worker != worker }
      }
    case .phase, .jobsCreated, .failed, .duplicate, .modelWorked, .trainingPlanned, .attemptOpened,
      .rolledBack, .stepCommitted, .stepConfirmed, .shardSaved, .checkpointed, .trainingFinished,
      .workerBusy, .stepCost, .resultsUsed, .gradientsUsed, .distrusted:
      break
    }
  }
}
