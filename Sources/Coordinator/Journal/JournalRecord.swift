public import CoordinatorCore
public import Domain

/// One entry of a journal.
public enum JournalRecord: Hashable, Sendable {
  /// A coordinator started and built its state machine from the store.
  case start(CoordinatorStart)
  /// The state machine received this event, at this time since the start.
  case event(Event, at: Moment)
  /// Hashes of the state machine's state after the previous event.
  case fingerprint(StateFingerprint)
}

/// Everything besides the store that a state machine is built from.
public struct CoordinatorStart: Hashable, Codable, Sendable {
  /// Time zero of the events that follow, in milliseconds since 1970.
  public var startedAt: Int64
  public var settings: RunSettings
  /// Names of workers whose keys were revoked.
  public var revoked: Set<String>
  /// Version of the coordinator program.
  public var version: String

  public init(
    startedAt: Int64, settings: RunSettings, revoked: Set<String>, version: String
  ) {
    self.startedAt = startedAt
    self.settings = settings
    self.revoked = revoked
    self.version = version
  }
}

/// Data that the journal omits because it is already in the run's store.
public struct StoredParts: Sendable {
  /// The result of a job; nil when it has none.
  public var result: @Sendable (JobID) throws -> AcceptedResult?
  /// The run's first instructions, as many as requested; nil when there are fewer.
  public var pool: @Sendable (Int) throws -> [Instruction]?

  public init(
    result: @escaping @Sendable (JobID) throws -> AcceptedResult?,
    pool: @escaping @Sendable (Int) throws -> [Instruction]?
  ) {
    self.result = result
    self.pool = pool
  }

  /// An empty store.
  public static let none = StoredParts(result: { _ in nil }, pool: { _ in nil })
}

/// Why a journal cannot be read. The cause is the disk or another version, never a bug.
public enum JournalError: Error, Hashable, Sendable, CustomStringConvertible {
  case notThere(folder: String)
  /// A record that this release cannot have written.
  case malformed(String)
  case resultMissing(JobID)
  /// The store's result differs from the reported one.
  case resultDiffers(JobID)
  case poolMissing(Int)
  /// Only the version of comd that recorded a journal makes the same decisions.
  case otherVersion(String)

  public var description: String {
    switch self {
    case .notThere(let folder): "\(folder): no run journal found"
    case .malformed(let what): "the journal is corrupt: \(what)"
    case .resultMissing(let job): "the store has no result for \(job)"
    case .resultDiffers(let job): "the stored result for \(job) differs from the reported one"
    case .poolMissing(let count): "the store does not have the run's \(count) instructions"
    case .otherVersion(let version):
      "the journal was recorded by comd \(version); replay it with that version"
    }
  }
}
