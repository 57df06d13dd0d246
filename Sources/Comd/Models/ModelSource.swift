import ComdBlobStore
import ComdClients
import ComdCoordinatorRuntime
package import ComdFormats
package import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTaskRules
package import ComdTransformer
import Foundation

/// Where the files of a model are: in one folder or GGUF file, or in the folders of a PEFT adapter
/// and its base model. Users name a folder, a file or a Hugging Face Hub ID.
package struct ModelSource {
  /// The folder or GGUF file of the model; for an adapter, of its base model.
  private let base: String
  /// The Hub model that `base` belongs to.
  private let baseSnapshot: HubSnapshot?
  /// Nil also for an adapter in the folder of a whole model: `ModelFiles` finds that one.
  private(set) var adapter: (config: AdapterConfig, folder: String, name: String)?
  /// The Hub models among them, whose weights may still be missing.
  private(set) var snapshots: [HubSnapshot]
  private let device: Device

  /// - Parameters:
  ///   - hubName: nil if `path` is local.
  ///   - followsAdapter: false if other programs load the model, and so resolve an adapter.
  ///   - fetch: downloads the small files of a Hub model.
  init(
    _ path: String, _ hubName: HubName?, followsAdapter: Bool, on device: Device = .cpu,
    fetch: (HubName) throws -> HubSnapshot
  ) throws {
    self.device = device
    let snapshot = try hubName.map { try fetch($0) }
    let folder = snapshot?.folder ?? path
    // As in `transformers`, an adapter on the Hub is applied to the model that it names: weights in
    // the same repository usually have it merged in already.
    guard followsAdapter, let config = try AdapterConfig.find(in: folder),
      snapshot != nil || !config.isEmbedded
    else {
      base = folder
      baseSnapshot = snapshot
      snapshots = [snapshot].compactMap(\.self)
      return
    }
    func failure(_ problem: String) -> ComdError {
      .failed(
        "\(path) is a PEFT adapter, and \(problem); set base_model_name_or_path in its "
          + "adapter_config.json to the folder or the Hub ID of the model that it was trained on")
    }
    guard let name = config.base else { throw failure("it names no base model") }
    // PEFT resolves a relative path from the working directory, often the adapter's parent.
    let candidates = name.hasPrefix("/") ? [name] : [name, "\(folder)/../\(name)"]
    let local = candidates.first {
      FileManager.default.fileExists(atPath: $0 + "/config.json")
    }
    let pinned = name + (config.revision.map { "@" + $0 } ?? "")
    if let local {
      base = local
      baseSnapshot = nil
    } else if let id = HubName(pinned, exists: { _ in false }) {
      let found: HubSnapshot
      do {
        found = try fetch(id)
      } catch let error as HubError {
        throw ComdError.failed("the base model of the PEFT adapter \(path): \(error)")
      }
      base = found.folder
      baseSnapshot = found
    } else {
      throw failure("its base model '\(name)' is not a Hugging Face folder on this machine")
    }
    if FileManager.default.fileExists(atPath: base + "/" + AdapterConfig.fileName) {
      throw failure("so is its base model '\(name)'")
    }
    let folderName = URL(filePath: folder).standardizedFileURL.lastPathComponent
    adapter = (config: config, folder: folder, name: hubName?.name ?? folderName)
    snapshots = [snapshot, baseSnapshot].compactMap(\.self)
  }

  /// The path from which the model is loaded.
  ///
  /// For an adapter, this is a folder of links to the files of both models that exist by now. It is
  /// what `transformers` calls a model with an embedded adapter, and what workers receive.
  func path() throws -> String {
    guard let adapter else { return base }
    let ownFiles = [TaskCard.fileName, TrainedImages.inlineFileName, TrainedImages.idFileName]
      .map { adapter.folder + "/" + $0 }
    let paths =
      try adaptedFiles(adapter.config, in: adapter.folder) + ownFiles.filter { fileSize($0) != nil }
    return try linkedFolder(of: paths, named: adapter.name, in: "adapters")
  }

  private func adaptedFiles(_ config: AdapterConfig, in folder: String) throws -> [String] {
    guard device.usesTorch else {
      let weights = try FileManager.default.contentsOfDirectory(atPath: base)
        .filter { $0.hasSuffix(".safetensors") && $0 != AdapterConfig.weightsName }
      return try config.files(withBase: base) + weights.sorted().map { "\(base)/\($0)" }
    }
    // Files that belong together come from one folder, which is the adapter's if it has any.
    func group(of path: String) -> String? {
      let name = lastPart(of: path)
      if [AdapterConfig.fileName, AdapterConfig.weightsName].contains(name) { return "adapter" }
      if name.hasPrefix("comd_") { return "run" }
      guard isProcessorFile(name) else { return nil }
      if name.hasPrefix("chat_template") { return "template" }
      return name.hasSuffix("processor_config.json") ? "processor" : "tokenizer"
    }
    let own = try externalFiles(folder).filter { ![nil, "run"].contains(group(of: $0)) }
    let replaced = Set(own.map(group) + ["run"])
    return try own + externalFiles(base).filter { !replaced.contains(group(of: $0)) }
  }

  /// The name by which an adapter refers to this source's base model.
  var baseModel: ModelSettings.BaseModel {
    ModelSettings.BaseModel(
      name: baseSnapshot?.name.repository ?? URL(filePath: base).resolvingSymlinksInPath().path,
      revision: baseSnapshot?.commit)
  }

  /// Reads everything but the weights, so that none are downloaded for a model that cannot be used.
  /// - Throws: `FormatError` naming the architecture, quantization or option that is not supported.
  func checkSupport() throws {
    guard FileManager.default.fileExists(atPath: base + "/config.json") else { return }
    if case .vision = try ModelConfig(folder: base) { return }
    let folder = try path()
    _ = try ModelOutline(folder)
    if FileManager.default.fileExists(atPath: folder + "/tokenizer.json") {
      _ = try Tokenizer(folder: folder)
    }
  }

  /// Writes the PEFT adapter that turns this source's base model into `student`.
  package func saveAdapter(
    of student: Model, to folder: String, precision: TensorEncoding, _ reporter: Reporter
  ) throws {
    guard FileManager.default.fileExists(atPath: base + "/config.json"),
      try AdapterConfig.find(in: base) == nil
    else {
      throw ComdError.invalidInput(
        "\(base) cannot be the base model of a PEFT adapter: it must be a Hugging Face folder "
          + "without an adapter of its own")
    }
    let name = baseModel.name
    let rank = try student.save(
      adapter: folder, base: ModelFiles(base), name: name, revision: baseModel.revision,
      precision: precision)
    reporter.info("the adapter has rank \(rank), and its base model is \(name)")
  }
}

