import Foundation
import Testing

@testable import ComdPlatform

@Suite("The number of CPUs")
struct ProcessorsTests {
  @Test("is at most that of the affinity mask")
  func affinity() {
    let status = "Name:\tcomd\nCpus_allowed:\t0f,00000003\nCpus_allowed_list:\t0-1,32-35\n"
    #expect(affinityCount(status: status) == 6)
    #expect(affinityCount(status: "Name:\tcomd\n") == nil)
  }

  @Test("is limited by the smallest cgroup quota")
  func limits() throws {
    let root = NSTemporaryDirectory() + "cgroup-\(UUID().uuidString)"
    defer { try? FileManager.default.removeItem(atPath: root) }
    try FileManager.default.createDirectory(
      atPath: root + "/a/b/c", withIntermediateDirectories: true)
    func limit(_ path: String) -> Int? { processorLimit(groups: "0::\(path)\n", root: root) }
    #expect(limit("/a/b") == nil)
    try "max 100000\n".write(
      toFile: root + "/a/b/c/cpu.max", atomically: true, encoding: .utf8)
    #expect(limit("/a/b/c") == nil)
    try "250000 100000\n".write(
      toFile: root + "/a/b/cpu.max", atomically: true, encoding: .utf8)
    #expect(limit("/a") == nil && limit("/a/b") == 2 && limit("/a/b/c") == 2)
    try "50000 100000\n".write(
      toFile: root + "/cpu.max", atomically: true, encoding: .utf8)
    #expect(limit("/") == 1 && limit("/a/b/c") == 1)
    #expect(processorLimit(groups: "4:cpu:/x\n", root: root + "/none") == nil)
  }
}
