public import ComdMessages

/// A straggler: a member that slows training down by more than it contributes.
public struct SlowMember: Hashable, Sendable {
  public var worker: WorkerID
  /// How many times longer it takes per rank than the others.
  public var factor: Double
  /// Median time of the last steps, and the forecast without this member.
  public var step: Duration
  public var forecast: Duration
}

/// Finds a member that slows training down by more than it contributes.
///
/// Ranks are divided by speed, so a slow member computes little. But every member exchanges
/// gradients in every step, so one that is starved of CPU time blocks all the others.
struct SlowMemberSearch: Sendable {
  private var members: [WorkerID] = []
  /// Durations of the latest steps.
  private var times: [Duration] = []
  private var paces: [WorkerID: [Double]] = [:]

  /// Steps that are compared with the forecast.
  private static let stepsCompared = 5
  /// Without the member, steps must be at least this much shorter.
  private static let gainMin = 1.5

  /// Notes a committed step.
  ///
  /// - Parameters:
  ///   - paces: seconds per virtual rank, of the members for which they are known.
  ///   - factorMin: only a member that computes this many times slower than the others is
  ///     suspected.
  mutating func add(
    _ step: Duration, members: [WorkerID], paces: [WorkerID: Double], virtualRanks: Int,
    factorMin: Double
  ) -> SlowMember? {
    if members != self.members {
      self.members = members
      times = []
      self.paces = [:]
    }
    times.append(step)
    for worker in members {
      if let pace = paces[worker] { self.paces[worker, default: []].append(pace) }
    }
    guard times.count >= Self.stepsCompared else { return nil }
    defer {
      times = []
      self.paces = [:]
    }
    let usual = median(times)
    let known = members.compactMap { worker in
      self.paces[worker].map { (worker: worker, pace: median($0)) }
    }
    guard known.count > 1, let slowest = known.max(by: { $0.pace < $1.pace }) else { return nil }
    let others = known.filter { $0.worker != slowest.worker }.map(\.pace)
    let factor = slowest.pace / median(others)
    let owners = rankOwners(virtualRanks: virtualRanks, paces: others)
    let forecast = Duration.seconds(
      others.indices.map { member in Double(owners.count { $0 == member }) * others[member] }.max()
        ?? 0)
    guard factor >= factorMin, usual >= forecast * Self.gainMin else { return nil }
    return SlowMember(worker: slowest.worker, factor: factor, step: usual, forecast: forecast)
  }
}

/// The middle value, or the upper of the two middle values.
func median<Value: Comparable>(_ values: [Value]) -> Value {
  values.sorted()[values.count / 2]
}

extension TrainingMachine {
  /// Excludes a straggler, for a minute at first, and for twice as long each time it is found slow
  /// again.
  mutating func excludeSlowest(_ round: Round, at now: Moment, _ effects: inout Effects) {
    let members = round.plan.members.map(\.worker)
    let paces = participants.compactMapValues(\.pace)
    let finding = slowMembers.add(
      now - round.openedAt, members: members, paces: paces,
      virtualRanks: plan.arguments.virtualRanks, factorMin: timing.slowFactor)
    guard let finding, participants[finding.worker] != nil else { return }
    var record = record(of: finding.worker)
    let time = Self.slowFor * (1 << min(record.timesSlow, 6))
    record.timesSlow += 1
    record.suspendedUntil = now + time
    records[finding.worker.name] = record
    effects.note(.slowMember(plan.training, finding, excludedFor: time))
  }

  private static let slowFor = Duration.seconds(60)
}