/// A model with dynamic resolution, limited to images of this many pixels squared: a folder of
/// links with another image processor. Nil if that limit changes nothing, or the model is a GGUF
/// file.
func limitedModel(
  _ path: String, toSide side: Int, trims: Bool = false, pads: Bool = false,
  on device: Device = .cpu
) throws -> String? {
  guard let processor = try? ImageProcessor.find(in: path) else { return nil }
  var limited = processor.limited(toSide: side) ?? processor
  if trims { limited.trims = true }
  if pads { limited.pads = true }
  if limited == processor { return nil }
  let section = "limited-\(side)\(trims ? "-trimmed" : "")\(pads ? "-padded" : "")"
  return try linkedModel(path, with: limited, in: section, on: device)
}

/// A model that reads images with this mapping: the model itself if it does so already, or else a
/// folder of links with another image processor.
///
/// - Throws: `ComdError.invalidInput` if the model has no image processor that could be changed.
func mappedModel(_ path: String, _ mapping: PixelMapping) throws -> String {
  guard var processor = try? ImageProcessor.find(in: path) else {
    if mapping == .standard { return path }
    throw ComdError.invalidInput(
      "\(path) has no preprocessor_config.json, which would say how its images are read. Convert a "
        + "GGUF file with `comd model convert`, or pass --pixel-range \(PixelRange.full) --alpha "
        + "blend to read images in the usual way")
  }
  if processor.pixelMapping == mapping { return path }
  processor.pixelMapping = mapping
  let section = "pixels-\(mapping.range)-\(mapping.alpha.rawValue)"
  return try linkedModel(path, with: processor, in: section)
}

/// The student that a run has started from, with the resolution and the pixel mapping that the run
/// has given it.
///
/// - Parameters:
///   - path: the same model as the user has it.
///   - digest: that of its manifest in the run.
package func initialStudent(_ path: String, as digest: Digest, inRun folder: String) throws
  -> String
{
  let run = RunExamples(runFolder: folder)
  let name = "preprocessor_config.json"
  let manifest = try ModelManifest(parsing: run.store.blobs.read(digest))
  guard let used = manifest.files.first(where: { $0.path == name })?.sha256,
    used != (try? Digest(ofFile: path + "/" + name))
  else { return path }
  guard let file = try run.file(of: used), used == (try? Digest(ofFile: file)),
    let processor = try ImageProcessor.find(
      in: URL(filePath: file).deletingLastPathComponent().path)
  else {
    throw ComdError.failed(
      "\(folder) reads images in another way than \(path), and its \(name) is no longer in the "
        + "cache. Resume the run once, which writes that file again")
  }
  return try linkedModel(path, with: processor, in: "processor-" + used.hex.prefix(16))
}

