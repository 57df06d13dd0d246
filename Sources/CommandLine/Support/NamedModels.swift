import Distillation
import Domain
import Formats
import Foundation
import Hub
import Settings
import Store
import Transformer

// Wherever a model is named, a folder, a GGUF file or a name at the hub may stand.

private let hub = ModelHub(environment: ProcessInfo.processInfo.environment)

func hubName(_ model: String) -> HubName? {
  HubName(model) { FileManager.default.fileExists(atPath: $0) }
}

/// Checks that an option names a file or folder that exists, or has the form of a name at the hub.
package func requireModel(_ option: String, _ model: String) throws {
  if hubName(model) == nil { try requireFile(option, model) }
}

/// The path of a model. One of the hub is fetched first, unless it is in the cache.
/// - Parameter weights: false: only its configuration and its tokenizer are needed.
package func modelPath(_ model: String, weights: Bool = true) throws -> String {
  guard let name = hubName(model) else { return model }
  let snapshot = try hub.snapshot(of: name)
  try snapshot.fetch(weights: false, onWait: announceWait)
  if weights {
    // No gigabytes are fetched of an architecture that is not supported.
    _ = try ModelConfig(folder: snapshot.folder)
    try download(snapshot)
  }
  return snapshot.folder
}

private func announceWait(for file: String) {
  log("comd: another process is fetching \(file); waiting until it has done so, or ends")
}

private func download(_ snapshot: HubSnapshot) throws {
  let (bytes, megabyte) = (snapshot.missingBytes, 1_000_000)
  let total = (bytes + megabyte - 1) / megabyte
  let progress = Progress("fetching \(snapshot.name)", unit: "MB", total: total)
  var done = 0
  try snapshot.fetch(onWait: announceWait) { count in
    done += count
    if done % megabyte < count { progress.update(done / megabyte) }
  }
  if bytes > 0 { progress.finish(total) }
}

extension ClusterSettings {
  /// The settings with folders in place of names at the hub, and with the models' conversation
  /// templates. Before weights are fetched, it says what the run will take.
  ///
  /// - Parameter runFolder: a run keeps the commits that it began with, wherever the names point.
  func withModels(of runFolder: String? = nil) throws -> ClusterSettings {
    let store = try runFolder.map { try RunStore(folder: $0) }
    defer { store?.close() }
    var settings = self
    var snapshots: [(fact: String, snapshot: HubSnapshot)] = []
    try settings.updateLocalModels { model, role in
      if var name = model.hubName {
        let fact = "commit_\(name)"
        name.revision = try store?.fact(fact) ?? name.revision
        let snapshot = try hub.snapshot(of: name, isWhole: engine != nil)
        try snapshot.fetch(weights: false, onWait: announceWait)
        model.path = snapshot.folder
        if !snapshots.contains(where: { $0.fact == fact }) { snapshots.append((fact, snapshot)) }
      }
      // Other programs can use templates that comd cannot.
      if isExternal(role) { try? model.findChatTemplate() } else { try model.findChatTemplate() }
    }
    let bytes = snapshots.reduce(0) { $0 + $1.snapshot.missingBytes }
    if bytes > 0 {
      log("comd: \(short(Double(bytes) / 1e9)) GB will be downloaded")
      if engine == nil { for line in try runForecast(settings) { log("comd: " + line) } }
    }
    for (fact, snapshot) in snapshots {
      try download(snapshot)
      try store?.setFact(fact, snapshot.commit)
    }
    return settings
  }
}

extension ModelSettings {
  /// Needs no weights. The preparation of a run explains files that cannot be read.
  fileprivate mutating func findChatTemplate() throws {
    let files = path.hasSuffix(".gguf") ? try? ModelFiles(path) : nil
    guard let tokenizer = files?.tokenizer ?? (try? Tokenizer(folder: path)),
      let config = files?.config ?? (try? ModelConfig(folder: path))
    else { return }
    conversation =
      usesOwnTemplate
      ? try ownChatTemplate(tokenizer, config, of: path, otherwise: conversation)
      : conversation.bound(to: tokenizer)
  }
}
