import Foundation
import TestSupport
import Testing

@testable import ComdServer

/// All of these tests use real sockets.
@Suite("An HTTP server", .timeLimit(.minutes(20)))
struct HTTPServerTests {
  private func serving(
    _ rules: HTTPRules = HTTPRules(bodyBytesMax: 1 << 20),
    _ handler: @escaping HTTPServer.Handler = { request in
      HTTPResponse(
        fields: [:], body: .whole(Data("\(request.path) \(request.body.count)".utf8)))
    },
    _ body: @Sendable (_ port: UInt16) async throws -> Void
  ) async throws {
    let server = HTTPServer(host: "127.0.0.1", port: 0, rules: rules)
    let (ports, listening) = AsyncStream.makeStream(of: UInt16.self)
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask {
        defer { listening.finish() }
        try await server.run(onListening: { listening.yield($0) }, handler)
      }
      var iterator = ports.makeAsyncIterator()
      try await body(try #require(await iterator.next()))
      group.cancelAll()
    }
  }

  private func get(_ path: String, _ fields: String = "") -> String {
    "GET \(path) HTTP/1.1\r\nHost: localhost\r\n\(fields)\r\n"
  }

  @Test("answers many requests over one connection, in order")
  func keepAlive() async throws {
    try await serving { port in
      let client = try RawConnection(port: port)
      await client.send(get("/a") + get("/b"))
      #expect(await client.reply()?.body == "/a 0")
      #expect(await client.reply()?.body == "/b 0")
      await client.send(get("/c", "Connection: close\r\n"))
      #expect(await client.reply()?.body == "/c 0")
      #expect(await client.read() == "")
    }
  }

  @Test("accepts a large body from a client that waits for 100 Continue")
  func expectation() async throws {
    try await serving { port in
      let client = try RawConnection(port: port)
      let head = "POST /a HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n"
      await client.send(head + "Content-Length: 1000000\r\n\r\n")
      #expect(await client.read(through: "\r\n\r\n") == "HTTP/1.1 100 Continue\r\n\r\n")
      await client.send(repeatElement(7, count: 1_000_000))
      #expect(await client.reply()?.body == "/a 1000000")
      await client.send(head + "Content-Length: 2000000\r\n\r\n")
      #expect(await client.reply()?.status == 413)
    }
  }

  @Test("sends each part of a stream immediately")
  func stream() async throws {
    let (parts, part) = AsyncThrowingStream.makeStream(of: [UInt8].self)
    let handler: HTTPServer.Handler = { _ in HTTPResponse(fields: [:], body: .stream(parts)) }
    try await serving(HTTPRules(bodyBytesMax: 0), handler) { port in
      let client = try RawConnection(port: port)
      await client.send(get("/"))
      #expect(await client.read(through: "\r\n\r\n").contains("Transfer-Encoding: chunked"))
      for text in ["how", "are you?"] {
        part.yield(Array(text.utf8))
        #expect(await client.read(through: text + "\r\n") == "\(text.utf8.count)\r\n\(text)\r\n")
      }
      part.finish()
      #expect(await client.read(through: "\r\n\r\n") == "0\r\n\r\n")
    }
  }

  @Test("closes the connection when a stream fails, so the reply cannot look complete")
  func brokenStream() async throws {
    let handler: HTTPServer.Handler = { _ in
      let parts = AsyncThrowingStream<[UInt8], any Error> { part in
        part.yield(Array("how".utf8))
        part.finish(throwing: CancellationError())
      }
      return HTTPResponse(fields: [:], body: .stream(parts))
    }
    try await serving(HTTPRules(bodyBytesMax: 0), handler) { port in
      let client = try RawConnection(port: port)
      await client.send(get("/"))
      _ = await client.read(through: "\r\n\r\n")
      #expect(await client.read() == "3\r\nhow\r\n")
    }
  }

  @Test("stops working for a client that has left")
  func cancellation() async throws {
    let (cancelled, event) = AsyncStream.makeStream(of: Void.self)
    let handler: HTTPServer.Handler = { _ in
      try? await Task.sleep(for: .seconds(1000))
      event.yield()
      return HTTPResponse(fields: [:], body: .whole(Data()))
    }
    try await serving(HTTPRules(bodyBytesMax: 0), handler) { port in
      var client: RawConnection? = try RawConnection(port: port)
      await client?.send(get("/"))
      client = nil
      for await _ in cancelled { break }
    }
  }

  @Test("reports a bad request, and keeps serving other clients")
  func refusal() async throws {
    try await serving { port in
      let good = try RawConnection(port: port)
      let endless = try RawConnection(port: port)
      // The request is not buffered, and the reply is not lost while the client is still sending.
      let sent = Task {
        await endless.send(Array("GET /".utf8) + repeatElement(97, count: 1 << 20))
      }
      await good.send(get("/a"))
      #expect(await good.reply()?.body == "/a 0")
      _ = await sent.value
      #expect(await endless.reply()?.status == 431)
      #expect(try await exchange("PUT / HTTP/1.1\r\nHost: x\r\n\r\n", port: port)?.status == 405)
      await good.send(get("/b"))
      #expect(await good.reply()?.body == "/b 0")
    }
  }

