import ChatTemplates
import Distillation
import Domain
import Foundation
import BlobStore
import Settings
import Store
import Tasks

// A run pins its inputs when it starts. If one has changed, the run reports it and refuses to
// resume: otherwise answers to old and new instructions would be mixed.

extension RunStore {
  /// Pins these settings and the contents of their instruction, caption and prompt files. All of
  /// them may change until the run starts, and the data and training settings until it has a pool.
  ///
  /// - Throws: `PreparationError.otherInputs` if the run was started with different inputs.
  func pin(
    _ settings: ClusterSettings, in folder: RunFolder, _ fileDigests: FileDigestCache
  ) throws {
    let files = settings.inputFiles
    var now = settings.pinnedDigests
    for input in files { now[input.key] = try input.digest(fileDigests) }
    let before: [String: String] = try value(Fact.method) ?? [:]
    // Missing files have no key, nor do settings that the run's version lacked.
    var keys = before.keys.filter { now[$0] != nil && before[$0] != now[$0] }.sorted()
    if try phase() == .bootstrapping {
      let unused = ["data", "evaluate", "pretrain", "tune"].flatMap { [$0, "content of \($0)"] }
      keys.removeAll { key in unused.contains { key.hasPrefix($0) } }
    }
    let names = Dictionary(files.map { ($0.key, "other \($0.name)") }) { $1 }
    let sections = Set(keys.filter { names[$0] == nil }.map { $0.prefix { $0 != "/" } })
    let other = sections.map { Aliases.path(String($0)) }.sorted().joined(separator: ", ")
    let changed =
      (other.isEmpty ? [] : ["other settings under \(other)"]) + keys.compactMap { names[$0] }
    if !changed.isEmpty {
      guard try phase() == .preparing else {
        throw PreparationError.otherInputs(folder: folder.path, changed: changed)
      }
      // The lists of skipped records refer to the old inputs.
      try? FileManager.default.removeItem(atPath: folder.skipped)
    }
    if before.isEmpty { try setFact(Fact.firstVersion, comdVersion) }
    try setValue(Fact.method, before.merging(now) { $1 })
  }

  /// Whether 1.0 began the run, which then keeps its prompts and its method.
  func isLegacy() throws -> Bool { try fact(Fact.method) != nil && fact(Fact.firstVersion) == nil }

  /// Pins the contents of a model once the run has started.
  ///
  /// - Throws: `PreparationError.otherModel` if the run was started with a different model.
  func pin(_ model: Digest, as role: String, at path: String, in folder: RunFolder) throws {
    if let before = try fact(Fact.model(role)), before != model.hex, try phase() != .preparing {
      throw PreparationError.otherModel(role: role, path: path, folder: folder.path)
    }
    try setFact(Fact.model(role), model.hex)
  }
}

/// Input files, other than models and images, whose contents affect a run's results.
struct InputFiles {
  /// Its key, stored together with those of `ClusterSettings.pinnedDigests`.
  var key: String
  /// The files' description and path, for messages.
  var name: String
  private var paths: [String]

  /// - Parameters:
  ///   - path: a file, or a folder.
  ///   - endings: the file extensions to include from a folder.
  fileprivate init(_ key: String, _ what: String, _ path: String, endings: [String] = []) {
    self.key = "content of \(key)"
    name = "\(what) in \(path)"
    let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
    let found = names.filter { name in endings.contains { name.hasSuffix($0) } }
    paths = endings.isEmpty || names.isEmpty ? [path] : found.sorted().map { path + "/" + $0 }
  }

  /// Nil if a file is missing, for example before the teacher has generated the seed instructions.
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
    let labels = (task?.labels ?? []).filter { labelFolder($0) != $0 }.enumerated().map {
      InputFiles("task.labels.\($0)", "labels", $1)
    }
    return files.compactMap(\.self) + labels
      + zip(evaluate, evaluationTitles).map { set, title in
        InputFiles(
          "evaluate.\(title)", "questions", set.path, endings: [".json", ".jsonl", ".tsv"])
      }
  }
}

extension ClusterSettings {
  /// One digest for each setting that affects the run's results. A key consists of a section of the
  /// config file and the value's path in it, such as `pretrain/batch`.
  ///
  /// Files are identified by name, without their folder, so that a run can move to another machine.
  /// Models are compared by content. Adding a field does not prevent older runs from resuming, but
  /// changing a default or making a field optional does. A renamed field or enum case needs an
  /// entry in `Aliases.pinned`.
  var pinnedDigests: [String: String] {
    var settings = self
    func name(_ path: String) -> String { URL(filePath: path).lastPathComponent }
    settings.updateLocalModels { model, _ in
      (model.path, model.hubName, model.usesOwnTemplate) = ("", nil, false)
      model.usesDefaultPrecision = false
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
      "method.turns": turns, "method.answers": answers,
      "pretrain": pretrain, "tune": finetune, "noun_phrases": nounPhrases,
      "pretrain.max_images": encoderDistillation?.maxImages as Any,
      "prompts": prompts.map(name) as Any,
      "evaluate": settings.evaluate, "task": task?.pinned as Any,
      "pretrain.min_steps": minSteps.pretrain as Any, "tune.min_steps": minSteps.finetune as Any,
      // The commands themselves may change, so that a broken one can be fixed.
      "engine": [engine?.serve != nil, engine?.train != nil],
    ]
    let values = parts.flatMap { describe($0.value, at: $0.key) }
    return Dictionary(uniqueKeysWithValues: values).mapValues { Digest(hashing: $0.utf8).hex }
  }
}

extension TaskSettings {
  fileprivate var pinned: [String] {
    [
      definition.prompt, definition.choices?.names.joined(separator: "\0") ?? "",
      definition.schema ?? "", labels.map(lastPart).joined(separator: "\0"),
      "\(maxTeacherRequests) \(groupsByFolder) \(calibrates) \(resolution)",
    ]
  }
}

/// Flattens `value` into paths and descriptions, deterministically across processes.
private func describe(_ value: Any, at path: String) -> [(path: String, text: String)] {
  // A model's own template is pinned with its files; derived fields may differ between versions.
  if type(of: value) == ChatTemplate.self, let template = value as? ChatTemplate {
    return [(path, template.name)]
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
  // Changing an enum's case or a list's length changes the paths, which are then not compared.
  return mirror.displayStyle == .struct ? inner : inner + [(path, "\(children.map(\.0))")]
}
