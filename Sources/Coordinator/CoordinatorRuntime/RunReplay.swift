public import CoordinatorCore
public import Distillation
import Domain
public import Foundation
import BlobStore
import Journal
import Store

/// Replays a run: feeds its journal's events to fresh state machines, and checks that they make the
/// same decisions as the original ones.
///
/// Only reads the run's folder, so it works while a coordinator is running.
public struct RunReplay: Sendable {
  /// When the first coordinator started.
  public let begins: Date
  /// When the last events were stored.
  public var ends: Date { max(begins, last.at) }
  private let store: RunStore
  private let recipes: [any Recipe.Type]
  private let last: (batch: Int, start: Int, at: Date)
  /// Why the journal ended before the run, if it did.
  private let earlyEnd: String?
  /// Read before the journal, which may grow meanwhile.
  private let isFinished: Bool

  /// - Parameter recipes: those that the run may have.
  /// - Throws: `JournalError` or `StoreError` when there is nothing to replay.
  public init(runFolder: String, recipes: [any Recipe.Type]) throws {
    self.recipes = recipes
    store = try RunStore(reading: runFolder)
    isFinished = try store.phase() == .finished
    earlyEnd = try store.fact(Fact.journalEnd)
    var decoder = RecordDecoder(recipes: recipes)
    guard let last = try store.journalEnd(), let first = try store.journalBatch(1),
      case .start(let start) = try decoder.records(
        Compression(.expand).next(first.records), atMost: 1
      ).first
    else { throw JournalError.notThere(folder: runFolder) }
    self.last = last
    begins = Date(of: start, .zero)
  }

  /// Replays the run from its beginning.
  ///
  /// - Parameters:
  ///   - until: the time at which to stop; nil replays everything.
  ///   - onHappening: called with every note and its time.
  ///   - onProgress: called with the number of batches replayed and their total.
  /// - Throws: `JournalError` or `StoreError` where the journal becomes unreadable, and whatever
  ///   `onProgress` throws.
  public func run(
    until: Date? = nil, onHappening: (StatusReport.Happening) -> Void = { _ in },
    onProgress: (Int, Int) throws -> Void = { _, _ in }
  ) throws -> ReplayedRun {
    let stored = StoredParts(
      result: { [store] job in try store.acceptedResult(of: job, evenDiscarded: true) },
      pool: { [store] count in try store.instructions(first: count) })
    var replay = ReplayedRun()
    defer { replay.replica.remove() }
    func begin() -> (Compression, RecordDecoder) {
      (Compression(.expand), RecordDecoder(stored, recipes: recipes))
    }
    var (compression, decoder) = begin()
    for number in 1...last.batch {
      guard let batch = try store.journalBatch(number) else {
        throw JournalError.malformed("batch \(number) is missing")
      }
      if batch.isStart { (compression, decoder) = begin() }
      for record in try decoder.records(compression.next(batch.records)) {
        if let until, let time = replay.time(of: record), time > until { return replay }
        try replay.take(record, keepsChanges: number < last.start, onHappening)
        if replay.difference != nil { return replay }
      }
      if number % 256 == 0 || number == last.batch { try onProgress(number, last.batch) }
    }
    let isTruncated = isFinished && replay.machine?.phase != .finished
    let reason = earlyEnd ?? (isTruncated ? "its last batches are missing" : nil)
    replay.difference = reason.map {
      "the journal ends at \(written(ends)), before the end of the run: \($0)"
    }
    return replay
  }
}

/// The state of a run at a past time.
public struct ReplayedRun {
  /// The first difference between the replay and the run; nil if there is none.
  public internal(set) var difference: String?
  /// Number of events replayed, and of fingerprints compared.
  public private(set) var events: Int64 = 0
  public private(set) var comparisons = 0

  private var present: CoordinatorStart?
  fileprivate private(set) var machine: RunMachine?
  private var effects = EffectsHash()
  private var moment = Moment.zero
  private var recent: [StatusReport.Happening] = []
  fileprivate var replica = Replica()

  private static let recentMax = 12

