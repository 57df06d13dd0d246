import NIOCore
import NIOEmbedded

@testable import ComdServer

/// Any input parses as requests or yields an error, regardless of how it is split into chunks. The
/// buffered data never exceeds the limits.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOneInput(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
  let bytes = [UInt8](UnsafeBufferPointer(start: start, count: count))
  let whole = requests(in: bytes, chunks: [max(1, count)])
  let chunked = requests(in: bytes, chunks: [1, 7, 300])
  // Larger inputs can reach the limits on buffered bytes and requests, which depend on the chunks.
  precondition(count > 1500 || whole == chunked, "chunking changed the requests")
  return 0
}

private func requests(in bytes: [UInt8], chunks: [Int]) -> [String] {
  let rules = HTTPRules(bodyBytesMax: 1000)
  let reader = RequestReader(rules)
  let channel = EmbeddedChannel(handlers: reader.handlers())
  defer { _ = try? channel.finish() }
  var found: [String] = []
  var (place, turn) = (0, 0)
  while place < bytes.count {
    let chunk = bytes[place...].prefix(chunks[turn % chunks.count])
    (place, turn) = (chunk.endIndex, turn + 1)
    channel.pipeline.fireChannelRead(ByteBuffer(bytes: chunk))
    do {
      while let (head, body) = try reader.next() {
        precondition(body.count <= rules.bodyBytesMax, "a body above the limit")
        let senders = [true, false].map { HTTPSender(of: head, peer: "127.0.0.1", isPrivate: $0) }
        found.append(
          "\(head.method) \(head.path) \(head.query) \(head.fields.count) \(senders) \(body)")
      }
    } catch {
      return found + ["\(error.status)"]
    }
    precondition(reader.byteCount <= rules.bodyBytesMax, "more is kept than a request can have")
  }
  return found
}
