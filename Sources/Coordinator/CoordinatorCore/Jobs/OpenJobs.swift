import ComdMessages
import HeapModule

/// The queue of jobs that wait for a worker, indexed so that picking one needs no scan.
///
/// Jobs about one image form a group. The worker that takes a group's first job becomes its home
/// and is preferred for the rest, because it has cached the image's embedding and the prompt
/// prefix. A worker picks, in this order: its own groups for the loaded model, unassigned groups
/// for that model, its own groups, unassigned groups. If it would otherwise be idle, it steals a
/// whole group from the home with the longest queue. Retries are queued separately, for workers on
/// which they have not failed; so are jobs that may crash workers, for workers that hold no other
/// job.
///
/// Confirmations come before other jobs for the same model, so that a faulty worker is found early.
/// When there are enough to fill a worker, they also come before other models and before retries:
/// that worker may be the only one that can confirm them, while a retry can run where it failed.
struct OpenJobs: Sendable {
  private struct Lane: Hashable, Sendable {
    var home: String?
    var model: Digest
    /// Set if results have to be confirmed: names of the workers that cannot do it.
    var cannotConfirm: [String]?
  }
  private struct Waiting: Sendable {
    var lane: Lane
    var group: Digest?
  }
  struct Group: Sendable {
    var home: String?
    var waiting: Set<JobID> = []
  }

  /// Whether a group without jobs keeps its home, until `forgetHomes`.
  var keepsHomes = true
  private var waiting: [JobID: Waiting] = [:]
  /// May contain jobs that have been taken or moved; `waiting` is authoritative.
  private var heaps: [Lane: Heap<JobID>] = [:]
  private var counts: [Lane: Int] = [:]
  /// `counts`, summed over homes.
  private var countsOfModels: [Digest: Int] = [:]
  private(set) var groups: [Digest: Group] = [:]
  private var homes: [String: Set<Digest>] = [:]
  /// For each model, the lanes of results that have to be confirmed, in order of creation.
  private var confirming: [Digest: [Lane]] = [:]
  /// Jobs for workers that hold no other job, each with the moment from which it may be taken.
  private var waitingAlone: [JobID: Moment] = [:]
  private var retries: Heap<JobID> = []
  private var retryFailures: [JobID: Retry] = [:]
  private struct Retry: Sendable {
    var model: Digest
    /// Names of workers.
    var failedOn: [String]
    var attempts: Int
    /// Since when it has been withheld from a worker on which it failed.
    var keptSince: Moment?
  }

  /// How long a retry waits for a worker on which it has not failed.
  private static let retryPatience = Duration.seconds(60)
  /// How many retries are examined to find one that a worker may take.
  private static let retriesLookedAtMax = 32

  var count: Int { waiting.count + retryFailures.count + waitingAlone.count }
  var isEmpty: Bool { count == 0 }
  /// Without retries.
  func count(for model: Digest) -> Int { countsOfModels[model] ?? 0 }
  /// Whether all queued jobs already have results and only await confirmation.
  var haveResults: Bool {
    count == confirming.values.joined().reduce(0) { $0 + counts[$1, default: 0] }
  }

  /// The worker that is preferred for the job, if any.
  func home(of job: JobID) -> String? { waiting[job]?.lane.home }

  /// - Parameters:
  ///   - aloneFrom: if set, the job waits for a worker that holds no other one, and at least until
  ///     then.
  ///   - cannotConfirm: set if workers have results of the job that another one has to confirm:
  ///     names of those that cannot.
  mutating func insert(
    _ job: Job, failedOn: [String], attempts: Int, aloneFrom: Moment?, cannotConfirm: [String]?
  ) {
    if let cannotConfirm {
      let lane = Lane(model: job.request.model, cannotConfirm: cannotConfirm)
      if confirming[lane.model]?.contains(lane) != true {
        confirming[lane.model, default: []].append(lane)
      }
      return enter(job.id, lane, nil)
    }
    if let aloneFrom {
      waitingAlone[job.id] = aloneFrom
      return
    }
    guard failedOn.isEmpty else {
      retries.insert(job.id)
      retryFailures[job.id] = Retry(
        model: job.request.model, failedOn: failedOn, attempts: attempts)
      return
    }
    let image = job.request.image
    let home = image.flatMap { groups[$0]?.home }
    if let image { groups[image, default: Group()].waiting.insert(job.id) }
    enter(job.id, Lane(home: home, model: job.request.model), image)
  }

