import ComdCoordinatorCore
import ComdMessages
import ComdWorkerCore

/// A message between two members of a training run.
struct PeerMessage: Hashable, Sendable {
  var training: TrainingID
  var attempt: UInt64
  var parts: [PeerPart]
}

enum PeerPart: Hashable, Sendable {
  case cell(PeerCell, cell: Int, [Float], [RankStatistics])
  case ask(StatePart, shard: Int, step: Int)

  var isState: Bool {
    switch self {
    case .cell(.state, _, _, _), .cell(.change, _, _, _): true
    case .cell, .ask: false
    }
  }
}

/// An event of a history. Indirect, because the queue moves it many times.
indirect enum SimulatedEvent {
  case toCoordinator(WorkerMessage, from: WorkerID, incarnation: Int)
  /// The coordinator is notified that a worker's connection has ended.
  case closed(WorkerID, incarnation: Int)
  case toWorker(CoordinatorMessage, WorkerID)
  case toPeer(PeerMessage, from: WorkerID, WorkerID)
  case tick(incarnation: Int)
  case toRecipe(SimulatedRecipe.Input, incarnation: Int)
  case synced(incarnation: Int)
  /// The coordinator process has completed a request of its machine.
  case answered(Event, incarnation: Int)
  case worker(WorkerID, WorkerTimer)
  case fault(FaultAction)
  case restart(Machine)
}

/// One history: a coordinator, workers, their disks and the network between them. Everything that
/// happens in it follows from one seed.
final class Simulator {
  let seed: UInt64
  let world: World
  let bug: PlantedBug?
  let plan: FaultPlan
  var random: SeededRandom
  var recipeTimes: SeededRandom
  var now = Moment.zero
  var queue = EventQueue<SimulatedEvent>()
  var network: Network
  var store: StoreModel
  var coordinator: CoordinatorProcess?
  /// The recipe of the current coordinator.
  var recipe: SimulatedRecipe
  var coordinatorStalledUntil = Moment.zero
  var diskSlowUntil = Moment.zero
  var incarnation = 0
  var workers: [SimulatedWorker]
  var hostile: HostileWorker?
  var workerNumbers: [String: Int] = [:]
  /// Uploaded weights and moments of shards; `manifests` lists the shards of each checkpoint.
  var blobs: [Digest: [Float]] = [:]
  var manifests: [Digest: [SavedShard]] = [:]
  var isHealed: Bool
  /// The recipe has run to its end.
  var isFinished = false
  /// Why the run aborted.
  var failure: RunFailure?
  /// Whether the faulty worker has computed a wrong result or gradient.
  var hasCorrupted = false
  var history: History
  /// What the store saw of every coordinator process, if requested.
  var recording: [RecordedLife]?
  var leaseChecker: LeaseChecker
  var membershipChecker: MembershipChecker
  var violations: [Violation] = []
  /// Jobs whose results the coordinator has acknowledged.
  var acknowledged: Set<JobID> = []
  /// Jobs that a recipe has been given.
  var delivered: Set<JobID> = []
  /// Results that workers have finished, and when; `dealtWith`: those that the coordinator has
  /// durably processed.
  var finished: [FinishedResult: Moment] = [:]
  var dealtWith: Set<FinishedResult> = []
  var events = 0
  var counts = SimulationCounts()
  /// Kills a worker before the event with this number in the second step of the first training run.
  struct Kill {
    var worker: Int
    var boundary: Int
  }
  var kill: Kill?
  /// Number of such events so far.
  private(set) var boundaries = 0
  /// Losses of the run without faults; nil during that run itself.
  let expectedLosses: [TrainingID: [Double]]?
  /// The weights' checksum after each step; in the run without faults they are collected.
  var weightsAfter: [TrainingID: [Int: UInt64]]
  /// With noisy gradients, the first checksum that a member has had, by training run, rollback
  /// generation and step.
  var noisyWeightsAfter: [TrainingID: [[UInt64]: UInt64]] = [:]
  var hasComputedNaN = false
  /// The first member whose weights diverged. The history continues, to show the consequences.
  var stray: Violation?

  struct FinishedResult: Hashable {
    var of: JobAttempt
    var worker: String
  }

  /// After the faults are healed, a run has to end within this time.
  static let boundAfterHealing = Duration.seconds(1200)

