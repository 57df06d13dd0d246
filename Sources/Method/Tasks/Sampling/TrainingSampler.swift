import ComdDistillation
import ComdDomain

/// Draws the training images of a split, and the candidates of later iterations.
struct TrainingSampler {
  /// See the properties of `TaskSplit`.
  struct Draw {
    var firstIteration: [TaskSplit.Item]
    var candidates: [TaskSplit.Item]?
    var perIteration: Int?
    /// The requests of all iterations.
    var requests: Int
  }

  private struct Picked {
    var all: [TaskSplit.Item] = []
    /// Those of `all` that have neither a label nor an answer yet.
    var needingRequest: [TaskSplit.Item] = []
  }

  private let request: SplitRequest
  private let picker: ImagePicker
  private let leakFilter: LeakFilter
  private let isAnswered: (Digest) throws -> Bool

  init(
    _ request: SplitRequest, _ picker: ImagePicker, _ leakFilter: LeakFilter,
    isAnswered: @escaping (Digest) throws -> Bool
  ) {
    self.request = request
    self.picker = picker
    self.leakFilter = leakFilter
    self.isAnswered = isAnswered
  }

  /// - Parameters:
  ///   - requests: those that the evaluated images have left. The number may be negative.
  ///   - probablyFree: images that probably cost no request. All of them are read.
  ///   - others: the images that are read, in this order, until there are enough.
  ///   - isAskedLast: the images that the first iteration takes only if there are no others.
  func draw(
    requests: Int, probablyFree: [String], others: [String], isAskedLast: (Digest) throws -> Bool
  ) throws -> Draw {
    var affordable = max(0, requests)
    var shares = RequestShares(affordable, given: .max, method: request.method)
    if let candidateCount = request.candidateCount {
      shares.first = affordable
      shares.candidates = candidateCount
    }
    let picked = try pick(probablyFree, others, requestsMax: shares.first + shares.candidates)

    // With a fixed number of candidates, reused answers count toward the limit, too.
    if request.candidateCount != nil {
      let reused = try picked.all.count { try isAnswered($0.digest) }
      affordable = max(0, affordable - reused)
      shares.first = affordable
    }

    // If the limit covers every image, there is nothing to select from.
    if picked.needingRequest.count <= affordable {
      return Draw(firstIteration: picked.all, requests: picked.needingRequest.count)
    }
    let parts = try Dictionary(grouping: picked.needingRequest) { try isAskedLast($0.digest) }
    let inOrder = parts[false, default: []] + parts[true, default: []]
    let candidates = Array(inOrder.dropFirst(shares.first))
    let postponed = Set(candidates)
    return Draw(
      firstIteration: picked.all.filter { !postponed.contains($0) }, candidates: candidates,
      perIteration: shares.perIteration, requests: affordable)
  }

  /// Picks images that do not leak, of which at most `requestsMax` need a request.
  private func pick(_ probablyFree: [String], _ others: [String], requestsMax: Int) throws -> Picked
  {
    var picked = Picked()
    func requestsLeft() -> Int { requestsMax - picked.needingRequest.count }
    func consider(_ name: String, _ content: ImageContent) throws {
      guard picker.isAvailable(name) else { return }
      if !isCopy(name), let reason = leakFilter.exclusion(of: name, byLook: content.thumbnail) {
        picker.exclude(name, as: reason)
        return
      }
      let needsRequest = try picker.labels[content.digest] == nil && !isAnswered(content.digest)
      if needsRequest, requestsLeft() <= 0 { return }
      guard let item = picker.pick(name, content.digest) else { return }
      picked.all.append(item)
      if needsRequest { picked.needingRequest.append(item) }
    }

    let images = picker.images
    try images.scan(excludeEvaluatedGroups(from: probablyFree), missing: { .max }, visit: consider)
    try images.scan(excludeEvaluatedGroups(from: others), missing: requestsLeft, visit: consider)
    return picked
  }

  /// Excludes the images that are in the group of an evaluated image, and returns the others.
  private func excludeEvaluatedGroups(from names: [String]) -> [String] {
    names.filter { name in
      guard !isCopy(name), let reason = leakFilter.exclusion(byGroupOf: name) else { return true }
      picker.exclude(name, as: reason)
      return false
    }
  }

  /// Whether an image is known to have the bytes of a picked one. The picker reports it as a copy,
  /// which tells the user more than the leak filter's reasons do.
  private func isCopy(_ name: String) -> Bool {
    picker.images[name].map { picker.hasPicked($0.digest) } ?? false
  }
}
