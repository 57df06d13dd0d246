import ComdMessages

/// The simulated network: it delays, duplicates and loses messages.
struct Network {
  private struct Link: Hashable {
    var from: Machine
    var to: Machine
  }
  private var cuts: [Link: Moment] = [:]
  private var plan: FaultPlan
  private var random: SeededRandom
  /// A separate generator for link tests, so that they do not affect the other messages.
  private var linkRandom: SeededRandom
  private var isHealed = false

  init(_ plan: FaultPlan, seed: UInt64) {
    self.plan = plan
    random = SeededRandom(seed: seed, "network")
    linkRandom = SeededRandom(seed: seed, "links")
  }

  mutating func heal() {
    isHealed = true
    cuts = [:]
  }

  mutating func cut(from: Machine, to: Machine, until end: Moment) {
    guard !isHealed else { return }
    cuts[Link(from: from, to: to)] = end
  }

  func isOpen(from: Machine, to: Machine, at now: Moment) -> Bool {
    guard let end = cuts[Link(from: from, to: to)] else { return true }
    return end <= now
  }

  /// The delay of each copy of a message; empty if the message is lost.
  mutating func fate(from: Machine, to: Machine, at now: Moment) -> [Duration] {
    var draw = random
    defer { random = draw }
    return fate(from: from, to: to, at: now, &draw)
  }

  /// The same for messages about tests of links.
  mutating func fateOfLinkTest(from: Machine, to: Machine, at now: Moment) -> [Duration] {
    var draw = linkRandom
    defer { linkRandom = draw }
    return fate(from: from, to: to, at: now, &draw)
  }

  private func fate(
    from: Machine, to: Machine, at now: Moment, _ random: inout SeededRandom
  ) -> [Duration] {
    guard isOpen(from: from, to: to, at: now) else { return [] }
    if isHealed { return [.microseconds(200 + random.below(2000))] }
    if random.unit() < plan.lossShare { return [] }
    let copies = random.unit() < plan.duplicateShare ? 2 : 1
    return (0..<copies).map { _ in
      let base = Duration.microseconds(200 + random.below(2000))
      guard random.unit() < plan.delayShare else { return base }
      return base + plan.delayMax * random.unit()
    }
  }
}
