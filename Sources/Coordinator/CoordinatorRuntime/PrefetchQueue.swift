import ComdCoordinatorCore
import ComdMessages

/// The requests that endpoints may answer before a recipe submits them, in their order.
struct PrefetchQueue {
  /// By model. They may include requests that are no longer in `waiting`.
  private var queues: [Digest: ArraySlice<LabeledRequest>] = [:]
  private var waiting: Set<Digest> = []
  /// The addresses of all requests that were ever added, so that none is sent twice.
  private var known: Set<Digest> = []

  mutating func add(_ requests: [LabeledRequest]) {
    for request in requests where known.insert(request.address).inserted {
      waiting.insert(request.address)
      queues[request.request.model, default: []].append(request)
    }
  }

  /// Drops requests that have become jobs.
  mutating func remove(_ requests: [LabeledRequest]) {
    for request in requests where !waiting.isEmpty { waiting.remove(request.address) }
  }

  mutating func take(_ count: Int, for model: Digest) -> [LabeledRequest] {
    var taken: [LabeledRequest] = []
    while taken.count < count, let request = queues[model]?.popFirst() {
      if waiting.remove(request.address) != nil { taken.append(request) }
    }
    if queues[model]?.isEmpty == true { queues[model] = nil }
    return taken
  }
}
