import ComdBackends
import ComdBlobStore
import ComdFormats
import ComdKernels
import ComdMessages
import ComdTransformer
import TestSupport
import Testing

@Suite("A classifier's backend", .timeLimit(.minutes(20)))
struct ClassifierBackendTests {
  private let config: ClassifierConfig
  private let model: Model

  init() throws {
    let encoder = fixture("Transformer") + "/encoders/siglip"
    config = try ClassifierConfig(encoderAt: encoder, side: nil, layers: nil)
    model = try Model.classifier(config, from: encoder, heads: nil)
  }

  /// Image 7 is corrupt.
  private func ask(_ backend: ClassifierBackend, _ number: Int, form: ReplyForm? = nil) async throws
    -> JobOutcome
  {
    let pixels = (0..<300).map { UInt8(truncatingIfNeeded: $0 * number) }
    let file = Image(width: 10, height: 10, pixels: pixels).png()
    let image = InputImage(number == 7 ? file.dropLast(30) : file, name: "\(number)")
    let request = GenerationRequest(
      ServedModel(image.digest), image: image.digest,
      form: form ?? .features(count: config.featureCount))
    return try await backend.answer(request, images: [image]).outcome
  }

  @Test("answers concurrent requests as it answers each alone, beside a corrupt image")
  func batches() async throws {
    let backend = try ClassifierBackend(model, on: Compute(threads: 3))
    let together = try await withThrowingTaskGroup(of: (Int, JobOutcome).self) { group in
      for number in 0..<60 { group.addTask { (number, try await ask(backend, number)) } }
      return try await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
    }
    for number in 0..<60 { #expect(try await ask(backend, number) == together[number]) }
    #expect(Set(together.values).count == 60)
    #expect(together.filter { if case .failure = $1 { true } else { false } }.map(\.key) == [7])
  }

  @Test(
    "refuses a format that it was not made for",
    arguments: [ReplyForm.text, .features(count: 5), .classification(["a", "b"], lead: "")])
  func otherTask(form: ReplyForm) async throws {
    let backend = try ClassifierBackend(model, on: Compute())
    await #expect(throws: OtherTask.self) { try await ask(backend, 1, form: form) }
  }
}
