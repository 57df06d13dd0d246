package import Domain
import Foundation
import BlobStore
package import Logging
import Settings
package import Store

// A run pins its inputs when it starts. If one has changed, the run reports it and refuses to
// resume: otherwise answers to old and new instructions would be mixed.

extension RunStore {
  /// Pins these settings and the contents of their instruction, caption and prompt files. All of
  /// them may change until the run starts, and the data and training settings until it has a pool.
  ///
  /// - Throws: `PreparationError.otherInputs` if the run was started with different inputs.
  func pin(_ settings: ClusterSettings, _ io: any RecipeIO, _ fileDigests: FileDigestCache) throws {
    let (files, folder) = (settings.inputFiles + io.pinnedFiles, RunFolder(path: self.folder))
    var now = settings.pinnedValues.mapValues { Digest(hashing: $0.utf8).hex }
    for role in ModelRole.allCases {
      now[endpointKey(role)] = settings.endpoints[role]?.digest.hex ?? "none"
    }
    for input in files { now[input.key] = try input.digest(fileDigests) }
    let before: [String: String] = try value(Fact.pinned) ?? [:]
    // A missing file has no key.
    var keys = before.keys.filter { now[$0] != nil && before[$0] != now[$0] }.sorted()
    if try phase() == .bootstrapping {
      let unused = ["data", "evaluate", "pretrain", "finetune"].flatMap {
        [$0, "content of \($0)"]
      }
      keys.removeAll { key in unused.contains { key.hasPrefix($0) } }
    }
    let names = Dictionary(files.map { ($0.key, "other \($0.name)") }) { $1 }
    let sections = Set(keys.filter { names[$0] == nil }.map { $0.prefix { $0 != "." } })
    let other = sections.sorted().joined(separator: ", ")
    let changed =
      (other.isEmpty ? [] : ["other settings under \(other)"]) + keys.compactMap { names[$0] }
    if !changed.isEmpty {
      guard try phase() == .preparing else {
        throw PreparationError.otherInputs(folder: folder.path, changed: changed)
      }
      // The lists of skipped records refer to the old inputs.
      try? FileManager.default.removeItem(atPath: folder.skipped)
    }
    try setValue(Fact.pinned, before.merging(now) { $1 })
    try setValue(TeacherLimits.fact, TeacherLimits(settings))
  }

  /// Imports the results of an earlier run, and what the recipe keeps of it.
  package func inherit(from earlier: String, _ io: any RecipeIO, _ log: Logger) throws {
    let count = try importResults(from: earlier)
    log.notice("imported \(count) results from \(earlier)")
    if try phase() == .preparing { try io.inherit(from: earlier, into: self) }
  }

  /// Pins the contents of a model once the run has started.
  ///
  /// - Throws: `PreparationError.otherModel` if the run was started with a different model.
  func pin(_ model: Digest, as role: String, at path: String) throws {
    if let before = try fact(Fact.model(role)), before != model.hex, try phase() != .preparing {
      throw PreparationError.otherModel(role: role, path: path, folder: folder)
    }
    try setFact(Fact.model(role), model.hex)
  }
}

private func endpointKey(_ role: ModelRole) -> String { "models.\(role.rawValue).endpoint" }

extension Ledger {
  /// The digest of the teacher of the run that this ledger belongs to; nil if it belongs to none.
  package func pinnedTeacher() throws -> Digest? {
    guard let text = try fact(Fact.pinned) else { return nil }
    let pinned = try JSONDecoder().decode([String: String].self, from: Data(text.utf8))
    if let endpoint = pinned[endpointKey(.teacher)].flatMap({ Digest(hex: $0) }) { return endpoint }
    return try fact(Fact.model(ModelRole.teacher.rawValue)).flatMap { Digest(hex: $0) }
  }
}

/// Input files, other than models and images, whose contents affect a run's results.
package struct InputFiles: Sendable {
  /// Its key, stored together with those of `ClusterSettings.pinnedValues`.
  var key: String
  /// The files' description and path, for messages.
  var name: String
  private var paths: [String]

  /// - Parameters:
  ///   - path: a file, or a folder.
  ///   - endings: the file extensions to include from a folder.
  package init(_ key: String, _ what: String, _ path: String, endings: [String] = []) {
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
    return files.compactMap(\.self)
      + zip(evaluate, evaluationTitles).map { set, title in
        InputFiles(
          "evaluate.\(title)", "questions", set.path, endings: [".json", ".jsonl", ".tsv"])
      }
  }
}
