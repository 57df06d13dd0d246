import Foundation
import Testing

@testable import ComdCoordinatorRuntime

@Suite("The keys of a cluster") struct KeyRingTests {
  private let folder = FileManager.default.temporaryDirectory
    .appendingPathComponent("keys-\(UUID().uuidString)").path

  private func make(_ workers: [String]) throws -> KeyRing {
    try KeyRing.make(
      folder: folder, workers: workers, control: "tcp://node0:7700", bulk: "tcp://node0:7701")
  }

  @Test("exclude a revoked worker, even after more workers are added")
  func revoked() throws {
    defer { try? FileManager.default.removeItem(atPath: folder) }
    var ring = try make(["w1", "w2"])
    try ring.revoke("w2")
    let later = try make(["w1", "w2", "w3"])
    #expect(Set(later.allowList(without: []).values) == ["w1", "w3", KeyRing.admin])
  }

  @Test("list the known workers when an unknown one is revoked")
  func unknown() throws {
    defer { try? FileManager.default.removeItem(atPath: folder) }
    var ring = try make(["w1", "w2"])
    for name in ["w9", KeyRing.admin] {
      let error = #expect(throws: KeyRingError.self) { try ring.revoke(name) }
      #expect(error?.description.hasSuffix("known workers: w1, w2") == true)
    }
  }

  @Test("are never replaced because an access file cannot be read")
  func unreadable() throws {
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let ring = try make(["w1"])
    let path = ring.accessPath(worker: "w1")
    try FileManager.default.setAttributes([.posixPermissions: 0o660], ofItemAtPath: path)
    let error = #expect(throws: KeyRingError.self) { try make(["w1", "w2"]) }
    #expect(error?.description.contains("chmod 600") == true)
    #expect(try KeyRing(reading: folder).allowed["w1"] == ring.allowed["w1"])
  }
}
