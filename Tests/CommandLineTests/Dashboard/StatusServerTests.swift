import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdPlatform
import ComdSettings
import Foundation
import TestSupport
import Testing

@testable import CommandLineTool

@Suite("The dashboard", .timeLimit(.minutes(20)))
final class StatusServerTests {
  private let folder = NSTemporaryDirectory() + "page-\(UUID())"
  private let performed = Performed()

  private final class Performed: Sendable {
    private let list = Mutex<[Command]>([])
    var commands: [Command] { list.withLock { $0 } }
    func add(_ command: Command) { list.withLock { $0.append(command) } }
  }

  private var serving: Task<Void, any Error>?

  deinit {
    serving?.cancel()
    try? FileManager.default.removeItem(atPath: folder)
  }

  /// - Parameter workers: the number of workers in the status, or nil for no status.
  private func server(
    workers: Int? = 2, host: String = "127.0.0.1", review: StatusServer.Review? = nil
  ) throws -> StatusServer {
    try StatusServer(
      Endpoint(host: host, port: 0), runFolder: folder,
      source: RunSource(
        status: {
          guard let workers else { throw CocoaError(.fileReadNoSuchFile) }
          return try StatusServerTests.status(workers: workers)
        },
        explain: { ["why \($0 ?? "the run") waits"] },
        perform: { [performed] in performed.add($0) }), review: review)
  }

  private static func status(workers: Int) throws -> StatusReport {
    let all = (0..<workers).map { number in
      """
      {"name": "w\(number)", "incarnation": "1", "health": "alive", "silentSeconds": 0.5,
       "threads": 2, "holding": 3, "accepted": 17, "busySeconds": 61, "dropped": 0}
      """
    }
    let text = """
      {"run": "demo", "phase": "assessing 1", "iterations": 4, "paused": false,
       "jobs": {"waiting": 20, "leased": 5, "done": 75, "quarantined": 1, "speculated": 2,
                "reassigned": 3},
       "etaSeconds": 10, "tuningPool": 30, "cachePool": 60, "judged": 12, "difficult": 4,
       "workers": [\(all.joined(separator: ","))], "waitingFor": "jobs", "recent": []}
      """
    return try JSONDecoder().decode(StatusReport.self, from: Data(text.utf8))
  }

  /// A running server's address and operator key.
  private struct Page {
    var port: UInt16
    var key: String

    /// - Parameters:
    ///   - fields: extra headers, each ending in CRLF.
    ///   - body: the body of a POST request, or nil for a GET.
    func ask(
      _ path: String, host: String = "localhost:7780", key: String? = nil, fields: String = "",
      body: String? = nil
    ) async throws -> (status: Int, body: String) {
      var head = "\(body == nil ? "GET" : "POST") \(path) HTTP/1.1\r\nHost: \(host)\r\n" + fields
      if let key { head += "Authorization: Bearer \(key)\r\n" }
      if let body { head += "Content-Length: \(body.utf8.count)\r\n" }
      let reply = try await exchange(head + "\r\n" + (body ?? ""), port: port)
      return try #require(reply)
    }
  }

