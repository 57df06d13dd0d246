import ComdMessages

/// Which workers may compute which models.
///
/// Most workers are sent a model and run it. An endpoint worker takes only jobs for that endpoint's
/// models, and no other worker takes those jobs.
struct ModelServers: Sendable {
  /// For each model served by an endpoint, the names of the workers that call it.
  private var askers: [Digest: Set<String>] = [:]
  private var names: Set<String> = []

  /// Records the models that only endpoints serve, before any of their workers has joined.
  mutating func expect(_ models: [Digest]) {
    for model in models where askers[model] == nil { askers[model] = [] }
  }

  mutating func joined(_ worker: String, served models: [Digest]) {
    if models.isEmpty { return }
    names.insert(worker)
    for model in models { askers[model, default: []].insert(worker) }
  }

  /// A worker with an external fine-tuning command takes other jobs, too.
  mutating func joined(trainer worker: String) {
    askers[ExternalFineTuning.model, default: []].insert(worker)
  }

  func isServed(_ model: Digest) -> Bool { askers[model] != nil }

  func mayCompute(_ model: Digest, _ worker: String) -> Bool {
    if let workers = askers[model] { return workers.contains(worker) }
    return !names.contains(worker)
  }
}
