public import ComdMessages
import Foundation

extension EngineSettings {
  /// Reads only the `engine` section of a config file such as `cluster.yaml`.
  public static func load(file: String) throws(SettingsError) -> EngineSettings {
    let given = try GivenSettings(file: file)
    let log = ProblemLog()
    let unknown = given.unknownKeyProblems(in: SettingsTable.all, offering: SettingsTable.all)
    log.problems = (given.problems + unknown).filter { ($0.key + ".").hasPrefix("engine.") }
    func command(_ setting: Setting<String>) -> String? {
      setting.read(given.readers(of: setting.key, .unchecked, log))
    }
    let table = SettingsTable.shared
    let engine = Self(serve: command(table.serveCommand), train: command(table.trainCommand))
    if engine == Self(), log.problems.isEmpty {
      log.problems = [given.problem(.missing(allowed: "the key serve or train"), at: "engine")]
    }
    guard log.problems.isEmpty else { throw SettingsError(problems: log.problems) }
    return engine
  }
}

extension RunSettings {
  /// Whether the native engine never loads a role's model, which may then have any architecture.
  /// With external commands, it still does the projector pretraining.
  public func isExternal(_ role: ModelRole) -> Bool {
    if device.usesTorch { return role != .student || classifier == nil }
    guard let engine, engine.serve != nil else { return false }
    let isTrainedExternally = engine.train != nil && !hasPretraining
    return role != .student || isTrainedExternally
  }

  /// A notice listing the roles whose answers cannot be verified, because servers are
  /// nondeterministic; nil if `verify` applies to all roles.
  public var unverifiable: String? {
    if device.usesTorch { return "verify: the PyTorch engine's results cannot be checked" }
    if engine?.serve != nil {
      return "verify: answers from an external engine (engine.serve) cannot be checked"
    }
    let roles = ModelRole.allCases.filter { role in
      endpoints[role] != nil || (model(of: role) == nil && endpoints[.teacher] != nil)
    }
    if roles.isEmpty { return nil }
    return "verify: answers from endpoints cannot be checked: "
      + roles.map(\.rawValue).joined(separator: ", ")
  }
}
