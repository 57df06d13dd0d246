public import ComdMessages

/// New blobs that the run has asked a worker for.
public enum AwaitedUpload: Hashable, Sendable {
  /// A shard's weights and moments, with their maximum total size.
  case shard(SavedShard, bytesMax: Int64)
  /// The manifest of a student and the files that it names.
  case student(Digest)

  /// f32 weights, two moments and master weights.
  static let bytesPerWeight = 16
}

extension TrainingMachine {
  /// The requested upload that this worker's message refers to; nil if there is none.
  func awaitedUpload(with message: WorkerMessage, from worker: WorkerID) -> AwaitedUpload? {
    switch (message, mode) {
    case (.shardSaved(plan.training, let step, let saved), _):
      guard let saving, saving.step == step, saving.shards.indices.contains(saved.shard),
        saving.owners[saved.shard] == worker, saving.shards[saved.shard] == nil, let elements
      else { return nil }
      // The number comes from a worker and is untrusted; no student is that large.
      let weights = min(elements, 1 << 48) / saving.shards.count + 1
      let bytesMax = AwaitedUpload.bytesPerWeight * weights
      return .shard(saved, bytesMax: Int64(bytesMax))
    case (.exported(let export), .exporting(let present)):
      guard export.training == plan.training, participants[worker] != nil,
        present.results[worker] == nil
      else { return nil }
      return .student(export.model)
    default: return nil
    }
  }
}

extension RunMachine {
  /// The requested upload that this worker's message refers to; nil if the message refers to no new
  /// blobs, or is not awaited.
  public func awaitedUpload(
    with message: WorkerMessage, from worker: WorkerID
  ) -> AwaitedUpload? {
    guard case .reports(let reports) = message else {
      return training?.awaitedUpload(with: message, from: worker)
    }
    for report in reports
    where scheduler.board.entries[report.job]?.job.request.isFineTuning == true {
      guard let student = report.outcome.student,
        scheduler.board.leases(of: report.job).contains(where: { $0.worker == worker })
      else { continue }
      return .student(student)
    }
    return nil
  }
}
