import ComdCoordinatorCore
import ComdMessages

/// Checks the membership of training steps: all members can reach each other, and a worker that is
/// excluded as slow really is slow.
///
/// Keeps its own record of the broken links that workers report.
struct MembershipChecker {
  /// How many times longer than the fastest one each worker computes, by name.
  let slowness: [String: Double]
  /// The name of the worker that lies: its reports about links do not count.
  let hostile: String?
  private var workers: Set<WorkerID> = []
  /// By reporting worker, in the current training run.
  private var brokenLinks: [WorkerID: Set<WorkerID>] = [:]
  private var training: TrainingID?
  /// The newest plan's attempt. Each training run numbers its attempts from 1.
  private var newest = (training: TrainingID.pretraining, attempt: UInt64(0))
  private var members: [WorkerID] = []
  private(set) var violations: [Violation] = []

  init(slowness: [String: Double], hostile: String?) {
    self.slowness = slowness
    self.hostile = hostile
  }

  /// Resets the record when a coordinator starts: all workers and links are reported again.
  mutating func restarted() { self = MembershipChecker(slowness: slowness, hostile: hostile) }

  mutating func observe(_ event: Event, _ effects: [Effect]) {
    // A coordinator ignores reports until its recipe has requested the training run.
    // Workers report every two seconds.
    if case .trainingRequested = event { brokenLinks = [:] }
    if case .received(.unreachable(let training, let peers), let worker) = event,
      workers.contains(worker), worker.name != hostile
    {
      if training != self.training {
        self.training = training
        brokenLinks = [:]
      }
      brokenLinks[worker] = Set(peers.map(\.worker)).intersection(workers)
    }
    for effect in effects {
      switch effect {
      case .persist(.workerJoined(let worker, _)): workers.insert(worker)
      case .persist(.workerLeft(let worker, _)): left(worker)
      case .send(_, .openStep(let plan)): opened(plan)
      case .note(.slowMember(_, let slow, _)): checkSlow(slow.worker)
      case .note(.membersChanged(_, _, _, _, _, let gone)):
        for member in gone where member.reason == .wrongSums && member.worker.name != hostile {
          violations.append(.honestExcluded(member.worker))
        }
      case .persist, .send, .note, .request: continue
      }
    }
  }

  private mutating func left(_ worker: WorkerID) {
    workers.remove(worker)
    brokenLinks[worker] = nil
    for other in brokenLinks.keys { brokenLinks[other]?.remove(worker) }
  }

  /// Plans are repeated for members that may have missed them; only a new one is a decision.
  private mutating func opened(_ plan: StepPlan) {
    guard (plan.training, plan.attempt) > newest else { return }
    newest = (plan.training, plan.attempt)
    members = plan.members.map(\.worker)
    guard plan.training == training else { return }
    for worker in members {
      if let peer = members.first(where: { brokenLinks[worker]?.contains($0) == true }) {
        violations.append(.unreachableMember(worker, peer, step: plan.step))
        return
      }
    }
  }

  private mutating func checkSlow(_ worker: WorkerID) {
    if worker.name == hostile { return }
    let others = members.filter { $0.name != worker.name }.compactMap { slowness[$0.name] }
    guard let its = slowness[worker.name], let quickest = others.min() else { return }
    if its <= quickest { violations.append(.quickExcluded(worker)) }
  }
}
