package import ComdBackends
import ComdBlobStore
import ComdChat
import ComdCoordinatorRuntime
package import ComdFormats
package import ComdMessages
import ComdPlatform
package import ComdSettings
import ComdStore
import Foundation
import Logging

extension Preparation {
  /// Opens a model, checks its weights once, and stores the manifest of the files that workers need
  /// as a blob.
  ///
  /// - Returns: the model, and the digest of the manifest. A model that only external engines and
  ///   trainers load may have any architecture, and is not opened.
  package func model(
    _ model: ModelSettings, _ role: ModelRole
  ) throws -> (CheckedModel?, Digest) {
    let key = "models.\(role.rawValue)"
    let path = model.path
    let checked: CheckedModel?
    let paths: [String]
    do {
      checked = settings.isExternal(role) ? nil : try CheckedModel(path, model.chatTemplate)
      paths = try checked?.paths ?? externalFiles(path)
    } catch {
      throw PreparationError.model(path: key, what: "\(error)")
    }
    progress.begin("hashing the \(role.rawValue)", unit: "files", total: paths.count)
    defer { progress.end() }
    do {
      let manifest = try manifest(ofModelFiles: paths)
      let digest = try store.blobs.put(manifest.canonicalBytes)
      try store.pin(digest, as: role.rawValue, at: path)
      if let checked { try checkWeights(checked, role.rawValue, digest) }
      try fileDigests.save()
      return (checked, digest)
    } catch let error as FormatError {
      throw PreparationError.model(path: key, what: "\(error)")
    }
  }

  /// The digest of all files of a classifier's encoder, with its text tower and its tokenizer.
  package func digest(ofEncoderAt path: String) throws -> Digest {
    let weights = try TensorStore(folder: path).files
    let metadata = modelMetadataFiles.map { path + "/" + $0 }.filter { fileSize($0) != nil }
    let paths = weights + metadata
    progress.begin("hashing the encoder", unit: "files", total: paths.count)
    defer { progress.end() }
    let digest = try manifest(ofModelFiles: paths).digest
    try fileDigests.save()
    return digest
  }

  /// Hashes the files of a model.
  ///
  /// The Hugging Face cache names a large file after its SHA-256, so damage to it shows here.
  private func manifest(ofModelFiles paths: [String]) throws -> ModelManifest {
    let manifest = try fileDigests.manifest(of: paths, in: folder) { [progress] in progress.add(1) }
    for path in paths {
      let file = URL(filePath: path).resolvingSymlinksInPath()
      guard file.deletingLastPathComponent().lastPathComponent == "blobs",
        let expected = Digest(hex: file.lastPathComponent),
        try fileDigests.digest(ofFile: path) != expected
      else { continue }
      throw PreparationError.model(
        path: path,
        what: """
          it has been damaged or edited since it was downloaded. To download it again, delete \
          \(file.path). To use it as it is, copy the model's folder with `cp -rL`, and name the copy
          """)
    }
    return manifest
  }

  /// Stores a model that the run makes itself, for workers to fetch.
  ///
  /// - Parameters:
  ///   - pin: a name under which a resumed run has to make the same model, and where it is from.
  ///   - save: writes the model into a folder.
  package func publish(pinned pin: (name: String, path: String)?, _ save: (String) throws -> Void)
    throws -> Digest
  {
    let scratch = folder.path + "/model.new"
    try? FileManager.default.removeItem(atPath: scratch)
    defer { try? FileManager.default.removeItem(atPath: scratch) }
    try save(scratch)
    let manifest = try ModelManifest(scanning: scratch) { try store.blobs.put(file: $0) }
    if let pin { try store.pin(manifest.digest, as: pin.name, at: pin.path) }
    return try store.blobs.put(manifest.canonicalBytes)
  }

  /// Checks a model's weights, unless a model with this digest has passed before.
  private func checkWeights(_ model: CheckedModel, _ role: String, _ digest: Digest) throws {
    let fact = Fact.checkedModel(digest)
    if try store.fact(fact) != nil { return }
    progress.begin("checking the \(role)'s weights", unit: "parameters")
    try model.checkWeights { done, all in progress.update(done, of: all) }
    progress.end()
    try store.setFact(fact, "good")
  }
}

/// The files of a model for an engine other than the native one. Omits hidden files and, if there
/// are safetensors, weights in other formats.
package func externalFiles(_ path: String) throws(FormatError) -> [String] {
  let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
  if names.isEmpty {
    let parts = GGUFFile.parts(of: path)
    let lost =
      path.hasSuffix("/")
      ? path : parts.first { !FileManager.default.isReadableFile(atPath: $0) }
    guard let lost else { return parts }
    throw FormatError(
      file: lost, subject: "model", problem: .missing, expected: "a folder with files, or a file",
      remedy: "check the path")
  }
  let hasSafetensors = names.contains { $0.hasSuffix(".safetensors") }
  let others = [".bin", ".pt", ".pth", ".gguf", ".h5", ".msgpack", ".onnx"]
  return names.sorted().filter { name in
    var isFolder: ObjCBool = false
    return !name.hasPrefix(".") && !(hasSafetensors && others.contains(where: name.hasSuffix))
      && FileManager.default.fileExists(atPath: path + "/" + name, isDirectory: &isFolder)
      && !isFolder.boolValue
  }.map { path + "/" + $0 }
}
