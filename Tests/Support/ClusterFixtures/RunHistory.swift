/// A coordinator's trace log, parsed: how often each job (by number) and each step (by name) was
/// logged as durable, and which workers computed each step.
public struct RunHistory: Sendable {
  public private(set) var accepted: [Substring: Int] = [:]
  public private(set) var leased: [Substring: Int] = [:]
  /// Keyed like `fine-tuning 1 step 3`.
  public private(set) var steps: [Substring: Int] = [:]
  public private(set) var phases: Set<Substring> = []
  /// Names of the workers whose sums make up each committed step.
  public private(set) var members: [Substring: Set<Substring>] = [:]
  private var opened: [Attempt: Set<Substring>] = [:]

  private struct Attempt: Hashable {
    var step: Substring
    var attempt: Substring
  }

  public init(_ lines: [String] = []) { add(lines) }

  /// Adds the log of another coordinator of the same run.
  public mutating func add(_ lines: [String]) {
    let acceptedJob = /durable: attempt \d+ of (job \d+) accepted/
    let leasedJob = /durable: attempt \d+ of (job \d+) leased/
    let phase = /durable: phase (.*)/
    let openedStep =
      /(fine-tuning \d+ step \d+|pretraining step \d+), attempt (\d+) opened for (\w+)#/
    let committedStep = /durable: (.* step \d+) committed, attempt (\d+)/
    for line in lines where line.contains("durable: ") || line.contains(" opened for ") {
      if let found = line.firstMatch(of: acceptedJob) {
        accepted[found.1, default: 0] += 1
      } else if let found = line.firstMatch(of: leasedJob) {
        leased[found.1, default: 0] += 1
      } else if let found = line.firstMatch(of: phase) {
        phases.insert(found.1)
      } else if let found = line.firstMatch(of: openedStep) {
        opened[Attempt(step: found.1, attempt: found.2), default: []].insert(found.3)
      } else if let found = line.firstMatch(of: committedStep) {
        steps[found.1, default: 0] += 1
        members[found.1] = opened[Attempt(step: found.1, attempt: found.2)]
      }
    }
  }

  /// The number of committed steps of a training run, such as `fine-tuning 1`.
  public func stepCount(of training: String) -> Int {
    steps.keys.count { $0.hasPrefix(training + " step ") }
  }

  /// How many steps exactly these workers computed together.
  public func stepCount(by names: Set<Substring>) -> Int { members.values.count { $0 == names } }
}