  init(
    seed: UInt64, world: World, plan: FaultPlan, bug: PlantedBug? = nil,
    expectedLosses: [TrainingID: [Double]]? = nil,
    weightsAfter: [TrainingID: [Int: UInt64]] = [:], fingerprinted: Bool = false,
    recorded: Bool = false
  ) {
    recording = recorded ? [] : nil
    self.expectedLosses = expectedLosses
    self.weightsAfter = weightsAfter
    history = History(fingerprinted: fingerprinted)
    self.seed = seed
    self.world = world
    self.bug = bug
    random = SeededRandom(seed: seed, "history")
    recipeTimes = SeededRandom(seed: seed, "recipe")
    self.plan = plan
    network = Network(plan, seed: seed)
    store = StoreModel(bug: bug, hasFaultyWorker: plan.faultyWorker != nil)
    store.hasNoisyGradients = world.hasNoisyGradients
    recipe = SimulatedRecipe(world.workload, bug: bug)
    leaseChecker = LeaseChecker(duration: world.settings.timing.leaseDuration)
    isHealed = false
    let workers = plan.slowness.indices.map {
      SimulatedWorker(number: $0, slowness: plan.slowness[$0], failuresLeft: plan.failures[$0])
    }
    self.workers = workers
    membershipChecker = MembershipChecker(
      slowness: Dictionary(uniqueKeysWithValues: workers.map { ($0.name, $0.slowness) }),
      hostile: plan.hostile.map { workers[$0].name })
    for worker in workers { workerNumbers[worker.name] = worker.number }
    hostile = plan.hostile.map { HostileWorker(number: $0, seed: seed) }
  }

  /// Runs the history to its end.
  func run() {
    startCoordinator()
    for worker in workers where plan.startsWith[worker.number] { start(worker) }
    for (at, action) in plan.actions {
      queue.schedule(.fault(action), at: Moment(sinceStart: at))
    }
    // If one worker always fails, a slow one may have to do all the work, and one that is starved
    // of CPU time has to retry the jobs that failed elsewhere.
    let share = (plan.failures.contains(.max) ? 3 : 1) * (plan.slowness.contains { $0 > 6 } ? 8 : 1)
    let limit = Moment(sinceStart: plan.healAt + Simulator.boundAfterHealing * share)
    while violations.isEmpty, !isFinished, failure == nil, let (at, happening) = queue.next() {
      guard at <= limit else { break }
      now = at
      events += 1
      if isStalled(happening, at: at) { continue }
      history.add(at, happening)
      killAtBoundary(before: happening)
      happen(happening)
    }
    if violations.isEmpty { checkEnd() }
    counts.twins = store.twins
    counts.abandoned = store.abandoned
    counts.repaired = store.repairs
  }

  private func killAtBoundary(before happening: SimulatedEvent) {
    guard store.trainings[.pretraining]?.stepsCommitted == 1 else { return }
    switch happening {
    case .toCoordinator, .toWorker, .toPeer, .worker, .synced: break
    case .closed, .tick, .toRecipe, .answered, .fault, .restart: return
    }
    if let kill, kill.boundary == boundaries { end(workers[kill.worker]) }
    boundaries += 1
  }

  /// Postpones events for a stalled process, keeping their order.
  private func isStalled(_ happening: SimulatedEvent, at: Moment) -> Bool {
    let until: Moment
    switch happening {
    case .toCoordinator, .closed, .tick, .toRecipe, .synced, .answered:
      until = coordinatorStalledUntil
    case .toWorker(_, let worker), .toPeer(_, _, let worker), .worker(let worker, _):
      until = workerNumbers[worker.name].map { workers[$0].stalledUntil } ?? .zero
    case .fault, .restart: return false
    }
    guard until > at else { return false }
    queue.schedule(happening, at: until)
    return true
  }

