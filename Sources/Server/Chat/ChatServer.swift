public import ComdBackends
public import ComdChat
public import ComdFormats
public import ComdMessages
import Foundation

/// Serves a model over an OpenAI-compatible API: `GET /v1/models`, `POST /v1/chat/completions`.
///
/// The student of a task also answers an uploaded image at `POST /predict`.
public struct ChatServer: Sendable {
  private let name: String
  /// The engine that generates replies. It is nil for a classifier, and with `torchEngine`.
  private let engine: ChatEngine?
  private var torchEngine: TorchChatEngine?
  private let preparation: PreparationQueue
  private let task: ServedTask?
  private let server: HTTPServer

  /// Large enough for several full-resolution photos.
  private static let requestBytesMax = 64 << 20

  /// - Parameters:
  ///   - name: the served model name.
  ///   - host: an address of this machine; nil: all of them.
  ///   - task: what the model was fine-tuned for, if it has one.
  /// - Throws: if the model's `generation_config.json` has invalid sampling parameters.
  public init(
    _ backend: LocalBackend, template: ChatTemplate, name: String, host: String?, port: UInt16,
    task: ServedTask? = nil
  ) throws {
    engine = try ChatEngine(backend, template: template)
    self.name = name
    self.task = task
    server = HTTPServer(host: host, port: port, bodyBytesMax: Self.requestBytesMax)
    preparation = backend.preparation
  }

  /// Serves a classifier, which answers nothing but its task.
  public init(_ task: ServedTask, name: String, host: String?, port: UInt16) {
    self.init(withoutEngine: task, name: name, host: host, port: port)
  }

  /// Serves a model in the PyTorch engine.
  ///
  /// - Parameter defaults: has the temperature and the top-p of requests that have none.
  public init(
    torch backend: any Backend, defaults: GenerationConfig, name: String, host: String?,
    port: UInt16, task: ServedTask? = nil
  ) throws {
    self.init(withoutEngine: task, name: name, host: host, port: port)
    torchEngine = try TorchChatEngine(backend, defaults: defaults)
  }

  private init(withoutEngine task: ServedTask?, name: String, host: String?, port: UInt16) {
    engine = nil
    self.name = name
    self.task = task
    preparation = PreparationQueue()
    server = HTTPServer(host: host, port: port, bodyBytesMax: Self.requestBytesMax)
  }

  /// Serves until cancelled.
  ///
  /// - Parameter onListening: called with the port when clients can connect.
  public func run(onListening: @escaping @Sendable (UInt16) -> Void = { _ in }) async throws {
    try await server.run(onListening: onListening) { await reply(to: $0) }
  }

  private func reply(to request: HTTPRequest) async -> HTTPResponse {
    do {
      // The server has no API key, so any web page open in a local browser could otherwise use it.
      guard request.sender != .website else {
        throw ChatProblem(
          "requests from websites are not allowed. If you use a reverse proxy, make it send "
            + "`Host: localhost` and no `Origin`", status: 403)
      }
      switch (request.method, request.path) {
      case (.get, "/v1/models"): return models()
      case (.post, "/v1/chat/completions"):
        let body = request.body
        return try await answer(preparation.run(bytes: body.count) { try ChatRequest(body) })
      case (.post, "/predict"): return try await predict(request)
      case (_, "/predict"):
        throw ChatProblem(
          "/predict takes a POST request, as `curl -F image=@photo.jpg` sends it", status: 404)
      case (let method, let path):
        throw ChatProblem("not found: \(method.rawValue) \(path)", status: 404)
      }
    } catch let problem as ChatProblem {
      return refusal(problem)
    } catch is CancellationError {
      return refusal(
        ChatProblem("the request was canceled, because the client closed its connection"))
    } catch {
      return refusal(ChatProblem("\(error)", status: 500))
    }
  }

  private func predict(_ upload: HTTPRequest) async throws -> HTTPResponse {
    guard let task else {
      throw ChatProblem(
        "/predict needs a student of `comd run --prompt`. This model has no task of its own, so "
          + "send the image with a prompt to /v1/chat/completions", status: 404)
    }
    let image = try await preparation.run(bytes: upload.body.count) {
      try uploadedImage(in: upload.body, contentType: upload["content-type"])
    }
    return reply(Data(try await task.answer(image).prediction + "\n".utf8))
  }

  private func models() -> HTTPResponse {
    reply(
      encoded([
        "object": "list",
        "data": [["id": name, "object": "model", "created": 0, "owned_by": "comd"]],
      ]))
  }

  private func reply(_ body: Data, status: Int = 200) -> HTTPResponse {
    HTTPResponse(status: status, fields: ["Content-Type": "application/json"], body: .whole(body))
  }

  private func refusal(_ problem: ChatProblem) -> HTTPResponse {
    let kind = problem.status < 500 ? "invalid_request_error" : "server_error"
    return reply(
      encoded(["error": ["message": problem.message, "type": kind, "code": problem.status]]),
      status: problem.status)
  }

  private func answer(_ question: ChatRequest) async throws -> HTTPResponse {
    var coding = ChatReplyCoding(
      model: name, topLogprobs: question.logprobs == true ? question.topLogprobs ?? 0 : nil)
    let progress: AsyncThrowingStream<ChatProgress, any Error>
    if let reply = try await task?.reply(to: question) {
      coding.task = reply
      progress = reply.progress
    } else if let engine {
      progress = try await engine.ask(question)
    } else if let torchEngine {
      progress = try await torchEngine.ask(question).asStream
    } else {
      throw ChatProblem(
        "messages: this model is a classifier; send one user message that is one image, alone or "
          + "with the prompt that the model was trained for")
    }
    if question.stream == true {
      let withUsage = question.includesUsage ?? false
      return HTTPResponse(
        fields: ["Content-Type": "text/event-stream", "Cache-Control": "no-cache"],
        body: .stream(events(progress, coding, withUsage: withUsage)))
    }
    var text = ""
    var choices: [[String: Any]] = []
    for try await part in progress {
      text += part.text
      choices += coding.choices(part.choices, engine)
      if let end = part.end { return reply(coding.completion(text, choices, end)) }
    }
    throw ChatProblem("the server is shutting down", status: 503)
  }

  private func events(
    _ progress: AsyncThrowingStream<ChatProgress, any Error>, _ coding: ChatReplyCoding,
    withUsage: Bool
  ) -> AsyncThrowingStream<[UInt8], any Error> {
    let (stream, events) = AsyncThrowingStream.makeStream(of: [UInt8].self)
    let engine = engine
    let telling = Task {
      events.yield(coding.chunk(["role": "assistant", "content": ""], [], finish: nil))
      do {
        for try await part in progress {
          let choices = coding.choices(part.choices, engine)
          events.yield(
            coding.chunk(part.text.isEmpty ? [:] : ["content": part.text], choices, finish: nil))
          guard let end = part.end else { continue }
          events.yield(coding.chunk([:], [], finish: end.reason))
          if withUsage { events.yield(coding.usageChunk(end)) }
        }
        events.yield(ChatReplyCoding.lastEvent)
        events.finish()
      } catch {
        events.finish(throwing: error)
      }
    }
    events.onTermination = { _ in telling.cancel() }
    return stream
  }
}
