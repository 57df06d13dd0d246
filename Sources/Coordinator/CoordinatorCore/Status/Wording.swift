import ComdMessages

// Descriptions of Domain's types, used in notes and explanations.

func text(of refusal: Refusal) -> String {
  switch refusal {
  case .protocolVersion(let ours, let yours):
    "it uses protocol version \(yours), the coordinator uses \(ours): install the same release"
  case .kernelSet(let ours, let yours): kernelSetMismatch(run: ours, worker: yours)
  case .revoked: "its key is revoked"
  case .nameInUse(let address):
    "another process is using its name" + (address.isEmpty ? "" : " at \(address)")
      + ": give each process its own access file"
  }
}

/// What a job is about, like `teacher answers: instruction 17`.
func text(of job: Job) -> String {
  let array = job.label.array
  if job.request.isFineTuning { return array.name }
  return switch (array.unit, job.request.image) {
  case (.instruction, _): "\(array.name): instruction \(job.label.index)"
  case (.image, let image?): "\(array.name): image \(image)"
  case (.item, _), (.image, nil): "\(array.name): item \(job.label.index)"
  }
}

func text(of trainingStatus: TrainingStatus) -> String {
  switch trainingStatus {
  case .preparing: "preparing"
  case .following(let progress): text(of: progress)
  case .failed(let failure, _): "failed: \(failure)"
  }
}

/// Workers that failed and why, grouped by reason, the most frequent reason first.
func text(of failures: [WorkerFailure]) -> String {
  let reasons = Dictionary(grouping: failures) { $0.failure.description }.sorted { a, b in
    (b.value.count, a.key) < (a.value.count, b.key)
  }
  let shown = reasons.prefix(3).map { "\(text(of: $0.value.map(\.worker))): \($0.key)" }
  let rest = reasons.count > shown.count ? ["\(reasons.count - shown.count) other reasons"] : []
  return (shown + rest).joined(separator: "; ")
}

/// Names of workers; of more than six, the first five and a count.
func text(of workers: [WorkerID]) -> String {
  let shown = workers.count > 6 ? 5 : workers.count
  let rest = workers.count > shown ? " and \(workers.count - shown) others" : ""
  return workers.prefix(shown).map(\.name).joined(separator: ", ") + rest
}

/// Seconds with one decimal, like `4.1 s`.
func text(of duration: Duration) -> String {
  let tenths = Int((duration.inSeconds * 10).rounded())
  return "\(tenths / 10).\(abs(tenths) % 10) s"
}

func text(of progress: TrainingProgress) -> String {
  let weights = progress.isWhole ? "has the weights" : "is receiving the weights"
  let sums = progress.summed.map { ", sums of \($0.shards.count) for the next" } ?? ""
  return "\(weights) after step \(progress.step), keeps \(progress.kept.count) of "
    + "\(progress.kept.chunkCount) shards\(sums)"
}
