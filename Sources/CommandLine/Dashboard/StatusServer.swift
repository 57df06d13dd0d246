import ComdCoordinatorCore
import ComdCoordinatorRuntime
public import ComdMessages
import ComdOpenEnded
import ComdPlatform
import ComdServer
import ComdSettings
import ComdSharedSteps
import ComdStore
public import Foundation

/// Serves a run's dashboard, its JSON API, `/metrics` for Prometheus, and `/healthz`.
/// docs/operations.md lists all routes.
///
/// A request through a proxy may look like a local one, so the run's data always needs a key. The
/// viewer key permits reading, and the operator key also permits changes. The metrics are only
/// counters, and a local Prometheus reads them without a key, which differs for each run.
public final class StatusServer: Sendable {
  /// Answers a request below `/review/`, which has a body if it is a POST. Nil is "not found".
  public typealias Review = @Sendable (_ route: String, _ body: Data?) async throws -> Data?

  /// The page at `/review`.
  public enum ReviewPage: String, Sendable {
    /// `comd review`.
    case disagreements = "review.html"
    /// `--teacher human`.
    case teaching = "teach.html"
  }

  /// What `Review` throws for a request that is the client's mistake.
  public struct BadRequest: Error {
    let reason: String
    public init(_ reason: String) { self.reason = reason }
  }

  private let review: Review?
  private let reviewPage: ReviewPage
  private let server: HTTPServer
  private let source: RunSource
  private let recent: RecentStatus
  private let examples: RunExamples
  private let runFolder: String
  private let host: String
  private let isLocal: Bool
  private let key: OperatorKey
  private let images = Mutex<[String: Data]>([:])

  /// The maximum number of resized images cached in memory.
  private static let imagesMax = 500
  private static let commandBytesMax = 4096

  /// - Parameter runFolder: the folder of the run whose examples are served.
  /// - Throws: if the folder cannot be written.
  public init(
    _ endpoint: Endpoint, runFolder: String, source: RunSource,
    reviewPage: ReviewPage = .disagreements, review: Review? = nil
  ) throws {
    self.reviewPage = reviewPage
    self.source = source
    self.review = review
    self.runFolder = runFolder
    recent = RecentStatus(source)
    examples = RunExamples(runFolder: runFolder)
    key = try OperatorKey(runFolder: runFolder)
    host = ["localhost": "127.0.0.1", "*": "0.0.0.0"][endpoint.host] ?? endpoint.host
    isLocal = host.hasPrefix("127.") || host == "::1"
    server = HTTPServer(
      host: host, port: UInt16(endpoint.port),
      bodyBytesMax: (review == nil ? 1 : 16) * Self.commandBytesMax)
  }

  /// Serves until cancelled.
  ///
  /// - Parameter onListening: called with the dashboard's URL, including the operator key, once
  ///   the server accepts connections.
  /// - Throws: if the port is in use, or the host is not an IP address.
  public func run(onListening: @escaping @Sendable (String) -> Void = { _ in }) async throws {
    try await server.run(onListening: { onListening(try noteAddress($0)) }) { [self] in
      await answer($0)
    }
  }

  /// The form of a URL from `run` that a log may have. It has the viewer key, unless other machines
  /// can connect.
  public func loggable(_ address: String) -> String {
    isLocal ? key.forViewers(address) : String(address.prefix { $0 != "#" })
  }

  /// - Returns: the dashboard's URL, including the operator key.
  func noteAddress(_ port: UInt16) throws -> String {
    let name =
      isLocal
      ? "localhost"
      : ["0.0.0.0", "::"].contains(host)
        ? ProcessInfo.processInfo.hostName
        : host.contains(":") ? "[\(host)]" : host
    var key = key
    try key.serve(at: "http://\(name):\(port)", runFolder: runFolder)
    return key.address ?? ""
  }

  func answer(_ request: HTTPRequest) async -> HTTPResponse {
    let name = String(request.path.dropFirst())
    if request.method == .get {
      // The pages' files reveal nothing about the run.
      let page =
        switch name {
        case "", "examples", "workers", "history": "index.html"
        case "review": reviewPage.rawValue
        default: name
        }
      if let file = pageFiles[page] { return reply(file, mediaType(of: page)) }
      if name == "healthz" { return await health() }
    }
    let isOperator = key.admits(request["authorization"])
    let changes = request.method == .post && (name == "command" || name.hasPrefix("review/"))
    let hasKey = isOperator || (isLocal && key.admitsViewer(request["authorization"]) && !changes)
    let isLocalScrape = name == "metrics" && isLocal && request.sender == .thisMachine
    guard hasKey || isLocalScrape else {
      return problem("operator key required: `comd dashboard` prints it", 401)
    }
    do {
      switch (request.method, name) {
      case (.post, "command"): return try await perform(request)
      case (.get, _) where name.hasPrefix("review/"), (.post, _) where changes:
        let route = String(name.dropFirst("review/".count))
        guard let body = try await review?(route, changes ? request.body : nil) else {
          return problem("not found: is `comd review` running?", 404)
        }
        return reply(body, route.contains("image/") ? imageType(body) : "application/json")
      case (.get, "status.json"): return try json(await recent.status())
      case (.get, "metrics"):
        let text = metrics(try await recent.status())
        return reply(Data(text.utf8), "text/plain; version=0.0.4; charset=utf-8")
      case (.get, "explain.json"):
        return try json(["lines": await source.explain(request.query("subject"))])
      case (.get, "history.json"): return try json(examples.store.history())
      case (.get, "report.json"):
        let report = FileManager.default.contents(atPath: runFolder + "/report.json")
        return reply(report ?? Data("{}".utf8), "application/json")
      case (.get, "examples.json"): return try judged(request)
      case (.get, _) where name.hasPrefix("picture/"):
        return try image(String(name.dropFirst("picture/".count)))
      case (.get, _): return problem("not found", 404)
      case _: return problem("method not allowed", 405)
      }
    } catch let error as BadRequest {
      return problem(error.reason, 400)
    } catch {
      // An error may have paths and texts of the run.
      return problem(hasKey ? "\(error)" : "the coordinator is not responding", 503)
    }
  }