private func linkedModel(
  _ path: String, with processor: ImageProcessor, in section: String, on device: Device = .cpu
) throws -> String {
  let rewritten = ["preprocessor_config.json", "processor_config.json"]
  let kept = try modelFiles(at: path, on: device).filter { !rewritten.contains(lastPart(of: $0)) }
  let name = URL(filePath: path).lastPathComponent
  let usesTorch = device.usesTorch(forModelAt: path)
  let folder = try linkedFolder(of: kept, named: name, in: section + (usesTorch ? "-torch" : ""))
  if usesTorch { try copyProcessorSettings(from: path, to: folder) }
  // Written only if it differs: its date is a part of the model's identity in a fallback's ledger.
  if (try? ImageProcessor.find(in: folder)) != processor { try processor.save(folder: folder) }
  return folder
}

/// A folder of links to files, in a section of the user's cache. The same files get the same
/// folder, so that their digests and answers stay cached.
private func linkedFolder(of paths: [String], named name: String, in section: String) throws
  -> String
{
  let here = FileManager.default.currentDirectoryPath
  let files = paths.map { $0.hasPrefix("/") ? $0 : "\(here)/\($0)" }
  let variables = ProcessInfo.processInfo.environment.filter { $0.value.hasPrefix("/") }
  let cache = variables["XDG_CACHE_HOME"] ?? "\(variables["HOME"] ?? NSHomeDirectory())/.cache"
  let key = Digest(hashing: files.joined(separator: "\0").utf8).hex.prefix(32)
  let folder = "\(cache)/comd/\(section)/\(key)/\(name)"
  do {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    for file in files {
      let link = folder + "/" + URL(filePath: file).lastPathComponent
      guard symlink(file, link) == 0 || errno == EEXIST else {
        throw POSIXError(POSIXErrorCode(rawValue: errno) ?? .EIO)
      }
    }
  } catch {
    throw ComdError.failed(
      "the files of \(name) cannot be linked in \(folder) (\(error.localizedDescription)); set "
        + "XDG_CACHE_HOME to a writable folder")
  }
  return folder
}

// MARK: - Downloads

extension ModelSource {
  /// The local path of a model. A Hub model is downloaded first, unless it is cached.
  ///
  /// - Parameter weights: false if only the config and the tokenizer are needed.
  package static func path(
    of model: String, weights: Bool = true, on device: Device = .cpu, _ reporter: Reporter
  ) throws -> String {
    try ModelSource(model, weights: weights, on: device, reporter).path()
  }

  /// Downloads what is missing. The weights come last, unless the small files show that the model
  /// is not supported.
  package init(
    _ model: String, weights: Bool = true, on device: Device = .cpu, _ reporter: Reporter
  ) throws {
    let files = FileManager.default
    if hubName(model) == nil, !files.fileExists(atPath: model) {
      throw ComdError.invalidInput("there is no file or folder '\(model)'")
    }
    if files.fileExists(atPath: model + "/run.sqlite"),
      !files.fileExists(atPath: model + "/config.json")
    {
      throw ComdError.invalidInput("'\(model)' is a run's folder; its model is \(model)/student")
    }
    try self.init(model, hubName(model), followsAdapter: true, on: device) {
      try HubSnapshot.fetchMetadata(of: $0, isWhole: device.usesTorch, reporter)
    }
    guard weights else { return }
    if !device.usesTorch, snapshots.contains(where: { $0.missingBytes > 0 }) { try checkSupport() }
    for snapshot in snapshots { try snapshot.fetchWeights(reporter) }
  }
}

package func hubName(_ model: String) -> HubName? {
  HubName(model) { FileManager.default.fileExists(atPath: $0) }
}

extension HubSnapshot {
  static func fetchMetadata(of name: HubName, isWhole: Bool = false, _ reporter: Reporter) throws
    -> HubSnapshot
  {
    let hub = ModelHub(environment: ProcessInfo.processInfo.environment) { reporter.warning($0) }
    let snapshot = try hub.snapshot(of: name, isWhole: isWhole)
    try snapshot.fetch(weights: false, onWait: reporter.waiting)
    return snapshot
  }

  func fetchWeights(_ reporter: Reporter) throws {
    let bytes = missingBytes
    let megabyte = 1_000_000
    let total = (bytes + megabyte - 1) / megabyte
    let progress = reporter.progress(
      "fetching \(name.owner)/\(name.name)", unit: "MB", total: total)
    var done = 0
    try fetch(onWait: reporter.waiting) { count in
      done += count
      let hasCompletedMegabyte = done % megabyte < count
      if hasCompletedMegabyte { progress.update(done / megabyte) }
    }
    if bytes > 0 { progress.finish(total) }
  }
}

extension Reporter {
  fileprivate func waiting(for file: String) {
    info("another process is fetching \(file); waiting for it to finish")
  }
}