  @Test("times out an incomplete request")
  func halfRequests() async throws {
    var rules = HTTPRules(bodyBytesMax: 100)
    rules.headTime = .milliseconds(50)
    try await serving(rules) { port in
      let client = try RawConnection(port: port)
      await client.send("GET / HTTP/1.1\r\nHost: ")
      #expect(await client.reply()?.status == 408)
      #expect(await client.read() == "")
    }
  }

  @Test("does not let idle connections or incomplete requests lock others out")
  func idle() async throws {
    var rules = HTTPRules(bodyBytesMax: 100)
    rules.connectionsMax = 20
    try await serving(rules) { port in
      var idle: [RawConnection] = []
      for number in 0..<100 {
        idle.append(try RawConnection(port: port))
        if number % 2 == 0 { await idle.last?.send("GET / HTTP/1.1\r\n") }
      }
      #expect(try await exchange(get("/a"), port: port)?.body == "/a 0")
      await idle.last?.send(get("/b"))
      #expect(await idle.last?.reply()?.body == "/b 0")
    }
  }

  @Test("counts a request in memory until its reply is made, also when its client has left")
  func abandoned() async throws {
    var rules = HTTPRules(bodyBytesMax: 100)
    rules.bytesMax = 150
    let (events, event) = AsyncStream.makeStream(of: Void.self)
    let (gate, opening) = AsyncStream.makeStream(of: Void.self)
    let handler: HTTPServer.Handler = { request in
      if request.path == "/slow" {
        event.yield()
        // A task of its own does not notice the cancellation.
        await Task { for await _ in gate {} }.value
      }
      return HTTPResponse(fields: [:], body: .whole(Data(request.path.utf8)))
    }
    let rest =
      " HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n" + String(repeating: "a", count: 99)
    try await serving(rules, handler) { port in
      var client: RawConnection? = try RawConnection(port: port)
      await client?.send("POST /slow" + rest + "a")
      for await _ in events { break }
      client = nil
      #expect(try await exchange("POST /b" + rest, port: port)?.status == 503)
      // The late reply does not reach a client that has been given the same descriptor.
      let next = try RawConnection(port: port)
      opening.finish()
      await next.send(get("/c"))
      #expect(await next.reply()?.body == "/c")
    }
  }

  @Test("sends a reply that is larger than the socket's buffers, then the next one")
  func largeReply() async throws {
    let handler: HTTPServer.Handler = { _ in
      HTTPResponse(fields: [:], body: .whole(Data(repeating: 97, count: 10 << 20)))
    }
    try await serving(HTTPRules(bodyBytesMax: 0), handler) { port in
      let client = try RawConnection(port: port)
      await client.send(get("/a") + get("/b", "Connection: close\r\n"))
      for _ in 0..<2 { #expect(await client.reply()?.body.utf8.count == 10 << 20) }
      #expect(await client.read() == "")
    }
  }

  @Test("answers a client that has closed its side, or that asks for an upgrade")
  func lastRequests() async throws {
    try await serving { port in
      let leaving = try RawConnection(port: port)
      await leaving.send(get("/a"))
      await leaving.finishSending()
      #expect(await leaving.read().hasSuffix("/a 0"))
      let upgrading = try RawConnection(port: port)
      await upgrading.send(
        "POST /b HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n"
          + "Content-Length: 2\r\n\r\nhi")
      #expect(await upgrading.read().hasSuffix("/b 2"))
    }
  }

  @Test("lets new clients wait while all others are being answered")
  func full() async throws {
    var rules = HTTPRules(bodyBytesMax: 0)
    rules.connectionsMax = 1
    let (begun, beginning) = AsyncStream.makeStream(of: Void.self)
    let (gate, opening) = AsyncStream.makeStream(of: Void.self)
    let handler: HTTPServer.Handler = { request in
      beginning.yield()
      if request.path == "/busy" { for await _ in gate {} }
      return HTTPResponse(fields: [:], body: .whole(Data(request.path.utf8)))
    }
    try await serving(rules, handler) { port in
      let busy = try RawConnection(port: port)
      await busy.send(get("/busy"))
      for await _ in begun { break }
      let late = try RawConnection(port: port)
      await late.send(get("/late"))
      opening.finish()
      #expect(await busy.reply()?.body == "/busy")
      #expect(await late.reply()?.body == "/late")
    }
  }

  @Test("limits the total size of all buffered bodies")
  func memory() async throws {
    var rules = HTTPRules(bodyBytesMax: 100_000)
    rules.bytesMax = 1_000_000
    let head = "POST /a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100000\r\n\r\n"
    try await serving(rules) { port in
      var unfinished: [RawConnection] = []
      for _ in 0..<20 {
        let client = try RawConnection(port: port)
        await client.send(head + String(repeating: "a", count: 99_999))
        unfinished.append(client)
      }
      // The oldest request was evicted.
      #expect(await unfinished[0].reply()?.status == 503)
      await unfinished[19].send("a")
      #expect(await unfinished[19].reply()?.body == "/a 100000")
    }
  }

  @Test("reports that its port is in use")
  func taken() async throws {
    try await serving { port in
      let second = HTTPServer(host: "127.0.0.1", port: port, bodyBytesMax: 0)
      await #expect(throws: HTTPServer.ListenError.self) {
        try await second.run { _ in HTTPResponse(fields: [:], body: .whole(Data())) }
      }
    }
  }
}
