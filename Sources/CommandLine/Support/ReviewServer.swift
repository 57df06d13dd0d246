import Comd
import ComdMessages
import ComdPlatform
import ComdSettings
import Foundation

/// Serves a run's dashboard with a review page, until it is cancelled.
///
/// - Parameter onListening: receives the page's URL, including the operator key.
func serveReview(
  _ page: StatusServer.ReviewPage, at endpoint: Endpoint, runFolder: String,
  respond: @escaping StatusServer.Review, onListening: @escaping @Sendable (String) -> Void
) async throws {
  let server = try StatusServer(
    endpoint, runFolder: runFolder, source: RunSource(runFolder: runFolder), reviewPage: page
  ) { route, body in
    do {
      return try await respond(route, body)
    } catch ComdError.invalidInput(let reason) {
      throw StatusServer.BadRequest(reason)
    }
  }
  try await server.run { onListening($0.replacing("/#", with: "/review#")) }
}

/// Does a run's work while this process serves the page of its human teacher. The page has the
/// dashboard's address, so that an open tab continues after a restart.
func withPage<Result: Sendable>(
  of teacher: HumanTeacher, in run: Run, allowsOtherPort: Bool,
  _ work: @escaping @Sendable () async throws -> Result
) async throws -> Result {
  @Sendable func serve(at endpoint: Endpoint) async throws {
    try await serveReview(.teaching, at: endpoint, runFolder: run.folder) {
      try await teacher.respond(to: $0, body: $1)
    } onListening: {
      log("comd: you are the teacher; to answer, open \($0)")
    }
  }
  let endpoint = run.settings.coordinator.dashboard ?? Endpoint(host: "127.0.0.1", port: 0)
  return try await running {
    let result = try await work()
    await teacher.finish()
    // The page polls at least once a second.
    try? await Task.sleep(for: .milliseconds(1_200))
    return result
  } until: {
    do {
      try await serve(at: endpoint)
    } catch  where Task.isCancelled {
      // The work has ended, and its own error is the one to report.
    } catch  where allowsOtherPort {
      try await serve(at: Endpoint(host: endpoint.host, port: 0))
    }
  }
}
