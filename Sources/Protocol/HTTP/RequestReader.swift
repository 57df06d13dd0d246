/// Parses a connection's bytes into requests incrementally, scanning each byte once.
struct RequestReader {
  private struct Unfinished {
    var head: RequestHead
    var form: RequestHead.Body
    /// The bytes left in the current chunk, including its line break; nil if a size line is next.
    var chunkRest: Int?
    var isLastChunk = false
  }

  private let rules: HTTPRules
  /// Received, and not part of a finished request.
  private var bytes: [UInt8] = []
  /// The line breaks at the end of the first `seenCount` bytes of a head.
  private var (lineBreaks, seenCount) = (0, 0)
  private var request: Unfinished?
  /// The decoded part of a chunked body.
  private var chunksBody: [UInt8] = []

  init(_ rules: HTTPRules) { self.rules = rules }

  /// The bytes buffered.
  var byteCount: Int { bytes.count + chunksBody.count }

  /// The input that the client must send next.
  var awaited: HTTPRules.Awaited {
    request != nil ? .restOfBody : bytes.isEmpty ? .request : .restOfHead
  }

  /// Whether the client waits for `100 Continue` before it sends the body.
  var isBodyHeldBack: Bool {
    request?.head["expect"]?.lowercased() == "100-continue" && byteCount == 0
  }

  mutating func append(_ received: ArraySlice<UInt8>) { bytes += received }

  /// - Returns: the next request; nil if it is incomplete.
  /// - Throws: for a malformed request, after which the stream cannot be parsed any further.
  mutating func next() throws(HTTPProblem) -> (head: RequestHead, body: [UInt8])? {
    if request == nil {
      guard let count = try headCount() else { return nil }
      let head = try RequestHead(bytes[..<count])
      request = Unfinished(head: head, form: try head.body(bytesMax: rules.bodyBytesMax))
      bytes.removeFirst(count)
      (lineBreaks, seenCount) = (0, 0)
    }
    guard let head = request?.head, let body = try body() else { return nil }
    request = nil
    return (head, body)
  }

  /// The length of the head, including the empty line; nil if that has not arrived yet.
  private mutating func headCount() throws(HTTPProblem) -> Int? {
    guard isLetter(bytes.first ?? UInt8(ascii: "G")) else {
      throw HTTPProblem(400, "not an HTTP request; use http://, not https://")
    }
    while seenCount < min(bytes.count, rules.headBytesMax) {
      let byte = bytes[seenCount]
      seenCount += 1
      if byte == lineFeed {
        lineBreaks += 1
        if lineBreaks == 2 { return seenCount }
      } else if byte != carriageReturn {
        lineBreaks = 0
      }
    }
    if seenCount < rules.headBytesMax { return nil }
    throw HTTPProblem(431, "the request line and headers exceed 16 kB")
  }

  private mutating func body() throws(HTTPProblem) -> [UInt8]? {
    guard case .sized(let count) = request?.form else { return try chunks() }
    if bytes.count < count { return nil }
    let rest = Array(bytes[count...])
    bytes.removeLast(rest.count)
    defer { bytes = rest }
    return bytes
  }

  /// Each chunk is a line with its size in hexadecimal, then that many bytes and a line break. The
  /// last chunk is empty.
  private mutating func chunks() throws(HTTPProblem) -> [UInt8]? {
    guard var request else { return nil }
    var place = 0
    defer {
      bytes.removeFirst(place)
      self.request = request
    }
    while true {
      if let rest = request.chunkRest {
        let part = bytes[place...].prefix(rest)
        chunksBody += part
        place += part.count
        request.chunkRest = rest - part.count
        if part.count < rest { return nil }
        // Avoid a slice, which would make the next mutation copy the body.
        guard chunksBody.popLast() == lineFeed, chunksBody.popLast() == carriageReturn else {
          throw .badChunk
        }
        request.chunkRest = nil
        if request.isLastChunk {
          defer { chunksBody = [] }
          return chunksBody
        }
      }
      // Eight digits are enough.
      let line = bytes[place...].prefix(10)
      guard let end = line.firstIndex(of: lineFeed) else {
        if line.count == 10 { throw .badChunk }
        return nil
      }
      let digits = String(decoding: line[..<end].dropLast(), as: UTF8.self)
      guard line[..<end].last == carriageReturn, digits.allSatisfy(\.isHexDigit),
        let size = UInt32(digits, radix: 16)
      else { throw .badChunk }
      guard chunksBody.count + Int(size) <= rules.bodyBytesMax else {
        throw .bodyTooLarge(rules.bodyBytesMax)
      }
      place = end + 1
      (request.chunkRest, request.isLastChunk) = (Int(size) + 2, size == 0)
    }
  }
}

extension HTTPProblem {
  fileprivate static let badChunk = HTTPProblem(400, "malformed chunk in the request body")
}
