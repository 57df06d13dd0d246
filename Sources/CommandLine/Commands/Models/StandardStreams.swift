import Comd
import ComdBasics
import ComdBlobStore
import ComdMessages
import ComdSharedSteps
import ComdTaskRules
import Foundation

/// `comd serve --stdio`: answers a student's task over standard input and output, for the process
/// that started it. The Python module's `load` uses it.
///
/// A request is a line of JSON: `{"id": "7", "path": "cat.jpg"}`, or `{"id": "7", "bytes": 5120}`
/// followed by that many bytes of an encoded image. The first line of the output is the task. Each
/// other one is a line of `comd predict` whose `image` is the request's id, or else
/// `{"image": "7", "error": "…"}`. Replies come in any order.
///
/// `{"id": "8", "compare_bytes": 12}` is followed by a JSON array of two texts, an answer and its
/// label. The reply says whether they agree, as in a run's verdict: `{"image": "8", "agrees": true,
/// "fields": {…}}`. It has null where only a reader could tell.
///
/// It returns when standard input is closed.
func serveStandardStreams(_ predictor: Predictor) async throws {
  func reply(_ value: JSONValue) {
    printExactly(String(decoding: value.encoded(indented: false), as: UTF8.self).escapedJSON)
  }
  let choices = predictor.task.choices?.names.map(JSONValue.string)
  reply(
    .members([
      ("prompt", .string(predictor.task.prompt)), ("choices", choices.map { .array($0) } ?? .null),
    ]))
  let (requests, inbox) = AsyncThrowingStream.makeStream(of: StreamRequest.self)
  // Beyond this many requests in progress, the client has to wait.
  let room = DispatchSemaphore(value: 64)
  Thread.detachNewThread {
    do {
      var input = StandardInput()
      while let request = try input.next() {
        room.wait()
        inbox.yield(request)
      }
      inbox.finish()
    } catch {
      inbox.finish(throwing: error)
    }
  }
  try await withThrowingDiscardingTaskGroup { group in
    for try await request in requests {
      group.addTask {
        defer { room.signal() }
        let result: Result<Prediction, ComdError>
        do {
          switch request.content {
          case .file(let path): result = try await predictor.predict(file: path)
          case .bytes(let data):
            result = try await predictor.predict(InputImage(data, name: "the image"))
          case .comparison(let answer, let label):
            return reply(comparison(of: answer, with: label, id: request.id, predictor.task))
          }
        } catch {
          // The group does not end while the loop waits for input.
          inbox.finish(throwing: error)
          throw error
        }
        switch result {
        case .success(let prediction): reply(prediction.json(image: request.id, predictor.task))
        case .failure(let error):
          reply(.members([("image", .string(request.id)), ("error", .string("\(error)"))]))
        }
      }
    }
  }
}

private func comparison(of answer: String, with label: String, id: String, _ task: ImageTask)
  -> JSONValue
{
  // A label may write the same document in another way, such as 2.0 for 2.
  let reference = task.canonical(label) ?? label
  let fields = task.agreementByField(answer, reference).map { name, agrees in
    (name, agrees.map(JSONValue.bool) ?? .null)
  }
  let agrees: JSONValue =
    task.isUndecided(answer, reference) ? .null : .bool(task.agree(answer, reference))
  return .members([
    ("image", .string(id)), ("agrees", agrees), ("fields", .members(fields)),
  ])
}

private struct StreamRequest {
  enum Content {
    case file(String)
    case bytes([UInt8])
    case comparison(answer: String, label: String)
  }
  var id: String
  var content: Content
}

/// Reads requests, blocking.
private struct StandardInput {
  private struct Header: Decodable {
    var id: String
    var path: String?
    var bytes: Int?
    var compareBytes: Int?

    enum CodingKeys: String, CodingKey {
      case id, path, bytes
      case compareBytes = "compare_bytes"
    }
  }

  private static let headerBytesMax = 64 << 10
  private static let imageBytesMax = 1 << 30
  private var buffer: [UInt8] = []

  /// Reads the next request, and returns nil at the end of the input.
  mutating func next() throws -> StreamRequest? {
    let newline = UInt8(ascii: "\n")
    while !buffer.contains(newline), buffer.count < Self.headerBytesMax, fill() {}
    if buffer.isEmpty { return nil }
    let line = Data(buffer.prefix { $0 != newline })
    buffer.removeFirst(min(buffer.count, line.count + 1))
    let header = try? JSONDecoder().decode(Header.self, from: line)
    let sizes = 0...Self.imageBytesMax
    switch (header?.id, header?.path, header?.bytes, header?.compareBytes) {
    case (let id?, let path?, nil, nil): return StreamRequest(id: id, content: .file(path))
    case (let id?, nil, let count?, nil) where sizes.contains(count):
      return StreamRequest(id: id, content: .bytes(try take(count)))
    case (let id?, nil, nil, let count?) where sizes.contains(count):
      let json = Data(String(decoding: try take(count), as: UTF8.self).utf8)
      guard let texts = try? JSONDecoder().decode([String].self, from: json), texts.count == 2
      else {
        throw ComdError.invalidInput("standard input: expected a JSON array of two texts")
      }
      return StreamRequest(id: id, content: .comparison(answer: texts[0], label: texts[1]))
    default:
      throw ComdError.invalidInput(
        "standard input: expected a line of JSON with `id`, and `path` or `bytes` (at most 1 GiB)")
    }
  }

  private mutating func take(_ count: Int) throws -> [UInt8] {
    while buffer.count < count {
      guard fill() else { throw ComdError.invalidInput("standard input ends within an image") }
    }
    defer { buffer = Array(buffer[count...]) }
    return Array(buffer[..<count])
  }

  private mutating func fill() -> Bool {
    var chunk = [UInt8](repeating: 0, count: 64 << 10)
    let count = read(STDIN_FILENO, &chunk, chunk.count)
    if count > 0 { buffer += chunk[..<count] }
    return count > 0 || count < 0 && errno == EINTR
  }
}
