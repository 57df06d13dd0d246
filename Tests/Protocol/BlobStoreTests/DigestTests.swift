import ComdBlobStore
import ComdMessages
import Testing

@Suite("SHA-256")
struct SHA256Tests {
  @Test("matches the standard's test vector")
  func standard() {
    let expected = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
    #expect(Digest(hashing: "abc".utf8).hex == expected)
  }

  @Test("does not depend on how the input is chunked")
  func chunks() {
    let bytes = (0..<1000).map { UInt8(truncatingIfNeeded: $0 * 31) }
    for cut in [0, 1, 63, 64, 65, 999, 1000] {
      var hash = IncrementalHash()
      hash.update(Array(bytes[..<cut]))
      hash.update(Array(bytes[cut...]))
      #expect(hash.finish() == Digest(hashing: bytes))
    }
  }
}

@Suite("A request's content address")
struct RequestAddressTests {
  static let model = Digest(hashing: "model".utf8)

  static func request(_ parts: [PromptPart], stops: [String] = [], seed: UInt64 = 1)
    -> GenerationRequest
  {
    GenerationRequest(
      model: model, prompt: Prompt(parts),
      sampling: Sampling(temperature: 0.5, maxTokens: 10, seed: seed, stops: stops))
  }

  @Test("changes with every input that the result depends on")
  func differs() {
    let image = Digest(hashing: "image".utf8)
    let requests = [
      Self.request([.text("ab")]), Self.request([.text("a"), .text("b")]),
      Self.request([.special("ab")]), Self.request([.text("ab"), .image(image)]),
      Self.request([.image(image), .text("ab")]), Self.request([.text("ab")], seed: 2),
      Self.request([.text("ab")], stops: ["</s>"]),
      Self.request([.text("ab")], stops: ["</s", ">"]),
    ]
    #expect(Set(requests.map { Digest(of: $0) }).count == requests.count)
  }
}
