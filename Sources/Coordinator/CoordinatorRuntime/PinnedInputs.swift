import ChatTemplates
import Distillation
import Domain
import Foundation
import BlobStore
import Settings
import Store

// A run pins its inputs when it begins. If any has changed, the run names it and refuses to resume:
// otherwise answers to old and new instructions would be mixed.

extension RunStore {
  /// Binds the folder to these settings, and to the contents of the files of instructions, captions
  /// and prompts that they name. All may change until the run begins.
  ///
  /// - Throws: `PreparationError.otherInputs` when the run was begun with others.
  func pin(
    _ settings: ClusterSettings, in folder: RunFolder, _ fileDigests: FileDigestCache
  ) throws {
    let files = settings.inputFiles
    var now = settings.pinnedDigests
    for input in files { now[input.key] = try input.digest(fileDigests) }
    let before: [String: String] = try value(Fact.method) ?? [:]
    // A file that is not there has no key, nor has a setting that the run's version lacked.
    let keys = before.keys.filter { now[$0] != nil && before[$0] != now[$0] }.sorted()
    let names = Dictionary(files.map { ($0.key, "other \($0.name)") }) { $1 }
    let sections = Set(keys.filter { names[$0] == nil }.map { $0.prefix { $0 != "/" } })
    let other = sections.map { Aliases.path(String($0)) }.sorted().joined(separator: ", ")
    let changed =
      (other.isEmpty ? [] : ["other settings under \(other)"]) + keys.compactMap { names[$0] }
    if !changed.isEmpty {
      guard try phase() == .preparing else {
        throw PreparationError.otherInputs(folder: folder.path, changed: changed)
      }
      // The lists of skipped records are about the old inputs.
      try? FileManager.default.removeItem(atPath: folder.skipped)
    }
    try setValue(Fact.method, before.merging(now) { $1 })
  }

  /// Binds a run that has begun to the contents of its models.
  ///
  /// - Throws: `PreparationError.otherModel` when the run was begun with another one.
  func pin(_ model: Digest, as role: String, at path: String, in folder: RunFolder) throws {
    if let before = try fact(Fact.model(role)), before != model.hex, try phase() != .preparing {
      throw PreparationError.otherModel(role: role, path: path, folder: folder.path)
    }
    try setFact(Fact.model(role), model.hex)
  }
}

/// Files of the user whose contents a run's results depend on, besides models and images.
struct InputFiles {
  /// Among the keys of `ClusterSettings.pinnedDigests`.
  var key: String
  /// For messages: what the files hold, and where they are.
  var name: String
  private var paths: [String]

  /// - Parameters:
  ///   - path: a file, or a folder.
  ///   - endings: of the files in a folder.
  fileprivate init(_ key: String, _ what: String, _ path: String, endings: [String] = []) {
    self.key = "content of \(key)"
    name = "\(what) in \(path)"
    let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
    let found = names.filter { name in endings.contains { name.hasSuffix($0) } }
    paths = endings.isEmpty || names.isEmpty ? [path] : found.sorted().map { path + "/" + $0 }
  }

  /// Nil if a file is missing, as it is before the teacher has written the first instructions.
  fileprivate func digest(_ fileDigests: FileDigestCache) throws -> String? {
    guard paths.allSatisfy({ FileManager.default.fileExists(atPath: $0) }) else { return nil }
    let lines = try paths.map { "\(try fileDigests.digest(ofFile: $0).hex) \(lastPart(of: $0))\n" }
    return Digest(hashing: lines.joined().utf8).hex
  }
}

extension ClusterSettings {
  fileprivate var inputFiles: [InputFiles] {
    let files = [
      InputFiles("data.instructions", "instructions", data.instructions),
      data.captions.map { InputFiles("data.captions", "captions", $0) },
      data.conversations.map { InputFiles("data.conversations", "conversations", $0) },
      prompts.map { InputFiles("prompts", "prompts", $0, endings: [".txt"]) },
    ]
    return files.compactMap(\.self)
      + zip(evaluate, evaluationTitles).map { set, title in
        InputFiles(
          "evaluate.\(title)", "questions", set.path, endings: [".json", ".jsonl", ".tsv"])
      }
  }
}

extension ClusterSettings {
  /// Digests of the settings that the run's results depend on, one for each value. A key is a
  /// section of the settings file and the value's path in it, such as `finetune/adapters/some/rank`.
  ///
  /// Files count by name and not by folder, so that a run can move to another machine. That models
  /// are the same is checked by their contents. A new field does not keep older runs from
  /// resuming. A new default or a field that becomes optional does; a renamed field or enum case
  /// needs an entry in `Aliases.pinned`.
  var pinnedDigests: [String: String] {
    var settings = self
    func name(_ path: String) -> String { URL(filePath: path).lastPathComponent }
    settings.updateLocalModels { model, _ in
      (model.path, model.hubName, model.usesOwnTemplate) = ("", nil, false)
    }
    let endpoints = endpoints.map { "\($0.key) \($0.value.digest)" }.sorted()
    settings.data.instructions = name(data.instructions)
    settings.data.images = name(data.images)
    settings.data.captions = data.captions.map(name)
    settings.data.conversations = data.conversations.map(name)
    for index in evaluate.indices { settings.evaluate[index].path = name(evaluate[index].path) }
    let parts: [String: Any] = [
      "models": settings.models, "models.judge": settings.judge as Any,
      "models.augmentor": settings.augmentor as Any, "models.endpoint": endpoints,
      "data": settings.data, "data.encoding": reading.encoding,
      "method": method, "method.scores": scores, "method.taught": trainOn,
      "method.samples": samples, "method.pictures": images, "tokens_max": maxTokens,
      "pretrain": pretrain, "tune": finetune, "noun_phrases": nounPhrases,
      "prompts": prompts.map(name) as Any,
      "evaluate": settings.evaluate,
      // The commands themselves may change, so that a broken one can be fixed.
      "engine": [engine?.serve != nil, engine?.train != nil],
    ]
    let values = parts.flatMap { describe($0.value, at: $0.key) }
    return Dictionary(uniqueKeysWithValues: values).mapValues { Digest(hashing: $0.utf8).hex }
  }
}

/// Describes each value inside `value` by itself, in the same way in every process.
private func describe(_ value: Any, at path: String) -> [(path: String, text: String)] {
  // A model's own template is among its files. What is derived from it may differ between versions.
  if type(of: value) == ChatTemplate.self, let form = value as? ChatTemplate {
    return [(path, form.name)]
  }
  let mirror = Mirror(reflecting: value)
  if mirror.children.isEmpty {
    let text = "\(value)"
    return [(path, mirror.displayStyle == .enum ? Aliases.pinned[text] ?? text : text)]
  }
  if mirror.displayStyle == .set || mirror.displayStyle == .dictionary {
    return [(path, "\(mirror.children.map { "\($0.value)" }.sorted())")]
  }
  let children = mirror.children.enumerated().map { ($1.label ?? "\($0)", $1.value) }
  let inner = children.flatMap { describe($1, at: "\(path)/\(Aliases.pinned[$0] ?? $0)") }
  // Another case of an enum or another length of a list has other paths, which nothing compares.
  return mirror.displayStyle == .struct ? inner : inner + [(path, "\(children.map(\.0))")]
}