  mutating func remove(_ job: JobID) {
    retryFailures[job] = nil
    waitingAlone[job] = nil
    guard let entry = waiting.removeValue(forKey: job) else { return }
    add(-1, to: entry.lane)
    guard let image = entry.group else { return }
    groups[image]?.waiting.remove(job)
    if !keepsHomes, groups[image]?.waiting.isEmpty == true {
      setHome(of: image, to: nil)
      groups[image] = nil
    }
  }

  /// Takes the best job for a worker out of the queues.
  ///
  /// - Parameters:
  ///   - lastModel: the model in the worker's memory.
  ///   - cached: models on its disk, preferred among the rest.
  ///   - workersToAvoid: for each model, the names of workers that are not given its jobs now. They
  ///     are given no jobs that must run alone, either.
  ///   - workers: names of all workers that take jobs. A retry waits for a worker that has not
  ///     failed at it, as long as there is one.
  ///   - capacity: how many jobs the worker holds at most.
  ///   - mayTakeOver: whether a group may be taken from another worker.
  ///   - holdsNothing: whether the worker may be given a job that must run alone.
  ///   - now: such a job may have to wait until then.
  mutating func take(
    for worker: String, lastModel: Digest?, cached: [Digest], servers: ModelServers,
    workersToAvoid: [Digest: Set<String>], workers: [String], capacity: Int, mayTakeOver: Bool,
    holdsNothing: Bool, at now: Moment
  ) -> JobID? {
    func avoids(_ model: Digest) -> Bool {
      !servers.mayCompute(model, worker) || workersToAvoid[model]?.contains(worker) == true
    }
    if holdsNothing, !workersToAvoid.keys.contains(where: avoids), let job = takeAlone(at: now) {
      return job
    }
    let models = modelsByPreference(lastModel: lastModel, cached: cached).filter { !avoids($0) }
    let backlogged = models.filter { confirmable(of: $0, by: worker) >= max(capacity, 1) }
    let retry = takeRetry(
      for: worker, servers: servers, workersToAvoid: workersToAvoid, workers: workers,
      attemptsMin: backlogged.isEmpty ? 0 : 2, at: now)
    if let retry { return retry }
    for model in backlogged + models {
      if let job = take(from: model, for: worker) { return job }
    }
    guard mayTakeOver else { return nil }
    for model in models where takeOverGroup(of: model, by: worker) {
      if let job = take(from: model, for: worker) { return job }
    }
    return nil
  }

  /// Releases the groups of a worker, so that any worker may take them.
  mutating func clearAffinity(_ worker: String) {
    for image in (homes.removeValue(forKey: worker) ?? []).sorted() {
      setHome(of: image, to: nil)
    }
  }

  /// Clears the image affinity of all workers; only allowed while no job is queued.
  mutating func forgetHomes() {
    precondition(isEmpty, "image affinity is reset only between phases")
    var empty = OpenJobs()
    empty.keepsHomes = keepsHomes
    self = empty
  }

  /// Jobs with results that none of these workers can confirm, in id order.
  ///
  /// - Parameter workers: returns the names of the workers that may run a model's jobs.
  func unconfirmable(by workers: (Digest) -> [String]) -> [JobID] {
    var found: Set<JobID> = []
    for (model, lanes) in confirming {
      let lanes = lanes.filter { counts[$0, default: 0] > 0 }
      let workers = lanes.isEmpty ? [] : workers(model)
      // There is no point in deciding while there are no workers.
      if workers.isEmpty { continue }
      for lane in lanes where workers.allSatisfy({ lane.cannotConfirm?.contains($0) == true }) {
        found.formUnion((heaps[lane]?.unordered ?? []).filter { waiting[$0]?.lane == lane })
      }
    }
    return found.sorted()
  }

  private mutating func enter(_ job: JobID, _ lane: Lane, _ group: Digest?) {
    waiting[job] = Waiting(lane: lane, group: group)
    heaps[lane, default: []].insert(job)
    add(1, to: lane)
  }

  private mutating func add(_ difference: Int, to lane: Lane) {
    counts[lane, default: 0] += difference
    countsOfModels[lane.model, default: 0] += difference
  }

