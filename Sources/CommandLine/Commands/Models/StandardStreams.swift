import ComdBlobStore
import Comd
import ComdDomain
import Foundation
import ComdJSON
import ComdTasks

/// `comd serve --stdio`: answers a student's task over standard input and output, for the process
/// that started it. The Python module's `load` uses it.
///
/// A request is a line of JSON: `{"id": "7", "path": "cat.jpg"}`, or `{"id": "7", "bytes": 5120}`
/// followed by that many bytes of an encoded image. The first line of the output is the task. Each
/// other one is a line of `comd predict` whose `image` is the request's id, or else
/// `{"image": "7", "error": "…"}`. Replies come in any order.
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
          result =
            switch request.image {
            case .file(let path): try await predictor.predict(file: path)
            case .bytes(let data): try await predictor.predict(InputImage(data, name: "the image"))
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

private struct StreamRequest {
  enum Image {
    case file(String)
    case bytes([UInt8])
  }
  var id: String
  var image: Image
}

/// Reads requests, blocking.
private struct StandardInput {
  private struct Header: Decodable {
    var id: String
    var path: String?
    var bytes: Int?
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
    switch (header?.id, header?.path, header?.bytes) {
    case (let id?, let path?, nil): return StreamRequest(id: id, image: .file(path))
    case (let id?, nil, let count?) where (0...Self.imageBytesMax).contains(count):
      while buffer.count < count {
        guard fill() else { throw ComdError.invalidInput("standard input ends within an image") }
      }
      defer { buffer = Array(buffer[count...]) }
      return StreamRequest(id: id, image: .bytes(Array(buffer[..<count])))
    default:
      throw ComdError.invalidInput(
        "standard input: expected a line of JSON with `id`, and `path` or `bytes` (at most 1 GiB)")
    }
  }

  private mutating func fill() -> Bool {
    var chunk = [UInt8](repeating: 0, count: 64 << 10)
    let count = read(STDIN_FILENO, &chunk, chunk.count)
    if count > 0 { buffer += chunk[..<count] }
    return count > 0 || count < 0 && errno == EINTR
  }
}