  private func health() async -> HTTPResponse {
    do {
      _ = try await recent.status()
      return reply(Data("ok\n".utf8), "text/plain")
    } catch {
      // This route is unauthenticated, so it reveals nothing about the run.
      return reply(Data("the coordinator is not responding\n".utf8), "text/plain", 503)
    }
  }

  private func perform(_ request: HTTPRequest) async throws -> HTTPResponse {
    struct Order: Decodable {
      var command: String
      var worker: String?
    }
    guard let order = try? JSONDecoder().decode(Order.self, from: request.body) else {
      return problem("malformed command", 400)
    }
    switch (order.command, order.worker) {
    case ("pause", _): try await source.perform(.pause)
    case ("resume", _): try await source.perform(.resume)
    case ("drain", let worker?): try await source.perform(.drain(worker: worker))
    case ("revoke", let worker?): try await source.perform(.revoke(worker: worker))
    case _: return problem("unknown command", 400)
    }
    return try json(["done": true])
  }

  private struct Judged: Encodable {
    var examples: [JudgedExample]
    var total: Int
    /// Whether `total` is only a lower bound.
    var isMore: Bool
    var iteration: Int
    /// The latest iteration with examples.
    var newest: Int
    var tasks: [String]
  }

  private func judged(_ request: HTTPRequest) throws -> HTTPResponse {
    func number(_ name: String) -> Int? { request.query(name).flatMap { Int($0) } }
    guard let newest = try examples.store.judgedIterations()?.upperBound else {
      return reply(Data("{}".utf8), "application/json")
    }
    var choice = ExampleChoice(iteration: number("iteration") ?? newest)
    choice.order = request.query("order").flatMap(ExampleChoice.Order.init) ?? .number
    choice.difficultOnly = request.query("difficult") != nil
    choice.id = number("id").map { Int64($0) }
    choice.task = request.query("task")
    choice.text = request.query("text") ?? ""
    choice.offset = max(0, number("offset") ?? 0)
    let found = try examples.store.examples(choice)
    return try json(
      Judged(
        examples: found.examples, total: found.total,
        isMore: found.total == ExampleChoice.countedMax, iteration: choice.iteration,
        newest: newest,
        tasks: try examples.store.tasks()))
  }

  private func image(_ digest: String) throws -> HTTPResponse {
    let known = images.withLock { $0[digest] }
    guard let bytes = try known ?? examples.image(digest).map({ Data($0) }) else {
      return problem("image not found", 404)
    }
    images.withLock { images in
      if images.count >= Self.imagesMax { images = [:] }
      images[digest] = bytes
    }
    // The URL is content-addressed, so the response never changes.
    return reply(bytes, imageType(bytes), caching: "private, max-age=604800, immutable")
  }

  private func imageType(_ bytes: Data) -> String {
    bytes.first == 0xff ? "image/jpeg" : "image/png"
  }

  // MARK: - Replies

  private func json(_ value: some Encodable) throws -> HTTPResponse {
    let encoder = JSONEncoder()
    encoder.keyEncodingStrategy = .convertToSnakeCase
    return reply(try encoder.encode(value), "application/json")
  }

  private func problem(_ what: String, _ status: Int) -> HTTPResponse {
    let text = (try? JSONEncoder().encode(["error": what])) ?? Data()
    return reply(text, "application/json", status)
  }

  private func reply(
    _ body: Data, _ type: String, _ status: Int = 200, caching: String = "no-store"
  ) -> HTTPResponse {
    HTTPResponse(
      status: status,
      fields: [
        "Content-Type": type, "Cache-Control": caching, "X-Content-Type-Options": "nosniff",
        "Referrer-Policy": "no-referrer",
        "Content-Security-Policy":
          "default-src 'none'; connect-src 'self'; img-src 'self' blob:; script-src 'self'; "
          + "style-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
      ], body: .whole(body))
  }
}
