import ComdMessages
public import Foundation

/// The timeline of a run. Times are seconds since 1970.
public struct RunTimeline: Codable, Hashable, Sendable {
  public struct Phase: Codable, Hashable, Sendable {
    public var name: String
    public var at: Double
    /// Nil while the phase is in progress.
    public var seconds: Double?
  }
  public struct Happening: Codable, Hashable, Sendable {
    public var at: Double
    /// `worker` or `training`.
    public var kind: String
    public var subject: String
    public var what: String
  }
  public struct Interval: Codable, Hashable, Sendable {
    public var at: Double
    /// The number of results received.
    public var jobs: Int
  }
  public struct Step: Codable, Hashable, Sendable {
    public var training: Int
    public var step: Int
    public var loss: Double
  }

  public var phases: [Phase]
  /// The latest events, oldest first: workers joining and leaving, training membership changes.
  public var events: [Happening]
  /// Omits intervals without results.
  public var throughput: [Interval]
  public var intervalSeconds: Double
  public var loss: [Step]
}

extension RunStore {
  /// The phases that have begun, in order, with seconds since 1970.
  public func phases() throws(StoreError) -> [(name: String, at: Double)] {
    try read { try $0.phases() }
  }

  /// Records the number of results received since a given time.
  public func note(results: Int, since: Date) throws(StoreError) {
    try write {
      try $0.run("INSERT OR REPLACE INTO throughput VALUES (?, ?)", [since.milliseconds, results])
    }
  }

  public func history() throws(StoreError) -> RunTimeline {
    try read { db in
      let phases = try db.phases()
      let ends = phases.dropFirst().map { Optional($0.at) } + [nil]
      let (interval, throughput) = try db.throughput()
      return RunTimeline(
        phases: zip(phases, ends).map { phase, end in
          RunTimeline.Phase(name: phase.name, at: phase.at, seconds: end.map { $0 - phase.at })
        },
        events: try db.happenings(), throughput: throughput, intervalSeconds: interval,
        loss: try db.losses())
    }
  }
}

/// The maximum number of throughput intervals, and of loss values.
private let pointsMax = 200

extension Database {
  fileprivate func phases() throws -> [(name: String, at: Double)] {
    try rows(
      "SELECT subject, at FROM events WHERE kind = ? ORDER BY id", [HistoryEvent.phase]
    ) { (try $0.text(0), try $0.seconds(1)) }
  }

  fileprivate func happenings() throws -> [RunTimeline.Happening] {
    try rows(
      """
      SELECT w.joined, 'worker', w.name, 'joined' FROM workers w WHERE w.joined IS NOT NULL
      UNION ALL SELECT w.left, 'worker', w.name, 'left: ' || coalesce(w.reason, '')
        FROM workers w WHERE w.left IS NOT NULL
      UNION ALL SELECT at, kind, subject, words FROM events WHERE kind = ?
      ORDER BY 1 DESC LIMIT 500
      """, [HistoryEvent.training]
    ) { fields in
      RunTimeline.Happening(
        at: try fields.seconds(0), kind: try fields.text(1), subject: try fields.text(2),
        what: try fields.text(3))
    }.reversed()
  }

  fileprivate func throughput() throws -> (Double, [RunTimeline.Interval]) {
    let span = try rows("SELECT min(at), max(at) FROM throughput") {
      try ($0.optionalInteger(0, in: .milliseconds), $0.optionalInteger(1, in: .milliseconds))
    }
    guard case (let first?, let last?) = span[0] else { return (0, []) }
    // A multiple of the ten-second sampling interval.
    let length = (last - first) / pointsMax / 10_000 * 10_000 + 10_000
    let counts = try rows(
      "SELECT (at - ?) / ?, sum(results) FROM throughput GROUP BY 1 ORDER BY 1", [first, length]
    ) { fields in
      RunTimeline.Interval(
        at: Double(first + (try fields.integer(0, in: .counts)) * length) / 1000,
        jobs: try fields.integer(1, in: .counts))
    }
    return (Double(length) / 1000, counts)
  }

  fileprivate func losses() throws -> [RunTimeline.Step] {
    let count = try count("SELECT count(*) FROM steps")
    let plans = try Dictionary(
      uniqueKeysWithValues: trainings().map { ($0.plan.training.iteration, $0.plan) })
    return try rows(
      """
      SELECT training, step, loss FROM steps WHERE loss IS NOT NULL AND step % ? = 0
      ORDER BY training, step
      """, [count / pointsMax + 1]
    ) { fields in
      RunTimeline.Step(
        training: try fields.integer(0, in: .iterations),
        step: try fields.integer(1, in: .steps), loss: try fields.real(2))
    }.filter { plans[$0.training]?.isValidation(step: $0.step) != true }
  }
}
