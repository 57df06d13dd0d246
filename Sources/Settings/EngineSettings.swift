public import Domain
import Foundation

/// Commands of a worker's machine that answer and train in place of this project's own engine.
public struct EngineSettings: Hashable, Sendable {
  /// Starts a server with OpenAI's chat protocol for the model `{model}` at the port `{port}`.
  public var serve: String?
  /// Tunes the model `{model}` on the samples `{data}` and writes the new one to `{out}`.
  public var train: String?

  static let serveNames = ["model", "port"]
  static let trainNames = [
    "model", "data", "out", "checkpoints", "epochs", "batch", "learning_rate", "seed",
  ]

  public init(serve: String? = nil, train: String? = nil) {
    self.serve = serve
    self.train = train
  }

  /// Reads the section `engine` of a file, which may have others, as `cluster.yaml` does.
  public static func load(file: String) throws(SettingsError) -> EngineSettings {
    let log = ProblemLog(file: file)
    let text = try? String(contentsOfFile: file, encoding: .utf8)
    if text == nil { log.note(.notFound(path: file), line: 0, key: "") }
    let engine = text.flatMap { compose($0, log: log) }.flatMap { root in
      root.section("engine", required: true, readEngine)
    }
    guard let engine, log.problems.isEmpty else { throw SettingsError(problems: log.problems) }
    return engine
  }
}

extension ClusterSettings {
  /// Whether only commands of the workers' machines compute with a role's model. Then it may be of
  /// any architecture. Stage 1 is always trained by this project's own engine.
  public func isExternal(_ role: ModelRole) -> Bool {
    engine?.serve != nil && (role != .student || engine?.train != nil && !data.hasPretraining)
  }

  /// Whose answers nobody can check, as a server does not answer twice in the same way; nil if
  /// `verify` applies to all.
  public var unverifiable: String? {
    if engine?.serve != nil {
      return "verify: no answer can be checked, as the workers' own servers (engine) give them"
    }
    let roles = ModelRole.allCases.filter { role in
      endpoints[role] != nil || (model(of: role) == nil && endpoints[.teacher] != nil)
    }
    if roles.isEmpty { return nil }
    return "verify: what servers answer cannot be checked: "
      + roles.map(\.rawValue).joined(separator: ", ")
  }
}

func readEngine(_ section: Section) -> EngineSettings? {
  let serve = section.value("serve", .command(with: ["port"], of: EngineSettings.serveNames))
  let train = section.value(
    "train",
    .command(with: ["model", "data", "out"], of: EngineSettings.trainNames))
  return serve == nil && train == nil ? nil : EngineSettings(serve: serve, train: train)
}

extension ValueParser<String> {
  /// A command line with these names in braces, and maybe others.
  fileprivate static func command(with required: [String], of names: [String]) -> ValueParser {
    let places = required.map { "{\($0)}" }
    let allowed =
      "a command line with \(places.joined(separator: ", ")). These need no quotes; between quotes "
      + "they can only be part of a word without spaces"
    return ValueParser(allowed: allowed) { text in
      places.allSatisfy(text.contains) && ShellCommand(text, names: names) != nil ? text : nil
    }
  }
}
