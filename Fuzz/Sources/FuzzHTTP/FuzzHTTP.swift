@testable import HTTP

/// Any input parses as requests or yields an error, regardless of how it is split into chunks. The
/// buffered data never exceeds the limits.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOneInput(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
  let bytes = [UInt8](UnsafeBufferPointer(start: start, count: count))
  let whole = requests(in: bytes, chunks: [max(1, count)])
  precondition(whole == requests(in: bytes, chunks: [1, 7, 300]), "chunking changed the requests")
  return 0
}

private func requests(in bytes: [UInt8], chunks: [Int]) -> [String] {
  let rules = HTTPRules(bodyBytesMax: 1000)
  var reader = RequestReader(rules)
  var found: [String] = []
  var (place, turn) = (0, 0)
  while place < bytes.count {
    let chunk = bytes[place...].prefix(chunks[turn % chunks.count])
    (place, turn) = (chunk.endIndex, turn + 1)
    reader.append(chunk)
    do {
      while let (head, body) = try reader.next() {
        precondition(body.count <= rules.bodyBytesMax, "a body above the limit")
        let senders = [true, false].map { HTTPSender(of: head, peer: "127.0.0.1", isPrivate: $0) }
        found.append(
          "\(head.method) \(head.path) \(head.query) \(head.fields.count) \(senders) \(body)")
      }
    } catch {
      return found + ["\(error)"]
    }
    let kept = max(rules.headBytesMax, 2 * rules.bodyBytesMax) + chunk.count
    precondition(reader.byteCount <= kept, "more is kept than a request can have")
  }
  return found
}
