import ComdBasics
import ComdBlobStore
import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdSettings
import ComdStore
import Foundation

extension RunStore {
  /// The files of a student as its user gets them.
  ///
  /// Workers know the base model of an adapter by its digest. PEFT needs its name instead, and the
  /// processor that the student was trained with, which may have another resolution.
  ///
  /// - Parameter initial: the student with which the run has started.
  func publishedManifest(of student: Digest, from initial: ModelSettings) throws -> ModelManifest {
    let stored = try manifest(of: student)
    guard stored.base != nil else { return stored }
    guard let base = initial.baseModel,
      let config = stored.files.first(where: { $0.path == AdapterConfig.fileName }),
      case .object(let members) = try JSONParser.parse(blobs.read(config.sha256), .strict)
    else { throw ManifestError.path(AdapterConfig.fileName, reason: "is missing or invalid") }
    try AdapterConfig.check(file: blobs.path(config.sha256))

    let named: [(String, JSONValue)] = [
      ("base_model_name_or_path", .string(base.name)),
      ("revision", base.revision.map(JSONValue.string) ?? .null),
    ]
    let others = members.map { ($0.name, $0.value) }.filter { name, _ in
      !named.contains { $0.0 == name }
    }
    var files = [AdapterConfig.fileName: JSONValue.members(named + others).encoded(indented: true)]
    for path in try externalFiles(initial.path) where isProcessorFile(lastPart(of: path)) {
      files[lastPart(of: path)] = Array(try Data(contentsOf: URL(filePath: path)))
    }
    let weights = stored.files.filter { $0.path == AdapterConfig.weightsName }
    return try adding(files, to: ModelManifest(files: weights))
  }
}

/// Whether a file of a model belongs to its tokenizer, its chat template or its image processor.
package func isProcessorFile(_ name: String) -> Bool {
  let beginnings = ["tokenizer", "chat_template", "special_tokens", "added_tokens"]
  return beginnings.contains(where: name.hasPrefix) || name.hasSuffix("processor_config.json")
    || ["vocab.json", "merges.txt"].contains(name)
}
