import HTTPClient
public import Domain
public import Foundation

/// Encodes requests and decodes responses in the JSONL format of `vllm run-batch` and hosted batch
/// APIs.
public struct BatchLines {
  private let endpoint: ChatEndpoint
  private var images = ImageURLs()

  public init(_ endpoint: ChatEndpoint) { self.endpoint = endpoint }

  /// One request line, without the newline.
  ///
  /// - Parameters:
  ///   - address: the request's id, echoed in the response.
  ///   - image: loads the bytes of an image file.
  public mutating func line(
    _ request: GenerationRequest, address: Digest, image: (Digest) throws -> [UInt8]
  ) throws -> Data {
    let body = try chatBody(request, to: endpoint, ScoreRequest(first: request.form)) {
      try images.url(of: $0, in: request.prompt, image)
    }
    let rest = #","custom_id":"\#(address.hex)","method":"POST","url":"/v1/chat/completions"}"#
    return Data(#"{"body":"#.utf8) + body.json + rest.utf8
  }

  /// Parses one response line.
  ///
  /// - Parameter form: the format of the requests.
  /// - Returns: the request's address and its answer or error; nil if the line is not a response to
  ///   a request written by `line`.
  public static func read(_ line: Data, form: ReplyForm = .text) -> (
    address: Digest, answer: Result<GenerationResult, Refusal>
  )? {
    guard let object = (try? JSONSerialization.jsonObject(with: line)) as? [String: Any],
      let address = (object["custom_id"] as? String).flatMap({ Digest(hex: $0) })
    else { return nil }
    let response = object["response"] as? [String: Any]
    let content = response?["body"] ?? object["error"] ?? [:] as [String: Any]
    let body =
      (try? JSONSerialization.data(withJSONObject: content, options: .fragmentsAllowed)) ?? Data()
    let asked = GenerationRequest(
      model: address, prompt: Prompt([]), sampling: Sampling(temperature: 0, maxTokens: 0, seed: 0),
      form: form)
    let status = response?["status_code"] as? Int ?? (response == nil ? 500 : 200)
    let reply = HTTPReply(address: "/v1/chat/completions", status: status, data: body)
    switch readReply(reply, to: asked, maxTokens: nil) {
    case .answer(let result, _): return (address, .success(result))
    case .refused(let reason, _), .unusable(let reason, _), .busy(let reason, _),
      .trouble(let reason), .away(let reason), .denied(let reason):
      let remedy =
        reason.contains("logprobs") ? "; set `logprobs: null` in `extra_body` and export again" : ""
      return (address, .failure(Refusal(description: reason + remedy)))
    }
  }

  public struct Refusal: Error, CustomStringConvertible {
    public var description: String
  }
}