  /// Serves until the end of the test.
  private func start(_ server: StatusServer) async throws -> Page {
    let (addresses, listening) = AsyncStream.makeStream(of: String.self)
    serving = Task {
      defer { listening.finish() }
      try await server.run { listening.yield($0) }
    }
    var iterator = addresses.makeAsyncIterator()
    // http://localhost:PORT/#key=KEY
    let parts = try #require(await iterator.next()).split { ":/=".contains($0) }
    return Page(port: try #require(UInt16(parts[2])), key: String(parts[4]))
  }

  @Test("serves browsers, scripts and Prometheus")
  func newest() async throws {
    let page = try await start(server())
    #expect(try await page.ask("/healthz") == (200, "ok\n"))
    #expect(try await page.ask("/").body.hasPrefix("<!doctype html>"))
    #expect(try await page.ask("/examples?text=two+words").body == page.ask("/").body)
    #expect(try await page.ask("/status.json", key: page.key).body.contains(#""eta_seconds":10"#))
    #expect(
      try await page.ask("/explain.json?subject=question+17%21", key: page.key).body
        == #"{"lines":["why question 17! waits"]}"#)
    #expect(try await page.ask("/metrics").body.contains("# TYPE comd_jobs gauge\n"))
  }

  @Test("takes a review's decisions only with the operator key")
  func review() async throws {
    let page = try await start(server { route, body in Data("\(route) \(body?.count ?? -1)".utf8) })
    #expect(try await page.ask("/review").body.contains("review.js"))
    #expect(try await page.ask("/review/state", key: page.key) == (200, "state -1"))
    #expect(try await page.ask("/review/undo", body: "{}").status == 401)
    #expect(try await page.ask("/review/undo", key: page.key, body: "{}") == (200, "undo 2"))
  }

  @Test("works behind a proxy that serves it below a path, with the key")
  func pathPrefix() async throws {
    let page = try await start(server { route, _ in Data(route.utf8) })
    for (name, file) in pageFiles where !name.hasPrefix("dygraph") {
      let text = String(decoding: file, as: UTF8.self)
      #expect(!text.contains(/(href|src)(=|: )["`]\/|fetch\((path|["`]\/)/), "\(name)")
    }
    let fields =
      "Origin: https://hub.example\r\nX-Forwarded-Prefix: /user/ada/proxy/8000\r\n"
    let undone = try await page.ask(
      "/review/undo", host: "hub.example", key: page.key, fields: fields, body: "{}")
    #expect(undone == (200, "undo"))
    #expect(try await page.ask("/review/state", host: "hub.example", fields: fields).status == 401)
  }

  @Test("omits per-worker series for a thousand workers")
  func series() async throws {
    let page = try await start(server(workers: 1000))
    let many = try await page.ask("/metrics").body
    #expect(many.contains("comd_workers"))
    #expect(many.split(separator: "\n").count < 100)
  }

  @Test("reports an unresponsive coordinator, with the reason only for authorized clients")
  func noAnswer() async throws {
    let page = try await start(server(workers: nil))
    #expect(try await page.ask("/healthz") == (503, "the coordinator is not responding\n"))
    #expect(try await page.ask("/status.json", key: page.key).status == 503)
    #expect(
      try await page.ask("/metrics").body == #"{"error":"the coordinator is not responding"}"#)
    #expect(try await page.ask("/").status == 200)
  }

  @Test(
    "requires the key for cross-site, remote and proxied requests",
    arguments: [
      ("evil.example:7780", ""), ("localhost.evil.example", ""),
      ("localhost", "Origin: http://evil.example\r\n"),
      ("localhost", "Sec-Fetch-Site: cross-site\r\n"),
      ("localhost", "X-Forwarded-For: 10.0.0.1\r\n"), ("localhost", "Via: 1.1 proxy\r\n"),
    ])
  func foreign(host: String, field: String) async throws {
    let page = try await start(server())
    for path in ["/status.json", "/examples.json", "/metrics", "/review/state"] {
      #expect(try await page.ask(path, host: host, fields: field).status == 401)
    }
    #expect(try await page.ask("/", host: host, fields: field).status == 200)
    let known = try await page.ask("/status.json", host: host, key: page.key, fields: field)
    #expect(known.status == 200)
  }

  @Test("shows nothing of the run without a key, because a proxy's request may look local")
  func silentProxy() async throws {
    let server = try server { _, _ in Data() }
    let page = try await start(server)
    let logged = server.loggable("http://localhost:7780/#key=\(page.key)")
    let viewerKey = String(try #require(logged.split(separator: "=").last))
    #expect(!logged.contains(page.key))
    for path in [
      "/status.json", "/report.json", "/history.json", "/examples.json", "/explain.json",
      "/picture/0", "/review/state", "/review/image/0",
    ] {
      #expect(try await page.ask(path).status == 401, "\(path)")
      #expect(try await page.ask(path, key: viewerKey).status != 401, "\(path)")
    }
    for path in ["/command", "/review/undo"] {
      #expect(try await page.ask(path, key: viewerKey, body: "{}").status == 401)
    }
  }

  @Test("accepts commands only with the operator key")
  func commands() async throws {
    let page = try await start(server())
    let pause = #"{"command": "pause"}"#
    for key in [nil, "", "0", String(repeating: "0", count: 64)] {
      #expect(try await page.ask("/command", key: key, body: pause).status == 401)
    }
    #expect(performed.commands.isEmpty)
    let key = page.key
    #expect(try await page.ask("/command", key: key, body: pause).status == 200)
    let revoke = #"{"command": "revoke", "worker": "w1"}"#
    #expect(try await page.ask("/command", key: key, body: revoke).status == 200)
    #expect(performed.commands == [.pause, .revoke(worker: "w1")])
    for body in ["", "{", #"{"command": "stop"}"#, #"{"command": "drain"}"#] {
      #expect(try await page.ask("/command", key: key, body: body).status == 400)
    }
    let long = pause + String(repeating: " ", count: 5000)
    #expect(try await page.ask("/command", key: key, body: long).status == 413)
    #expect(try await page.ask("/status.json", key: key, body: "{}").status == 405)
    #expect(performed.commands.count == 2)
  }

  @Test("requires the key from all clients on a non-loopback address")
  func otherMachines() async throws {
    let page = try await start(server(host: "0.0.0.0"))
    #expect(try await page.ask("/status.json").status == 401)
    #expect(try await page.ask("/").status == 200)
    #expect(try await page.ask("/status.json", host: "node0:7780", key: page.key).status == 200)
    let named = try server(host: "node0")
    await #expect(throws: (any Error).self) { try await named.run() }
  }

  @Test("has the same key after a restart, in a file that only its owner can read")
  func sameKey() throws {
    let key = try key(of: try server())
    #expect(key.count == 64)
    #expect(try self.key(of: try server()) == key)
    let file = try FileManager.default.attributesOfItem(atPath: folder + "/dashboard.json")
    #expect(file[.posixPermissions] as? Int == 0o600)
  }

  @Test("uses neither the key nor the address that came with a copy of the folder")
  func foreignKey() throws {
    let known = try key(of: try server())
    let copy = try TemporaryFolder()
    try FileManager.default.copyItem(
      atPath: folder + "/dashboard.json", toPath: copy.path("dashboard.json"))
    let loaded = try OperatorKey(runFolder: copy.path)
    #expect(loaded.key != known && loaded.address == nil)
  }

  @Test("serves only its own files")
  func paths() async throws {
    let page = try await start(server())
    for path in ["/../run.sqlite", "/%2e%2e/keys", "/picture/../x", "//", "/%69ndex.html", "/\\"] {
      #expect(try await page.ask(path, key: page.key).status == 404, "\(path)")
    }
  }

  /// The key from the URL that is printed for the operator.
  private func key(of server: StatusServer) throws -> String {
    let address = try server.noteAddress(7780)
    return String(try #require(address.split(separator: "=").last))
  }
}
