import ComdMessages
public import ComdSharedRules

/// A few requests for instructions that are sent ahead of the others, so that a model that cannot
/// write instructions is not paid for all of them.
public enum Pilot {
  public static let size = 32

  /// Whether the other requests are sent, given the pilot's usable replies.
  public static func passes(usable: Int) -> Bool { 10 * usable >= size }
}

extension Method {
  /// A random sample of the requests, in their order; nil if they are too few to need a pilot.
  public func pilot<Request>(of requests: [Request]) -> [Request]? {
    if requests.count <= 2 * Pilot.size { return nil }
    var random = SeededRandom(seed: seed, "pilot")
    return random.shuffled(Array(requests.indices)).prefix(Pilot.size).sorted().map { requests[$0] }
  }
}