  private func happen(_ happening: SimulatedEvent) {
    switch happening {
    case .toCoordinator(let message, let worker, let incarnation):
      guard incarnation == self.incarnation, coordinator != nil else { return }
      if !isHostile(worker) { checkStatus(message, of: worker) }
      handle(.received(message, from: worker))
    case .closed(let worker, let incarnation):
      guard incarnation == self.incarnation, coordinator != nil else { return }
      handle(.disconnected(worker))
    case .toWorker(let message, let id):
      if let worker = process(id) { hear(message, worker) }
    case .toPeer(let message, let sender, let id):
      if let worker = process(id) { hear(message, from: sender, worker) }
    case .tick(let incarnation):
      guard incarnation == self.incarnation, coordinator != nil else { return }
      handle(.tick)
      queue.schedule(
        .tick(incarnation: incarnation), at: now + world.settings.timing.tickEvery)
    case .toRecipe(let input, let incarnation):
      if incarnation == self.incarnation { runRecipe(input) }
    case .synced(let incarnation):
      if incarnation == self.incarnation { synced() }
    case .answered(let event, let incarnation):
      guard incarnation == self.incarnation, coordinator != nil else { return }
      handle(event)
    case .worker(let id, let timer):
      if let worker = process(id) { ring(timer, worker) }
    case .fault(let action): perform(action)
    case .restart(.coordinator): startCoordinator()
    case .restart(.worker(let number)): start(workers[number])
    }
  }

  /// The process of this incarnation, if it runs.
  func process(_ id: WorkerID) -> SimulatedWorker? {
    guard let number = workerNumbers[id.name] else { return nil }
    let worker = workers[number]
    return worker.isRunning && worker.incarnation == id.incarnation ? worker : nil
  }

  var hostileName: String? { hostile.map { workers[$0.number].name } }
  var faultyName: String? { plan.faultyWorker.map { workers[$0.number].name } }
  func isHostile(_ worker: WorkerID) -> Bool { worker.name == hostileName }

  // MARK: Faults

  private func perform(_ action: FaultAction) {
    switch action {
    case .crash(.coordinator, let restartAfter):
      guard coordinator != nil else { return }
      coordinator = nil
      counts.coordinatorCrashes += 1
      queue.schedule(.restart(.coordinator), at: now + restartAfter)
    case .crash(.worker(let number), let restartAfter):
      guard workers[number].isRunning else { return }
      end(workers[number])
      counts.workerCrashes += 1
      queue.schedule(.restart(.worker(number)), at: now + restartAfter)
    case .stop(let number): end(workers[number])
    case .breakLine(let number):
      guard workers[number].isRunning else { return }
      endConnection(of: workers[number])
      counts.linesBroken += 1
      // The worker reconnects by itself, before or after the coordinator drops it.
      schedule(.reconnected, for: workers[number], after: .milliseconds(20 + random.below(2000)))
    case .start(let number): start(workers[number])
    case .stall(.coordinator, let duration):
      coordinatorStalledUntil = max(coordinatorStalledUntil, now + duration)
    case .stall(.worker(let number), let duration):
      workers[number].stalledUntil = max(workers[number].stalledUntil, now + duration)
    case .cut(let from, let to, let bothWays, let duration):
      network.cut(from: from, to: to, until: now + duration)
      if bothWays { network.cut(from: to, to: from, until: now + duration) }
    case .slowDisk(let duration): diskSlowUntil = max(diskSlowUntil, now + duration)
    case .drain(let number):
      guard coordinator != nil, !isHealed else { return }
      handle(.command(.drain(worker: workers[number].name)))
    case .heal: heal()
    case .forge: forge()
    }
  }

  /// Kills a process. Its operating system closes the connections.
  func end(_ worker: SimulatedWorker) {
    if worker.isRunning { endConnection(of: worker) }
    worker.stop()
  }

  /// Messages that are not delayed arrive before the connection ends. If the link is partitioned,
  /// the coordinator is not notified.
  private func endConnection(of worker: SimulatedWorker) {
    guard network.isOpen(from: .worker(worker.number), to: .coordinator, at: now) else { return }
    queue.schedule(
      .closed(worker.id, incarnation: incarnation),
      at: now + .milliseconds(3 + random.below(100)))
  }

  /// Ends all faults and starts the workers that are not running.
  private func heal() {
    isHealed = true
    network.heal()
    diskSlowUntil = .zero
    coordinatorStalledUntil = min(coordinatorStalledUntil, now)
    if coordinator == nil { startCoordinator() }
    for worker in workers {
      worker.stalledUntil = min(worker.stalledUntil, now)
      start(worker)
    }
  }
}
