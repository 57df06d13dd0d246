import Foundation
import HTTPClient
import Locations
import Settings

/// The teacher's endpoint from the command line, in the form in which a config file may have it.
///
/// A secret that is given literally moves into an environment variable of this process, and the
/// config file names that variable. Child processes do not inherit it; see `childEnvironment`.
struct TeacherEndpoint {
  /// A URL without secrets, `env:NAME` or `file:PATH`.
  let url: String
  /// `env:NAME` or `file:PATH`.
  let key: String?

  /// - Throws: `KeyError` if the URL is invalid or a variable is not set.
  init(url: String, key: String?) throws {
    let isPlain = KeySource(written: url) == nil && RedactedURL(url).secrets.isEmpty
    self.url =
      isPlain ? url : try Self.reference(to: url, of: "--teacher", as: "COMD_TEACHER_SECRET_URL")
    self.key = try key.map {
      try Self.reference(to: $0, of: "--teacher-api-key", as: "COMD_TEACHER_API_KEY")
    }
    _ = try EndpointSettings.readURL(self.url)
  }

  private static func reference(to value: String, of flag: String, as variable: String) throws
    -> String
  {
    let source = KeySource(written: value)
    switch source {
    case .file(let path): return "file:" + absolutePath(path)
    case .environment:
      // In `env:$NAME`, the shell has put the secret itself in place of the name.
      _ = try source?.read()
      return value
    case nil:
      setenv(variable, value, 1)
      log(
        "comd: \(flag) may contain a secret and is not saved: to resume, pass it again or set "
          + "\(variable). `env:NAME` keeps it out of your shell's history")
      return "env:" + variable
    }
  }

  /// The name of the only model that the endpoint serves.
  ///
  /// - Parameter mayBeAway: wait only briefly, and throw `TaskEndpoint.Away` if the endpoint does
  ///   not answer or is not ready.
  /// - Throws: `CommandError.usage` otherwise.
  func servedModel(mayBeAway: Bool = false) throws -> String {
    struct Listing: Decodable {
      struct Model: Decodable { var id: String }
      var data: [Model]
    }
    let key = try key.flatMap(KeySource.init(written:))?.read()
    let address = appending(route: "/models", to: try EndpointSettings.readURL(url))
    let reply = Result { try httpGet(address, key: key, within: .seconds(mayBeAway ? 10 : 60)) }
    let (status, data) = (try? reply.get()).map { ($0.status, $0.data) } ?? (0, Data())
    let names = (try? JSONDecoder().decode(Listing.self, from: data))?.data.map(\.id) ?? []
    if names.count == 1, names[0].utf8.count <= 1_024 { return names[0] }
    // 501 is "not implemented", which waiting does not change.
    let isAway = status == 0 || status >= 500 && status != 501
    let problem =
      switch (reply, status) {
      case (.failure(let error), _): "does not answer (\(error)); check its URL"
      case (_, 401), (_, 403):
        "refuses to list its models (HTTP \(status)); check --teacher-api-key"
      case _ where isAway: "is not ready (HTTP \(status)); try again when it has loaded its model"
      case _ where names.isEmpty:
        "lists no model; check that its URL ends in /v1, or name one with --teacher-model"
      default: "has \(names.joined(separator: ", ").prefix(300)); choose one with --teacher-model"
      }
    if mayBeAway, isAway { throw TaskEndpoint.Away(description: "its endpoint \(problem)") }
    throw CommandError.usage("the teacher's endpoint \(problem)")
  }
}
