import Domain

/// Which workers may compute which models.
///
/// Most workers are sent a model and compute it. A worker that asks a server takes jobs of that
/// server's models only, and no other worker takes these.
struct ModelServers: Sendable {
  /// For each model behind a server, the names of the workers that ask it.
  private var askers: [Digest: Set<String>] = [:]
  private var names: Set<String> = []

  /// Notes models that only servers answer for, before any worker that asks them has joined.
  mutating func expect(_ models: [Digest]) {
    for model in models where askers[model] == nil { askers[model] = [] }
  }

  mutating func joined(_ worker: String, served models: [Digest]) {
    if models.isEmpty { return }
    names.insert(worker)
    for model in models { askers[model, default: []].insert(worker) }
  }

  /// A worker that can tune the student by a command takes other jobs, too.
  mutating func joined(trainer worker: String) {
    askers[ExternalFineTuning.model, default: []].insert(worker)
  }

  func isServed(_ model: Digest) -> Bool { askers[model] != nil }

  func mayCompute(_ model: Digest, _ worker: String) -> Bool {
    if let workers = askers[model] { return workers.contains(worker) }
    return !names.contains(worker)
  }
}
