import ComdBlobStore
import ComdClients
import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdSettings
import Testing

/// If one of these fails, stored runs and ledgers would pay for their answers again.
@Suite("The address of a stored answer")
struct AddressTests {
  private let request = GenerationRequest(
    model: Digest(words: (1, 2, 3, 4)),
    prompt: Prompt([.text("é"), .special("</s>"), .image(Digest(words: (5, 6, 7, 8)))]),
    sampling: Sampling(temperature: 0.5, topP: 0.25, maxTokens: 8, seed: 9, stops: ["</s>"]))

  @Test(
    "is that of 4.0 for every form of reply",
    arguments: [
      (ReplyForm.text, "3cd1c5c4687f"),
      (.scores(lead: "l"), "8804328f1159"),
      (.preference(lead: "l"), "2e10ba8a1980"),
      (.choice(["a", "b"], lead: "l"), "5bee3f29a12c"),
      (.classification(["a", "b"], lead: "l"), "fc7bef01fb89"),
      (.json(schema: "{}"), "ed843e1c9d7c"),
      (.instructions, "44341f26d02a"),
      (.features(count: 3), "8ee1c018f416"),
    ])
  func forms(form: ReplyForm, address: String) {
    var request = request
    request.form = form
    #expect(Digest(of: request).description == address)
  }

  @Test(
    "is that of 4.0 for every precision",
    arguments: [(Precision.bf16, "d6dbb0a1e56d"), (.int8, "bd76c72d824d"), (.w8a8, "ee93e7f48329")])
  func precisions(precision: Precision, address: String) {
    var request = request
    request.precision = precision
    #expect(Digest(of: request).description == address)
  }

  @Test("names an endpoint as 4.0 did, whatever its URL")
  func endpoint() throws {
    let text = """
      models:
        teacher: { endpoint: "http://a/v1", model: m, extra_body: { b: 1, a: "x/y" } }
      data: { images: i }
      """
    var endpoint = try #require(RunSettings.parse(text, file: "/a").endpoints[.teacher])
    #expect(endpoint.digest.description == "095965503de8")
    endpoint.pixelMapping = PixelMapping(range: try #require(PixelRange("0-4095")), alpha: .ignore)
    #expect(endpoint.digest.description == "8cb085acd45d")
  }
}
