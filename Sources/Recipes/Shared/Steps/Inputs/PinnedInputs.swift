import ComdBlobStore
import ComdClients
import ComdCoordinatorRuntime
package import ComdData
package import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedRules
package import ComdStore
import Foundation

// A run pins its inputs by storing a digest of each. It refuses to resume if one has changed,
// because answers to old and new instructions would otherwise be mixed.

private let tokenLimitsSection = "max_new_tokens"

extension RunStore {
  /// The sections of the settings on which nothing depends yet, although the run may have started.
  ///
  /// `max_new_tokens` may change until the first fine-tuning, because a run stops before that if
  /// reasoning uses up the tokens. While the teacher writes the first instructions, most other
  /// settings may still be corrected, too.
  package func unusedSections() throws -> Set<String> {
    let isBeforeFineTuning =
      try phase() != .finished && trainings().allSatisfy { $0.plan.training == .pretraining }
      && students().allSatisfy { $0.iteration == 0 }
    let limits: Set = isBeforeFineTuning ? [tokenLimitsSection] : []
    guard try phase() == .bootstrapping, try !hasFixedInputs() else { return limits }
    return limits.union(["data", "evaluate", "pretrain", "finetune"])
  }
}

extension Preparation {
  /// Pins the settings that results depend on, and the contents of the input files.
  ///
  /// - Throws: `PreparationError.otherInputs` if the run was started with different inputs.
  package func pinInputs() throws {
    let current = try currentInputs()
    var pinned: [String: String] = try store.value(Fact.pinned) ?? [:]

    let unused = try store.unusedSections()
    let changed = current.filter { $0.differs(from: pinned) && !unused.contains($0.section) }
    if !changed.isEmpty {
      // Everything may change until the run starts.
      guard try !store.hasStarted() else {
        throw PreparationError.otherInputs(folder: folder.path, changed: describe(changed))
      }
      // The lists of skipped records refer to the old inputs.
      try? FileManager.default.removeItem(atPath: folder.skipped)
    }

    let tokenLimits = current.filter { $0.section == tokenLimitsSection }
    if tokenLimits.contains(where: { $0.differs(from: pinned) }) {
      try store.discardUnfinishedJobs()
    }

    for input in current { pinned[input.key] = input.digest }
    try store.setValue(Fact.pinned, pinned)
  }

  /// The inputs as they are now, sorted by key. A missing file is left out, so it keeps its pin.
  private func currentInputs() throws -> [PinnedInput] {
    var inputs: [String: PinnedInput] = [:]
    for (key, value) in settings.pinnedValues {
      inputs[key] = PinnedInput(.setting(key), digest: Digest(hashing: value.utf8).hex)
    }
    inputs["command"] = PinnedInput(.command, digest: recipe.command)
    for role in ModelRole.allCases {
      let key = endpointKey(role)
      let digest = settings.endpoints[role]?.digest.hex ?? "none"
      inputs[key] = PinnedInput(.setting(key), digest: digest)
    }
    for files in settings.inputFiles + recipe.pinnedFiles {
      inputs[files.key] = try files.digest(fileDigests).map {
        PinnedInput(.files(files), digest: $0)
      }
    }
    return inputs.values.sorted { $0.key < $1.key }
  }

  /// Names changed settings together by their sections, and then each changed file.
  private func describe(_ changed: [PinnedInput]) -> [String] {
    var sections: Set<String> = []
    var changedFiles: [String] = []
    for input in changed {
      switch input.subject {
      case .command: return ["another command than `\(recipe.command)`"]
      case .setting: sections.insert(input.section)
      case .files(let files): changedFiles.append("other \(files.name)")
      }
    }
    if sections.isEmpty { return changedFiles }
    return ["other settings under " + sections.sorted().joined(separator: ", ")] + changedFiles
  }
}

/// The digest of one setting's value, or of the files that a setting names.
private struct PinnedInput {
  enum Subject {
    /// Its key in `cluster.yaml`, such as `method.seed`.
    case setting(String)
    case files(InputFiles)
    /// See `Recipe.command`.
    case command
  }

  let subject: Subject
  let digest: String

  init(_ subject: Subject, digest: String) {
    self.subject = subject
    self.digest = digest
  }

  /// Its key in the fact `Fact.pinned`.
  var key: String {
    switch subject {
    case .setting(let key): key
    case .files(let files): files.key
    case .command: "command"
    }
  }

  /// The top-level section of `cluster.yaml` that it belongs to.
  var section: String {
    let setting =
      switch subject {
      case .setting, .command: key
      case .files(let files): files.setting
      }
    return String(setting.prefix { $0 != "." })
  }

  /// An input that has no pin yet has not changed.
  func differs(from pinned: [String: String]) -> Bool {
    guard let pinnedDigest = pinned[key] else { return false }
    return pinnedDigest != digest
  }
}

extension RunStore {
  /// Pins the contents of a model once the run has started.
  ///
  /// - Throws: `PreparationError.otherModel` if the run was started with a different model.
  package func pin(_ model: Digest, as role: String, at path: String) throws {
    if let before = try fact(Fact.model(role)), before != model.hex, try hasStarted() {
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

/// Input files, other than models and the run's images, whose contents affect its results.
package struct InputFiles: Sendable {
  private enum Contents {
    case files([String])
    /// The images of class folders, each with the label that its folder gives it.
    case labeledImages([LabelRecord])
  }

  /// The key of the setting that names the files.
  let setting: String
  /// The files' description and path, for messages.
  let name: String
  private let contents: Contents

  /// - Parameters:
  ///   - path: a file, or a folder.
  ///   - endings: the file extensions to include from a folder.
  package init(_ setting: String, _ what: String, _ path: String, endings: [String] = []) {
    self.setting = setting
    name = "\(what) in \(path)"
    let entries = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
    let included = entries.filter { entry in endings.contains { entry.hasSuffix($0) } }
    let isFolder = !endings.isEmpty && !entries.isEmpty
    contents = .files(isFolder ? included.sorted().map { path + "/" + $0 } : [path])
  }

  package init(_ setting: String, classFolders path: String, _ labels: [LabelRecord]) {
    self.setting = setting
    name = "labels in \(path)"
    contents = .labeledImages(labels)
  }

  /// Their key in the fact `Fact.pinned`, where `setting` is the key of their name.
  fileprivate var key: String { "content of \(setting)" }

  /// Nil if a file is missing, for example before the teacher has generated the seed instructions.
  /// The same goes for a pipe or a device, which the file's reader reports.
  fileprivate func digest(_ fileDigests: FileDigestCache) throws -> String? {
    let lines: [String]
    switch contents {
    case .files(let paths):
      guard paths.allSatisfy({ fileSize($0) != nil }) else { return nil }
      lines = try paths.map { "\(try fileDigests.digest(ofFile: $0).hex) \(lastPart(of: $0))\n" }
    case .labeledImages(let labels):
      // Only an image's content and its class count, and not its name. One that cannot be read has
      // no label, and is reported when the labels are read.
      let pairs = concurrentMap(labels, chunk: 1) { record -> String? in
        (try? fileDigests.digest(ofFile: record.image)).map { "\($0.hex) \(record.label)\n" }
      }
      lines = Set(pairs.compactMap(\.self)).sorted()
    }
    return Digest(hashing: lines.joined().utf8).hex
  }
}

extension RunSettings {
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
