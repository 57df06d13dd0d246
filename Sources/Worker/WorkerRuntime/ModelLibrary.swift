import ComdBlobStore
import ComdFormats
import ComdKernels
import ComdMessages
import ComdPlatform
import ComdTransformer
import Foundation

/// The models of a worker: downloaded, laid out as folders, loaded when first used.
///
/// A model's digest is that of its manifest, so the files under a digest never change. The library
/// has its own thread, as it reads and hashes gigabytes.
actor ModelLibrary {
  private let executor = ThreadExecutor(label: "models")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private let blobs: BlobClient
  private var cache: BlobCache { blobs.cache }
  private let folder: String
  private let features: FeatureFiles?
  /// Most recently used last.
  private var loaded: [(digest: Digest, precision: Precision?, model: Model)] = []
  private let loadedMax: Int
  /// Keep the files of the most recently requested models on disk.
  private var pins: [(digest: Digest, pin: BlobCache.Pin)] = []

  init(blobs: BlobClient, folder: String, features: FeatureFiles? = nil, loadedMax: Int = 2) {
    self.blobs = blobs
    self.folder = folder
    self.features = features
    self.loadedMax = loadedMax
  }

  /// Models whose files are all here, in digest order.
  var onDisk: [Digest] {
    let names = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
    return names.compactMap { Digest(hex: $0) }.sorted().filter { model in
      guard let manifest = try? ModelManifest(parsing: cache.folder.read(model)) else {
        return false
      }
      return manifest.files.allSatisfy { cache.size($0.sha256) == $0.size }
    }
  }

  /// The model, from memory, disk or network. All callers share it, so it must not be changed.
  func model(_ digest: Digest, for purpose: ModelPurpose) async throws -> Model {
    let precision: Precision? =
      switch purpose {
      case .anything: nil
      case .generation(let precision, _): precision
      }
    func place() -> Int? {
      loaded.firstIndex { $0.digest == digest && $0.precision == precision }
    }
    if let place = place() {
      let entry = loaded.remove(at: place)
      loaded.append(entry)
      return entry.model
    }
    let path = try await path(of: digest)
    let model = try Model.load(path, for: purpose, towerCache: features)
    if place() != nil { return model }
    loaded.append((digest, precision, model))
    if loaded.count > loadedMax { loaded.removeFirst() }
    return model
  }

  /// A private copy of the model, for a training run that modifies its parameters. The inference
  /// copy is unloaded to make room.
  func student(_ digest: Digest, _ arguments: TrainingArguments, on compute: Compute) async throws
    -> Model
  {
    loaded.removeAll { $0.digest == digest }
    let isFrozen =
      arguments.inferencePrecision != .f32 && !arguments.trained.includesVision
    return try Model.load(
      try await path(of: digest), adapters: arguments.adapters, seed: arguments.seed,
      towerCache: features,
      frozenTower: isFrozen ? .generation(arguments.inferencePrecision, on: compute) : .anything,
      frozenDecoder: arguments.freezesLanguageModel ? (arguments.precision, compute) : nil)
  }

  /// The sizes of a model. The files of one that is in memory are not read again for this.
  func outline(of served: ServedModel) async throws -> ModelOutline {
    let isLoaded = loaded.contains { $0.digest == served.digest }
    let path = try await path(of: served.digest, verifying: !isLoaded)
    return try ModelOutline(path, served.precision)
  }

  /// The path of a model: its folder or, for GGUF, the first file of its language model.
  ///
  /// - Parameter verifying: whether cached files are compared with their digests.
  func path(of digest: Digest, verifying: Bool = true) async throws -> String {
    let place = folder + "/" + digest.hex
    let manifest = try await includingBase(manifest(digest))
    pins.removeAll { $0.digest == digest }
    pins.append((digest, cache.pin([digest] + manifest.files.map(\.sha256))))
    if pins.count > loadedMax { pins.removeFirst() }
    for file in manifest.files {
      if verifying { cache.verify(file.sha256) }
      try await blobs.fetch(file.sha256)
    }
    try cache.folder.materialize(manifest, at: place, as: .references)
    if let first = manifest.files.first, manifest.files.allSatisfy({ $0.path.hasSuffix(".gguf") }) {
      return place + "/" + (manifest.files.first { !$0.path.hasPrefix("mmproj") } ?? first).path
    }
    return place
  }

  /// What an adapter of this model has as its file `ModelManifest.baseFileName`.
  func baseManifest(of model: Digest) async throws -> [UInt8] {
    try await blobs.bytes(of: manifest(model).base ?? model)
  }

  /// Adds the files of an adapter's base model, which has no base of its own.
  private func includingBase(_ adapter: ModelManifest) async throws -> ModelManifest {
    guard let base = adapter.base else { return adapter }
    let own = Set(adapter.files.map(\.path))
    // Another worker has written it.
    let allowed = [AdapterConfig.fileName, AdapterConfig.weightsName, ModelManifest.baseFileName]
    if let other = own.subtracting(allowed).min() {
      throw JobFailure.modelUnusable(adapter.digest, "\(other) is not a file of an adapter")
    }
    let inherited = try await manifest(base).files.filter { !own.contains($0.path) }
    return try ModelManifest(files: adapter.files + inherited)
  }

  private func manifest(_ digest: Digest) async throws -> ModelManifest {
    let bytes = try await blobs.bytes(of: digest)
    do {
      return try ModelManifest(parsing: bytes)
    } catch {
      throw BlobTransferError.manifest(digest, "\(error)")
    }
  }

  /// The bytes of an image file, downloaded on a cache miss.
  func image(_ digest: Digest) async throws -> [UInt8] { try await blobs.bytes(of: digest) }

  /// Fetches all missing images at once. Errors are ignored here: `image` reports them.
  func fetchImages(_ images: [Digest]) async {
    await withTaskGroup { group in
      for image in Set(images).sorted() where !cache.has(image) {
        group.addTask { try? await self.blobs.fetch(image) }
      }
    }
  }

  /// Puts a saved model folder into the cache, uploads it and returns its digest.
  func publish(folder saved: String) async throws -> Digest {
    var pins: [BlobCache.Pin] = []
    defer { withExtendedLifetime(pins) {} }
    let manifest = try ModelManifest(scanning: saved) { file in
      let blob = try cache.put(file: file)
      pins.append(cache.pin([blob]))
      return blob
    }
    pins.append(cache.pin([manifest.digest]))
    for file in manifest.files { try await blobs.upload(file.sha256) }
    let digest = try cache.put(manifest.canonicalBytes)
    try await blobs.upload(digest)
    return digest
  }
}
