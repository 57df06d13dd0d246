import ComdCoordinatorCore
import ComdMessages
import ComdWorkerCore

// Loading and saving the state of a training run, and exporting the student.

extension Simulator {
  func momentsLoaded(shard: Int, attempt: UInt64, _ worker: SimulatedWorker) {
    guard let local = worker.training, local.attemptSeen == attempt, let plan = local.member?.plan
    else { return }
    switch plan.base {
    case nil: return
    case .beginning:
      let range = simulatedGrid.range(ofShard: shard)
      let zeros = [Float](repeating: 0, count: range.count)
      put([zeros, zeros, Array(local.weights[range])], shard, worker)
    case .checkpoint(let checkpoint):
      guard reachesCoordinator(worker) else {
        schedule(
          .momentsLoaded(shard: shard, attempt: attempt), for: worker, after: .seconds(1))
        return
      }
      let saved = manifests[checkpoint.state]?.first { $0.shard == shard }
      guard let moments = saved.flatMap({ blobs[$0.moments] }) else { return }
      let range = simulatedGrid.range(ofShard: shard)
      let parts = range.isEmpty ? 0 : moments.count / range.count
      put(
        (0..<parts).map { Array(moments[$0 * range.count..<($0 + 1) * range.count]) }, shard,
        worker)
    }
    decide(worker) { $0.loaded(shard: shard) }
  }

  /// - Parameter parts: first moments, second moments, and master weights if there are any.
  func put(_ parts: [[Float]], _ shard: Int, _ worker: SimulatedWorker) {
    guard var local = worker.training else { return }
    for (part, vector) in zip(parts, [\LocalTraining.first, \.second, \.master]) {
      put(part, shard, &local[keyPath: vector])
    }
    worker.training = local
  }

  func shardSaved(
    _ id: TrainingID, step: Int, shard: Int, weights: [Float], moments: [Float],
    _ worker: SimulatedWorker
  ) {
    guard reachesCoordinator(worker) else {
      schedule(
        .shardSaved(id, step: step, shard: shard, weights: weights, moments: moments),
        for: worker, after: .seconds(1))
      return
    }
    let saved = SavedShard(
      shard: shard, weights: keep(weights, "weights"), moments: keep(moments, "moments"))
    say(.shardSaved(id, step: step, saved), worker)
  }

  func keep(_ values: [Float], _ label: String) -> Digest {
    let digest = simulatedDigest(label, values.map { UInt64($0.bitPattern) })
    blobs[digest] = values
    return digest
  }

  func export(_ id: TrainingID, steps: Int, _ worker: SimulatedWorker) {
    guard let local = worker.training, local.plan.training == id, let member = local.member,
      member.isWhole, member.step == steps
    else { return }
    schedule(.exported(id), for: worker, after: .milliseconds(50 + random.below(1000)))
  }

  func exported(_ id: TrainingID, _ worker: SimulatedWorker) {
    guard let local = worker.training, local.plan.training == id, let member = local.member,
      reachesCoordinator(worker)
    else { return }
    let hash = digest(of: local.weights, step: member.step)
    say(
      .exported(
        TrainingExport(
          training: id, model: simulatedDigest("model", hash.words.0), weights: hash)), worker)
  }
}
