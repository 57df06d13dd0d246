import ComdBlobStore
package import ComdMessages
import ComdPlatform
package import ComdStore
import ComdWire
import Foundation

// A run's folder may come from someone else, who still has its keys. Nothing in the folder can
// prove otherwise, so the user's state folder has a record of the keys that are the user's own.

extension KeyRing {
  /// How far a record of the user's own keys reaches.
  package enum Ownership: CaseIterable {
    /// The keys of a run on one machine. A copy gets new ones, because no other machine has them.
    case thisFolder
    /// The keys of a cluster, which its workers still have after a move or a restore.
    case everyCopy
  }

  /// Records that the keys are the user's own.
  ///
  /// A service may have no home folder. Its keys then count as a stranger's, which is safe.
  package func recordAsOwn(_ ownership: Ownership) {
    try? makeFolder(Self.records)
    _ = FileManager.default.createFile(atPath: record(ownership), contents: nil)
  }

  /// Replaces the keys in a run's folder, unless they are the user's own. Other folders pass.
  ///
  /// - Parameters:
  ///   - host: at which workers reach the coordinator, for the new access files.
  ///   - addresses: the coordinator's, of which the ports go into those files.
  ///   - format: a run that cannot be opened in it stays unchanged.
  /// - Returns: a notice for the user, if the keys were replaced.
  /// - Throws: `KeyRingError` if workers on other machines may be waiting with these keys.
  package static func replaceIfReceived(
    folder: String, host: String = "127.0.0.1", ports addresses: CoordinatorSettings,
    format: DatabaseFormat
  ) throws -> String? {
    let run = URL(filePath: absolutePath(folder)).deletingLastPathComponent().path
    guard fileSize(run + "/run.sqlite") != nil,
      FileManager.default.fileExists(atPath: coordinatorPath(folder))
    else { return nil }
    try RunStore.checkFolder(run, format: format)
    var ring = try KeyRing(reading: folder)
    if Ownership.allCases.contains(where: { fileSize(ring.record($0)) != nil }) { return nil }

    // Workers that are sent to another host need new access files anyway.
    let control = TCPEndpoint(host: host, port: addresses.control.port)
    let bulk = TCPEndpoint(host: host, port: addresses.bulk.port)
    if let old = knownControl(folder: folder).flatMap({ TCPEndpoint($0) }),
      old.loopbackAddress == nil, control.loopbackAddress != nil || host == old.host
    {
      throw KeyRingError(
        path: folder,
        what: """
          these keys are in a run's folder, and whoever made them could join the run. If they are \
          your own, start `comd coordinator` once with `--keys \(shellWord(folder))`. If someone \
          sent you the run, delete that folder, and create new keys with `comd init`
          """)
    }
    try ring.replaceKeys(control: control.description, bulk: bulk.description)
    ring.recordAsOwn(.thisFolder)
    return "the keys that came with \(run) are replaced by new ones, so that only you have them"
  }

  private static var records: String { stateFolder() + "/keys" }

  /// An empty file, whose name only the holder of the secret key can compute.
  private func record(_ ownership: Ownership) -> String {
    var text = "comd-keys-1\n\(keys.secretKey)"
    var status = stat()
    if ownership == .thisFolder, stat(folder, &status) == 0 { text += "\n\(status.st_ino)" }
    return Self.records + "/" + Digest(hashing: text.utf8).hex
  }
}
