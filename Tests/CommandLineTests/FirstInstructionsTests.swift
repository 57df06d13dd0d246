import ArgumentParser
import ClusterFixtures
import Domain
import Foundation
import Settings
import TestSupport
import Testing

@testable import CommandLineTool

@Suite("Instructions that the teacher generates", .timeLimit(.minutes(5)))
struct FirstInstructionsTests {
  private struct Record: Decodable {
    struct Message: Decodable { var value: String }
    var image: String
    var type: String
    var conversations: [Message]
  }

  private func settings(_ cluster: TinyCluster, _ server: ScriptedServer) throws -> ClusterSettings
  {
    let path = cluster.folder + "/served.yaml"
    let text = """
      models:
        teacher: { endpoint: "\(server.url)", model: m, max_concurrency: 1 }
        student: { path: student, chat_template: plain }
      data: { instructions: written.json, images: images }
      method: { max_rouge_l: 0.85 }
      """
    try Data(text.utf8).write(to: URL(filePath: path))
    return try ClusterSettings.load(file: path)
  }

  private func records(_ settings: ClusterSettings) throws -> [Record] {
    let data = try Data(contentsOf: URL(filePath: settings.data.instructions))
    return try JSONDecoder().decode([Record].self, from: data)
  }

  @Test("are of several kinds, differ from each other, and are requested once")
  func written() async throws {
    let server = try ScriptedServer { number, body in
      // The first request only probes the endpoint. The fifth reply, the second for its image,
      // paraphrases the previous one.
      .json(completion(number == 5 ? "What is written on sign 4?" : "What is on sign \(number)?"))
    }
    defer { server.close() }
    let cluster = try TinyCluster(instructions: 4)
    defer { cluster.remove() }
    let settings = try settings(cluster, server)
    let images = try FileManager.default.contentsOfDirectory(atPath: settings.data.images).count
    try await FirstInstructions(settings, perImage: 2).write()

    #expect(server.requests.count == 1 + 2 * images)
    #expect(server.requests.dropFirst().allSatisfy { $0.contains("data:image/png;base64,") })
    let records = try records(settings)
    #expect(records.count == 2 * images - 1)
    #expect(Set(records.map(\.type)).count == 2)
    #expect(records.first?.conversations.map(\.value) == ["What is on sign 2?"])
  }

  @Test("stay with their images if more images are added after an interruption")
  func interrupted() async throws {
    let server = try ScriptedServer { number, _ in
      number == 4
        ? .late(.seconds(60), .cut)
        : .json(completion("Is \(String(repeating: "\(number)", count: 9)) to be seen?"))
    }
    defer { server.close() }
    let cluster = try TinyCluster(instructions: 4)
    defer { cluster.remove() }
    let settings = try settings(cluster, server)
    let names = try FileManager.default.contentsOfDirectory(atPath: settings.data.images).sorted()
    let interrupted = Task { try await FirstInstructions(settings, perImage: 2).write() }
    while server.requests.count < 4 { try await Task.sleep(for: .milliseconds(5)) }
    interrupted.cancel()
    await #expect(throws: CancellationError.self) { try await interrupted.value }
    try FileManager.default.copyItem(
      atPath: cluster.image, toPath: settings.data.images + "/0 \(names[0])")

    try await FirstInstructions(settings, perImage: 2).write()
    let first = try records(settings).filter { $0.image == names[0] }
    #expect(
      first.map { $0.conversations[0].value }
        == ["Is 222222222 to be seen?", "Is 333333333 to be seen?"])
  }

  @Test("are in the config that a run generates from flags, with the key file's absolute path")
  func fromOptions() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let options = try SettingsFromOptions.parse([
      "--teacher", "http://localhost:1/v1", "--teacher-model", "m",
      "--teacher-api-key", "file:keys/t",
      "--student", cluster.folder + "/student", "--images", cluster.folder + "/images",
      "--instructions-per-image", "2",
    ])
    let file = try options.write(into: cluster.folder + "/run")
    let settings = try ClusterSettings.load(file: file)
    #expect(settings.reading.instructionsPerImage == 2)
    let key = FileManager.default.currentDirectoryPath + "/keys/t"
    #expect(settings.endpoints[.teacher]?.key == .file(key))
  }

  @Test("fail fast, with the reason, if the API key is rejected or no reply is usable")
  func refused() async throws {
    let server = try ScriptedServer { number, _ in
      number == 1
        ? .json(#"{"error": {"message": "bad key"}}"#, status: 401)
        : .json(completion("<think>so", finish: "length"))
    }
    defer { server.close() }
    let cluster = try TinyCluster(instructions: 4)
    defer { cluster.remove() }
    let settings = try settings(cluster, server)
    for reason in ["bad key", "reasoning used all tokens"] {
      let error = await #expect(throws: CommandError.self) {
        try await FirstInstructions(settings, perImage: 1).write()
      }
      #expect(error?.description.contains(reason) == true, "\(error.debugDescription)")
    }
    // The next attempt sends the requests again.
    #expect(!FileManager.default.fileExists(atPath: settings.data.instructions + ".replies"))
  }
}