  private func modelsByPreference(lastModel: Digest?, cached: [Digest]) -> [Digest] {
    let models = countsOfModels.filter { $0.value > 0 }.keys
    func rank(_ model: Digest) -> Int { model == lastModel ? 0 : cached.contains(model) ? 1 : 2 }
    return models.sorted { (rank($0), $0) < (rank($1), $1) }
  }

  /// The number of waiting results that this worker can confirm.
  private func confirmable(of model: Digest, by worker: String) -> Int {
    (confirming[model] ?? []).reduce(0) { sum, lane in
      lane.cannotConfirm?.contains(worker) == false ? sum + counts[lane, default: 0] : sum
    }
  }

  private mutating func take(from model: Digest, for worker: String) -> JobID? {
    for lane in confirming[model] ?? [] where lane.cannotConfirm?.contains(worker) == false {
      if let job = pop(lane) { return job.id }
    }
    if let job = pop(Lane(home: worker, model: model)) { return job.id }
    guard let job = pop(Lane(home: nil, model: model)) else { return nil }
    if let image = job.group { setHome(of: image, to: worker) }
    return job.id
  }

  private mutating func pop(_ lane: Lane) -> (id: JobID, group: Digest?)? {
    guard counts[lane, default: 0] > 0 else {
      heaps[lane] = nil
      return nil
    }
    while let job = heaps[lane]?.popMin() {
      guard let entry = waiting[job], entry.lane == lane else { continue }
      remove(job)
      return (job, entry.group)
    }
    return nil
  }

  /// Moves a group's waiting jobs to the lanes of `home`.
  private mutating func setHome(of image: Digest, to home: String?) {
    guard var group = groups[image], group.home != home else { return }
    if let old = group.home { homes[old]?.remove(image) }
    if let home { homes[home, default: []].insert(image) }
    group.home = home
    groups[image] = group
    for job in group.waiting.sorted() {
      guard let entry = waiting[job] else { continue }
      add(-1, to: entry.lane)
      enter(job, Lane(home: home, model: entry.lane.model), image)
    }
  }

  /// Moves the last group in this model's longest queue to another worker.
  private mutating func takeOverGroup(of model: Digest, by worker: String) -> Bool {
    var longest: (lane: Lane, count: Int, home: String)?
    for home in homes.keys where home != worker {
      let lane = Lane(home: home, model: model)
      guard let count = counts[lane], count > 0 else { continue }
      // On a tie take the first name, so that the result does not depend on the order of iteration.
      if let longest, (count, longest.home) <= (longest.count, home) { continue }
      longest = (lane, count, home)
    }
    guard let lane = longest?.lane else { return false }
    while let job = heaps[lane]?.popMax() {
      guard let entry = waiting[job], entry.lane == lane, let image = entry.group else {
        continue
      }
      setHome(of: image, to: worker)
      return true
    }
    return false
  }

  private mutating func takeAlone(at now: Moment) -> JobID? {
    let job = waitingAlone.lazy.filter { $0.value <= now }.map(\.key).min()
    if let job { waitingAlone[job] = nil }
    return job
  }

  private mutating func takeRetry(
    for worker: String, servers: ModelServers, workersToAvoid: [Digest: Set<String>],
    workers: [String], attemptsMin: Int, at now: Moment
  ) -> JobID? {
    var passed: [JobID] = []
    defer { for job in passed { retries.insert(job) } }
    while passed.count < OpenJobs.retriesLookedAtMax, let job = retries.popMin() {
      guard let retry = retryFailures[job] else { continue }
      let avoiding = workersToAvoid[retry.model] ?? []
      let others = workers.contains {
        $0 != worker && !retry.failedOn.contains($0) && !avoiding.contains($0)
          && servers.mayCompute(retry.model, $0)
      }
      let isAvoided =
        avoiding.contains(worker) || !servers.mayCompute(retry.model, worker)
        || retry.attempts < attemptsMin
      let hasWaited = retry.keptSince.map { now - $0 >= Self.retryPatience } ?? false
      if isAvoided || (retry.failedOn.contains(worker) && others && !hasWaited) {
        if !isAvoided, retry.keptSince == nil { retryFailures[job]?.keptSince = now }
        passed.append(job)
        continue
      }
      retryFailures[job] = nil
      return job
    }
    return nil
  }
}
