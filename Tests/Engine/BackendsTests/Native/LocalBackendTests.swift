import ClusterFixtures
import ComdBackends
import ComdBlobStore
import ComdKernels
import ComdMessages
import ComdPlatform
import ComdTransformer
import Foundation
import TestSupport
import Testing

@Suite("A model in this process", .timeLimit(.minutes(20)))
final class LocalBackendTests: Sendable {
  private let cluster: TinyCluster
  private let image: InputImage

  init() throws {
    cluster = try TinyCluster(instructions: 2)
    image = try InputImage(file: cluster.image)
  }

  deinit { cluster.remove() }

  private func backend(batchMax: Int = 32) throws -> LocalBackend {
    try LocalBackend(
      loading: cluster.folder + "/teacher", .f32, on: Compute(threads: 1),
      limits: GenerationLimits(batchMax: batchMax))
  }

  private func request(_ text: String, maxTokens: Int = 5) -> GenerationRequest {
    GenerationRequest(
      model: image.digest, prompt: Prompt([.special("<s>"), .image(image.digest), .text(text)]),
      sampling: Sampling(temperature: 0.5, maxTokens: maxTokens, seed: 3))
  }

  @Test(
    "gives each request the answer that it gets alone, while others join, wait and are cancelled")
  func batches() async throws {
    let requests = (1...24).map {
      request(String(repeating: "red ", count: $0), maxTokens: 25 - $0)
    }
    let (alone, shared) = (try backend(), try backend(batchMax: 3))
    let tasks = requests.map { request in
      Task { try await shared.answer(request, images: [image]).outcome }
    }
    let unwanted = (0..<24).map { _ in
      Task { try await shared.answer(request("circle", maxTokens: 200), images: [image]) }
    }
    for (index, request) in requests.enumerated() {
      unwanted[index].cancel()
      #expect(try await tasks[index].value == alone.answer(request, images: [image]).outcome)
    }
    // No slot was lost.
    for task in unwanted { _ = await task.result }
    #expect(try await shared.answer(requests[0], images: [image]).outcome == tasks[0].value)
  }

  @Test("does not read an image again while its features are cached")
  func cachedFeatures() async throws {
    let backend = try backend()
    let reads = Mutex(0)
    let counted = InputImage(name: "a", digest: image.digest) { [image] in
      reads.withLock { $0 += 1 }
      return try image.read()
    }
    for text in ["red", "circle"] { _ = try await backend.answer(request(text), images: [counted]) }
    #expect(reads.withLock { $0 } == 1)
  }

  @Test("fails a request whose image has changed since it was hashed")
  func changedImage() async throws {
    try Data(image.read() + [0]).write(to: URL(filePath: cluster.image))
    let reply = try await backend().answer(request("red"), images: [image])
    guard case .failure(.imageUnreadable(image.digest, let reason)) = reply.outcome else {
      Issue.record("\(reply.outcome)")
      return
    }
    #expect(reason.contains("run-00000.png: it was changed"))
  }
}
