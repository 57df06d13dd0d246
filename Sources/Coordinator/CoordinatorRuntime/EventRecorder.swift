package import CoordinatorCore
import Domain
import Foundation
import Journal
package import Store

/// Collects the events that the state machine receives, for the journal.
///
/// A run does not depend on its journal: at the size limit, recording stops and the run continues.
/// Recording never resumes, because later events cannot be replayed without the missing ones.
package struct EventRecorder {
  /// Why recording stopped early; nil if it has not, or if the journal is disabled.
  private(set) var end: String?
  /// Nil when nothing is recorded.
  private var encoder: RecordEncoder?
  private let compression = Compression(.compress)
  private var bytesLeft = 0
  private var isStart = true
  /// The reason why recording stopped, until it is persisted.
  private var unstoredEnd: String?
  private var effects = EffectsHash()
  private var fingerprintedAt = Moment.zero

  /// Interval between fingerprints, by which a replay is compared with the run.
  private static let fingerprintEvery = Duration.seconds(1)

  /// Creates a recorder that records nothing.
  package init() {}

  /// Opens or creates a run's journal.
  ///
  /// - Parameters:
  ///   - settings, revoked: the state machine's initial settings and revoked workers.
  ///   - bytesMax: the journal's size limit; nil disables recording.
  package init(store: RunStore, settings: RunSettings, revoked: Set<String>, bytesMax: Int64?)
    throws
  {
    if let reason = try store.fact(Fact.journalEnd) {
      end = bytesMax == nil ? nil : reason
    } else if let bytesMax {
      bytesLeft = try Int(bytesMax) - store.journalBytes()
      encoder = try RecordEncoder(
        CoordinatorStart(
          startedAt: Int64((Date().timeIntervalSince1970 * 1000).rounded()), settings: settings,
          revoked: revoked, version: comdVersion))
    } else {
      unstoredEnd = "coordinator.journal was none"
    }
  }

  /// Whether enough events are pending that they must be flushed, even without a change.
  var isFull: Bool { encoder?.waitingBytes ?? 0 > 1 << 20 }

  mutating func add(_ event: Event, at now: Moment, _ effects: [Effect]) {
    guard encoder != nil else { return }
    self.effects.combine(effects)
    do {
      try encoder?.add(event, at: now, effects)
    } catch {
      stop("\(error)")
    }
  }

  func wantsFingerprint(at now: Moment) -> Bool { now - fingerprintedAt >= Self.fingerprintEvery }

  mutating func addFingerprint(of machine: borrowing RunMachine, at now: Moment) {
    fingerprintedAt = now
    encoder?.add(machine.fingerprint(effects: effects))
  }

  /// Drops the pending events and stops recording. The next coordinator continues the journal,
  /// unless this one commits further changes.
  mutating func stop(_ reason: String) {
    if encoder.take() != nil { (end, unstoredEnd) = (reason, reason) }
  }

  /// Stores the pending events in one transaction with the changes that they caused.
  mutating func commit(_ changes: [Change], history: [HistoryEvent], to store: RunStore) throws {
    var batch = try (encoder?.take()).map {
      JournalBatch(isStart: isStart, records: try compression.next($0))
    }
    isStart = false
    bytesLeft -= batch?.bytes ?? 0
    if bytesLeft < 0 {
      batch = nil
      stop("it has reached its limit (coordinator.journal in cluster.yaml)")
    }
    if let reason = unstoredEnd, !changes.isEmpty {
      try store.setFact(Fact.journalEnd, reason)
      unstoredEnd = nil
    }
    try store.commit(changes, history: history, journal: batch)
  }
}
