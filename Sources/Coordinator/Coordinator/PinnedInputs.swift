import Domain
import Foundation
import Hashing
import Settings
import Store

// A run is bound to what it read when it began. Whatever has changed since is named, and the run
// does not go on until it is as it was: answers to old and new questions would be mixed otherwise.

extension RunStore {
  /// Binds the folder to these settings, and to the contents of the files of questions, captions
  /// and prompts that they name. All may change until the run begins.
  ///
  /// - Throws: `PreparationError.otherInputs` when the run was begun with others.
  func pin(
    _ settings: ClusterSettings, in folder: RunFolder, _ fileDigests: FileDigestCache
  ) throws {
    let files = settings.inputFiles
    var now = settings.methodDigests
    for input in files { now[input.key] = try input.digest(fileDigests) }
    var changed: [String] = []
    if let stored = try fact(Fact.method) {
      let before = try? JSONDecoder().decode([String: String].self, from: Data(stored.utf8))
      // A file that is not there has no key.
      let keys = before.map { before in
        before.keys.filter { now[$0] != nil && before[$0] != now[$0] }.sorted()
      }
      let names = Dictionary(files.map { ($0.key, "other \($0.name)") }) { $1 }
      let other = (keys ?? ["models", "data", "method"]).filter { names[$0] == nil }
      if !other.isEmpty { changed.append("other settings under \(other.joined(separator: ", "))") }
      changed += (keys ?? []).compactMap { names[$0] }
      if keys != nil { now.merge(before ?? [:]) { new, _ in new } }
    }
    if !changed.isEmpty {
      guard try phase() == .preparing else {
        throw PreparationError.otherInputs(folder: folder.path, changed: changed)
      }
      // The lists of skipped records are about the old inputs.
      try? FileManager.default.removeItem(atPath: folder.skipped)
    }
    try setFact(Fact.method, String(decoding: JSONEncoder().encode(now), as: UTF8.self))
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

/// Files of the user whose contents a run's results depend on, besides models and pictures.
struct InputFiles {
  /// Among the keys of `ClusterSettings.methodDigests`.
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

  /// Nil if a file is not there, as before the teacher has written the questions.
  fileprivate func digest(_ fileDigests: FileDigestCache) throws -> String? {
    guard paths.allSatisfy({ FileManager.default.fileExists(atPath: $0) }) else { return nil }
    let lines = try paths.map { "\(try fileDigests.digest(ofFile: $0).hex) \(lastPart(of: $0))\n" }
    return Digest(hashing: lines.joined().utf8).hex
  }
}

extension ClusterSettings {
  fileprivate var inputFiles: [InputFiles] {
    let files = [
      InputFiles("data.instructions", "questions", data.instructions),
      data.captions.map { InputFiles("data.captions", "captions", $0) },
      data.conversations.map { InputFiles("data.conversations", "dialogues", $0) },
      prompts.map { InputFiles("prompts", "prompts", $0, endings: [".txt"]) },
    ]
    return files.compactMap(\.self)
      + zip(evaluate, evaluationTitles).map { set, title in
        InputFiles(
          "evaluate.\(title)", "questions", set.path, endings: [".json", ".jsonl", ".tsv"])
      }
  }
}
