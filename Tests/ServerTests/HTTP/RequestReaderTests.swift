import Glibc
import NIOCore
import NIOEmbedded
import Testing

@testable import ComdServer

private let chunked = "POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"

/// A reader and its parser, without a socket.
private struct Reading {
  let reader: RequestReader
  private let channel: EmbeddedChannel

  init(bodyBytesMax: Int = 100) {
    reader = RequestReader(HTTPRules(bodyBytesMax: bodyBytesMax))
    channel = EmbeddedChannel(handlers: reader.handlers())
  }

  func append(_ bytes: some Sequence<UInt8>) {
    channel.pipeline.fireChannelRead(ByteBuffer(bytes: bytes))
  }
}

@Suite("Bytes of a client")
struct RequestReaderTests {
  /// The paths and bodies of all requests in some bytes that arrive in chunks.
  private func read(_ text: String, chunks size: Int) throws(HTTPProblem) -> [String] {
    let reading = Reading()
    var found: [String] = []
    var rest = Array(text.utf8)[...]
    while !rest.isEmpty {
      reading.append(rest.prefix(size))
      rest = rest.dropFirst(size)
      while let (head, body) = try reading.reader.next() {
        found.append("\(head.path) \(String(decoding: body, as: UTF8.self))")
      }
    }
    #expect(reading.reader.byteCount == 0)
    return found
  }

  @Test("parse to the same requests for any chunk size", arguments: [1, 2, 7, 10_000])
  func chunks(size: Int) throws {
    let text = """
      GET /a?b=c HTTP/1.1\r\nHost: x\r\n\r\n\
      POST /b HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhello\
      POST /c HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n\
      3\r\nhow\r\nA\r\n are\r\nyou?\r\n0\r\n\r\n\
      GET /d HTTP/1.1\r\nHost: x\r\n\r\n
      """
    #expect(try read(text, chunks: size) == ["/a ", "/b hello", "/c how are\r\nyou?", "/d "])
  }

  @Test("may hold a limited number of pipelined requests")
  func pipelined() throws {
    let request = "GET / HTTP/1.1\r\nHost: x\r\n\r\n"
    #expect(try read(String(repeating: request, count: 64), chunks: 10_000).count == 64)
    #expect(throws: HTTPProblem.self) {
      try read(String(repeating: request, count: 65), chunks: 10_000)
    }
  }

  @Test("are parsed in linear, not quadratic, time")
  func linear() throws {
    func time(_ count: Int) throws -> Duration {
      let reading = Reading(bodyBytesMax: 64 << 20)
      reading.append(
        chunked.utf8)
      let bytes = [UInt8](repeating: 97, count: 32_768_000 / count)
      let chunk = Array("\(String(bytes.count, radix: 16))\r\n".utf8) + bytes + [13, 10]
      let start = threadTime()
      for _ in 0..<count {
        reading.append(chunk)
        if try reading.reader.next() != nil { Issue.record("the body has no end") }
      }
      return threadTime() - start
    }
    // Both bodies have the same size, so that neither gains from the CPU's caches. Copying the body
    // for each chunk would take ten times as long with ten times the chunks.
    // Take the fastest of several runs, as memory is slow on first use.
    let few = try time(100)
    let many = try (0..<5).map { _ in try time(1000) }.min() ?? .zero
    #expect(many < few * 5, "\(few), \(many)")
  }

  /// Other servers or proxies may parse these differently, which would allow request smuggling.
  @Test(
    "are rejected when they are ambiguous",
    arguments: [
      "Content-Length: 5\r\nContent-Length: 6", "Content-Length: 5\r\nContent-Length: 5",
      "Content-Length: 5, 5", "Content-Length: +5", "Content-Length: 0x5", "Content-Length: ",
      "Content-Length: 5\r\nTransfer-Encoding: chunked", "Transfer-Encoding: gzip, chunked",
      "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity", "Transfer-Encoding: identity",
      "Transfer-Encoding: chun\u{212A}ed", "Content-Length: \u{a0}5", "Content-Length : 5",
      " Content-Length: 5", "X: a\r\n b", "X: a\nContent-Length: 5", "X: a\rContent-Length: 5",
      "X: \0", "X", ": x", "Host: y", "Host: x", "Content-Length: 5\r\n\nX:",
    ])
  func ambiguous(fields: String) {
    for size in [1, 10_000] {
      let problem = #expect(throws: HTTPProblem.self) {
        try read("POST / HTTP/1.1\r\nHost: x\r\n\(fields)\r\n\r\nhello", chunks: size)
      }
      #expect(problem?.status == 400)
    }
  }

  @Test(
    "are rejected with the reason when they are not a valid request",
    arguments: [
      ("GET / HTTP/1.1\r\n\r\n", 400), ("GET / HTTP/1.1\r\nHost: a/b\r\n\r\n", 400),
      ("GET /\r\nHost: x\r\n\r\n", 505),
      ("GET http://x/ HTTP/1.1\r\nHost: x\r\n\r\n", 400),
      ("GET /\u{e9} HTTP/1.1\r\nHost: x\r\n\r\n", 400),
      ("GET / HTTP/2.0\r\nHost: x\r\n\r\n", 505), ("get / HTTP/1.1\r\nHost: x\r\n\r\n", 400),
      ("CONNECT / HTTP/1.1\r\nHost: x\r\n\r\n", 405), ("\u{16}\u{3}\u{1}\u{2}", 400),
      ("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 101\r\n\r\n", 413),
      ("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9223372036854775808\r\n\r\n", 413),
      (chunked + "65\r\n" + String(repeating: "a", count: 101), 413),
      (chunked + "FFFFFFFFFFFFFFFFF\r\n", 400),
      (chunked + "-1\r\n", 400),
      (chunked + "1;a\nb\r\n", 400),
      (chunked + "\n\r\n", 400),
      (chunked + "1\r\nabc", 400),
      (chunked + "1\nb\r\n", 400),
      ("GET /" + String(repeating: "a", count: 17_000), 431),
      ("GET / HTTP/1.1\r\n" + String(repeating: "A: b\r\n", count: 3000), 431),
      ("GET / HTTP/1.1\r\n" + String(repeating: "A: b\r\n", count: 101) + "\r\n", 431),
      ("GET / HTTP/1.1\r\nA:" + String(repeating: " ", count: 17_000), 431),
    ])
  func refused(text: String, status: Int) {
    let problem = #expect(throws: HTTPProblem.self) { try read(text, chunks: 1000) }
    #expect(problem?.status == status, "\(problem?.message ?? "")")
  }
}

