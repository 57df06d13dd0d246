import ComdMessages
import ComdPlatform

/// Writes the spool on its own thread, so that neither computing nor messages wait for the disk.
actor SpoolWriter {
  private let executor = ThreadExecutor(label: "spool")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }
  private var spool: Spool

  init(_ spool: consuming Spool) { self.spool = spool }

  /// The results in `kept` are durable when this returns.
  func write(
    kept: [(of: JobAttempt, payload: [UInt8])], forgotten: [JobAttempt]
  ) throws {
    try spool.keep(kept)
    try spool.forget(forgotten)
  }
}
