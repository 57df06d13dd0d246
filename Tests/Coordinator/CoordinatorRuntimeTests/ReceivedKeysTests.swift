import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdWire
import Foundation
import TestSupport
import Testing

@testable import ComdCoordinatorRuntime

@Suite("The keys in a run's folder") struct ReceivedKeysTests {
  private let folder: TemporaryFolder

  init() throws {
    folder = try TemporaryFolder()
    try RunStore(folder: folder.path("run")).close()
  }

  /// Until they are recorded, they are a stranger's.
  private func makeKeys(in run: String = "run", host: String) throws -> KeyRing {
    try KeyRing.make(
      folder: folder.path(run + "/keys"), workers: ["w1", "w2"], control: "tcp://\(host):7700",
      bulk: "tcp://\(host):7701")
  }

  private func open(_ run: String = "run", host: String = "127.0.0.1") throws -> KeyRing {
    let keys = folder.path(run + "/keys")
    _ = try KeyRing.replaceIfReceived(
      folder: keys, host: host, ports: CoordinatorSettings(), format: .run)
    return try KeyRing(reading: keys)
  }

  private func copyRun() throws {
    try FileManager.default.copyItem(atPath: folder.path("run"), toPath: folder.path("copy"))
  }

  @Test("are replaced once if they are a stranger's, and the user's other files stay")
  func received() throws {
    var theirs = try makeKeys(host: "127.0.0.1")
    try theirs.revoke("w2")
    let secret = try folder.write("run/keys/teacher", "an API key")
    let mine = try open()
    #expect(mine.keys != theirs.keys)
    #expect(Set(mine.allowed.values).isDisjoint(with: theirs.allowed.values))
    let access = try AccessFile(reading: mine.accessPath(worker: "w1"))
    #expect(mine.allowList(without: [])[access.keys.publicKey] == "w1")
    #expect(access.coordinatorPublicKey == mine.keys.publicKey)
    #expect(mine.revoked == ["w2"] && FileManager.default.fileExists(atPath: secret))
    #expect(try open().allowed == mine.allowed)
  }

  @Test("of the user's run on one machine survive a move, but not a copy")
  func local() throws {
    let mine = try makeKeys(host: "127.0.0.1")
    mine.recordAsOwn(.thisFolder)
    try copyRun()
    try FileManager.default.moveItem(atPath: folder.path("run"), toPath: folder.path("moved"))
    #expect(try open("moved").allowed == mine.allowed)
    #expect(try open("copy").allowed != mine.allowed)
  }

  @Test("of the user's cluster survive a backup")
  func cluster() throws {
    let mine = try makeKeys(host: "node0")
    mine.recordAsOwn(.everyCopy)
    try RunStore.backup(of: folder.path("run"), to: folder.path("backup"), format: .run)
    #expect(try open("backup").allowed == mine.allowed)
  }

  @Test("of an unknown cluster are neither used nor lost, unless its coordinator moves")
  func unknownCluster() throws {
    let theirs = try makeKeys(host: "node0")
    for host in ["127.0.0.1", "node0"] {
      let error = #expect(throws: KeyRingError.self) { try open(host: host) }
      #expect(error?.description.contains("--keys") == true)
    }
    #expect(try KeyRing(reading: theirs.folder).allowed == theirs.allowed)
    #expect(try Set(open(host: "node1").allowed.values).isDisjoint(with: theirs.allowed.values))
  }

  @Test("are the only ones that are checked")
  func clusterFolder() throws {
    let keys = try makeKeys(in: "cluster", host: "node0")
    #expect(try open("cluster").allowed == keys.allowed)
  }
}
