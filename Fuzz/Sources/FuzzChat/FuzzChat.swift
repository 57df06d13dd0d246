import ComdChat
import ComdMessages
import Foundation

@testable import ComdClients
@testable import ComdServer

/// Any input parses as an OpenAI-compatible chat request or yields a `ChatProblem`. The same bytes
/// are also parsed as a server's reply to each kind of request.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOneInput(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
  let data = Data(bytes: start, count: count)
  do {
    let question = try ChatRequest(data)
    precondition((1...100).contains(question.answerTokens(atMost: 100)), "any number of tokens")
    _ = try question.prompt(in: .chatML)
  } catch {
    precondition(error is ChatProblem, "an error that no client understands")
  }
  let upload = try? uploadedImage(in: data, contentType: "multipart/form-data; boundary=a")
  precondition(upload?.isEmpty != true, "an upload without an image")
  let forms = [
    ReplyForm.text, .scores(lead: ""), .preference(lead: ""), .choice(["A", "B"], lead: ""),
  ]
  for (form, status) in zip(forms + forms, [200, 200, 200, 200, 302, 400, 429, 500]) {
    let request = GenerationRequest(
      model: Digest(words: (0, 0, 0, 0)), prompt: Prompt([.text("a")]),
      sampling: Sampling(temperature: 1, maxTokens: 9, seed: 1), form: form)
    let reply = HTTPReply(
      address: "http://a/v1", status: status, retryAfter: String(decoding: data, as: UTF8.self),
      data: data)
    _ = readReply(reply, to: request, maxTokens: 9)
  }
  return 0
}
