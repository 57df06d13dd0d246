import Domain

/// The purposes in a phase that have no job yet, in order. Jobs are created a few at a time.
struct Backlog: Sendable {
  private var purposes: [JobKind]
  private var next = 0
  private var lastPlaces: [ModelRole: Int] = [:]

  init(_ purposes: [JobKind] = []) {
    self.purposes = purposes
    for (place, purpose) in purposes.enumerated() { lastPlaces[purpose.role] = place }
  }

  var roles: Set<ModelRole> { Set(lastPlaces.filter { $0.value >= next }.keys) }
  var count: Int { purposes.count - next }
  var isEmpty: Bool { count == 0 }

  /// Removes and returns the next purposes, at most `most`.
  mutating func take(_ most: Int) -> [JobKind] {
    let taken = Array(purposes[next..<min(next + most, purposes.count)])
    next += taken.count
    if isEmpty { self = Backlog() }
    return taken
  }
}