@Suite("The sender of a request")
struct SenderTests {
  private func sender(
    _ fields: String, peer: String = "127.0.0.1", isPrivate: Bool = true, version: String = "1.1"
  ) throws -> HTTPSender {
    let text = "POST / HTTP/\(version)\r\n\(fields)\r\n\r\n"
    let reading = Reading()
    reading.append(text.utf8)
    let head = try #require(try reading.reader.next()).head
    return HTTPSender(of: head, peer: peer, isPrivate: isPrivate)
  }

  @Test(
    "is this machine under one of its names",
    arguments: ["localhost:80", "LOCALHOST", "127.0.0.1:7780", "127.0.1.1", "[::1]:7780", "[::1]"])
  func own(host: String) throws {
    #expect(try sender("Host: \(host)") == .thisMachine)
    #expect(try sender("Host: \(host)\r\nOrigin: http://\(host)") == .thisMachine)
    #expect(try sender("Host: \(host)\r\nSec-Fetch-Site: same-origin") == .thisMachine)
  }

  @Test(
    "is a website after DNS rebinding",
    arguments: [
      "evil.example", "evil.example:7780", "localhost.evil.example", "127.evil.example",
      "127.0.0.1.evil.example", "0.0.0.0:7780", "10.0.0.1", "[::2]", "localhost:1:2", ":80",
    ])
  func rebinding(host: String) throws {
    #expect(try sender("Host: \(host)") == .website)
    #expect(try sender("Host: \(host)\r\nOrigin: http://\(host)") == .website)
    #expect(try sender("Host: \(host)\r\nX-Forwarded-For: 10.0.0.1") == .website)
    // On a public address, any host name may be valid. Browsers send the origin of a POST.
    let origin = "Host: \(host)\r\nOrigin: http://\(host)"
    #expect(try sender(origin, peer: "10.0.0.2", isPrivate: false) == .website)
  }

  @Test(
    "is a website when the browser says so",
    arguments: [
      "Origin: https://evil.example", "Origin: null", "Origin: http://localhost:3000", "Origin: ",
      "Origin: https://localhost:80", "Origin: http://localhost:80\r\nOrigin: http://evil.example",
      "Sec-Fetch-Site: cross-site", "Sec-Fetch-Site: same-site",
    ])
  func websites(field: String) throws {
    #expect(try sender("Host: localhost:80\r\n\(field)") == .website)
    #expect(try sender("Host: node0:80\r\n\(field)", isPrivate: false) == .website)
  }

  @Test(
    "is elsewhere when a proxy passes it on",
    arguments: [
      "Forwarded: for=10.0.0.1", "X-Forwarded-For: 127.0.0.1", "x-forwarded-proto: https",
      "Via: 1.1 proxy", "X-Real-IP: 10.0.0.1",
    ])
  func proxies(field: String) throws {
    #expect(try sender("Host: localhost\r\n\(field)") == .elsewhere)
    #expect(try sender("Host: localhost", version: "1.0") == .elsewhere)
  }

  @Test("is another machine by its address", arguments: ["10.0.0.1", "::ffff:10.0.0.1", "fe80::1"])
  func otherMachines(peer: String) throws {
    #expect(try sender("Host: localhost", peer: peer, isPrivate: false) == .elsewhere)
    #expect(try sender("Host: localhost", peer: "::ffff:127.0.0.1") == .thisMachine)
  }
}

/// The CPU time of this thread, which other tests do not affect.
private func threadTime() -> Duration {
  var time = timespec()
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
  return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
}