  /// The time of the last event.
  public var time: Date { present.map { Date(of: $0, moment) } ?? Date(timeIntervalSince1970: 0) }

  /// What `comd status` would have printed; nil before the first event.
  public var status: StatusReport? {
    var status = machine?.status()
    status?.recent = recent
    return status
  }

  /// What `comd explain` would have printed.
  public func explain(_ words: String?) -> String {
    machine?.explain(ExplanationSubject(words: words)).description
      ?? "no coordinator had started yet"
  }

  /// Nil for records without a time.
  func time(of record: JournalRecord) -> Date? {
    switch record {
    case .start(let start): Date(of: start, .zero)
    case .event(_, let moment): present.map { Date(of: $0, moment) }
    case .fingerprint: nil
    }
  }

  /// - Parameter keepsChanges: whether a later coordinator start needs the event's changes.
  mutating func take(
    _ record: JournalRecord, keepsChanges: Bool, _ onHappening: (StatusReport.Happening) -> Void
  ) throws {
    switch record {
    case .start(let start):
      try begin(start)
      tell("a coordinator started", onHappening)
    case .event(let event, let moment):
      guard let following = machine?.handle(event, at: moment) else { return }
      self.moment = moment
      events += 1
      effects.combine(following)
      if keepsChanges { try replica.keep(following) }
      for case .note(let note) in following { tell(note.description, onHappening) }
    case .fingerprint(let fingerprint):
      comparisons += 1
      guard let mine = machine?.fingerprint(effects: effects),
        let difference = mine.difference(fromRun: fingerprint)
      else { return }
      self.difference =
        "the replay diverges from the run at \(written(time)), after event \(events): "
        + difference
    }
  }

  /// Builds a state machine as the coordinator did, from the store's contents at this start.
  private mutating func begin(_ start: CoordinatorStart) throws {
    guard start.version == comdVersion else { throw JournalError.otherVersion(start.version) }
    present = start
    moment = .zero
    effects = EffectsHash()
    machine = RunMachine(
      settings: start.settings, restored: try replica.restored(), revoked: start.revoked,
      address: { Digest(of: $0) }, at: .zero)
  }

  private mutating func tell(
    _ what: String, _ onHappening: (StatusReport.Happening) -> Void
  ) {
    let happening = StatusReport.Happening(at: time.timeIntervalSince1970, what: what)
    if recent.count == Self.recentMax { recent.removeFirst() }
    recent.append(happening)
    onHappening(happening)
  }
}

/// A temporary store, from which the replay builds a state machine at each start. The run's own
/// code reads it, so everything has the same order as in the run.
private struct Replica {
  private let folder = NSTemporaryDirectory() + "comd-replay-\(UUID().uuidString)"
  private var store: RunStore?
  private var waiting: [Change] = []

  /// Changes are collected into large commits, because every commit waits for the disk.
  private static let waitingMax = 20_000

  mutating func keep(_ effects: [Effect]) throws {
    for case .persist(let change) in effects { waiting.append(change) }
    if waiting.count > Self.waitingMax { try commit() }
  }

  private mutating func commit() throws {
    let store = try store ?? RunStore(folder: folder)
    self.store = store
    try store.commit(waiting)
    waiting.removeAll(keepingCapacity: true)
  }

  mutating func restored() throws -> RestoredRun {
    if !waiting.isEmpty { try commit() }
    return try store?.restore() ?? RestoredRun()
  }

  mutating func remove() {
    waiting = []
    store?.close()
    store = nil
    try? FileManager.default.removeItem(atPath: folder)
  }
}

extension Date {
  fileprivate init(of start: CoordinatorStart, _ moment: Moment) {
    self.init(
      timeIntervalSince1970: Double(start.startedAt) / 1000 + moment.sinceStart.inSeconds)
  }
}

/// Local time, to the second.
public func written(_ time: Date) -> String {
  let formatter = DateFormatter()
  formatter.locale = Locale(identifier: "en_US_POSIX")
  formatter.dateFormat = "yyyy-MM-dd HH:mm:ss"
  return formatter.string(from: time)
}
