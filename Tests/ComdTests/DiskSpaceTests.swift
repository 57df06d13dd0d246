import ComdSettings
import TestSupport
import Testing

@testable import Comd

@Suite("The disk space that a run needs")
struct DiskSpaceTests {
  private let reserve = 256 << 20

  private func bytes(_ keys: String) throws -> Int {
    let text = "models: { teacher: t }\ndata: { images: i }\n" + keys
    return try RunSettings.parse(text, file: "/a/cluster.yaml").diskBytes(workers: 1)
  }

  @Test("includes the reserve below which uploads are refused, whoever trains")
  func withReserve() throws {
    let student = "models.student: \(fixture("Transformer/smolvlm"))\n"
    let one = try bytes(student)
    #expect(one > reserve && one < 2 * reserve)
    #expect(try bytes(student + "method: { iterations: 3 }") > one)
    #expect(try bytes(student + "method: { iterations: 0 }\ndata.captions: c") > reserve)
    #expect(try bytes(student + "device: torch-cpu") == reserve)
    #expect(try bytes(student + "engine: { train: 't {model} {data} {out}' }") == reserve)
  }

  @Test("is not checked if no worker uploads a student")
  func withoutUploads() throws {
    #expect(try bytes("task: { prompt: What, choices: [a, b] }") == 0)
    #expect(try bytes("method: { iterations: 0 }") == 0)
  }
}
