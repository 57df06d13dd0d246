import ComdMessages
import ComdSharedRules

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

  init(_ request: SplitRequest, _ picker: ImagePicker, _ leakFilter: LeakFilter) {
    self.request = request
    self.picker = picker
    self.leakFilter = leakFilter
  }

  /// - Parameters:
  ///   - answers: the part of the limit that the evaluated images have left. It may be negative.
  ///   - free: the images with a label or an imported answer. All of them are read.
  ///   - others: the images that are read, in this order, until there are enough.
  func draw(answers: Int, free: [String], others: [String]) throws -> Draw {
    let given = try pick(from: free, requestsMax: .max).all
    let reused = given.count { request.answered[$0.name] != nil }
    let affordable = max(0, answers - reused)

    var shares = RequestShares(affordable, given: .max, reserved: 0, method: request.method)
    if let candidateCount = request.candidateCount {
      shares.first = affordable
      shares.candidates = candidateCount
    }
    let picked = try pick(from: others, requestsMax: shares.first + shares.candidates)

    // The order does not depend on which answers were imported, and so neither does the student.
    let labeled = given.filter { request.labels[$0.name] != nil }
    let unlabeled = (given + picked.all).filter { request.labels[$0.name] == nil }
    let byName = Dictionary(uniqueKeysWithValues: unlabeled.map { ($0.name, $0) })
    let all = labeled + others.compactMap { byName[$0] }

    // If the limit covers every image, there is nothing to select from.
    if picked.needingRequest.count <= affordable {
      return Draw(firstIteration: all, requests: picked.needingRequest.count)
    }
    let candidates = Array(picked.needingRequest.dropFirst(shares.first))
    let postponed = Set(candidates)
    return Draw(
      firstIteration: all.filter { !postponed.contains($0) }, candidates: candidates,
      perIteration: shares.perIteration, requests: affordable)
  }

  /// Picks images that do not leak, until `requestsMax` of them need a request.
  private func pick(from names: [String], requestsMax: Int) throws -> Picked {
    var picked = Picked()
    try picker.images.scan(excludeEvaluatedGroups(from: names)) {
      requestsMax - picked.needingRequest.count
    } visit: { name, content in
      guard picker.isAvailable(name) else { return }
      if !isCopy(name), let reason = leakFilter.exclusion(of: name, byLook: content.thumbnail) {
        picker.exclude(name, as: reason)
        return
      }
      guard let item = picker.pick(name, content.digest) else { return }
      picked.all.append(item)
      if item.label == nil, request.answered[name] == nil { picked.needingRequest.append(item) }
    }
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
