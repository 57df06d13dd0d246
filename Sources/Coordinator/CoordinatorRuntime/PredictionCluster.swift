import BlobStore
import ChatTemplates
import CoordinatorCore
import Distillation
package import Domain
import Executors
import Foundation
package import Logging
package import PromptEncoding
package import Settings
import Store
import Transport

/// A coordinator that has its workers answer one prompt about any number of images.
///
/// It stores nothing and forgets an image once it is answered: the caller writes the answers, and
/// resumes from them.
package actor PredictionCluster {
  /// The run cannot continue, for example because no worker can load the model.
  private struct Aborted: Error, CustomStringConvertible { var description: String }

  private struct Pending {
    /// Nil for an image that is not a user's file.
    var file: String?
    var image: Digest
    var waiting: [CheckedContinuation<JobOutcome, any Error>] = []
  }

  package nonisolated let model: Digest
  private let store: RunStore
  private let files: FileDigestCache
  private let control: MessageServer
  private let bulk: MessageServer
  private let loop: ClusterLoop
  private let blobServer: BlobServer
  private let keys: KeyUpdates
  private let requests: AsyncStream<Request>
  /// By the number of their request. Copies of an image that is in flight wait for the same one.
  private var pending: [Int: Pending] = [:]
  private var numbers: [Digest: Int] = [:]
  private var submitted = 0
  private var isOver = false

  /// The control and bulk endpoints, for workers on this machine.
  package nonisolated var endpoints: (control: String, bulk: String) {
    (local(control.endpoint), local(bulk.endpoint))
  }

  /// Hashes the model and starts to listen.
  ///
  /// - Parameters:
  ///   - folder: a new folder for temporary files.
  ///   - keysFolder: written by `KeyRing.make`.
  package init(
    _ model: CheckedModel, at addresses: CoordinatorSettings,
    keysFolder: String,
    folder: String, log: Logger
  ) throws {
    let (store, folder) = (try RunStore(folder: folder), RunFolder(path: folder))
    let files = FileDigestCache(path: folder.fileDigests, blobs: store.blobs)
    (self.store, self.files) = (store, files)
    self.model = try store.blobs.put(files.manifest(of: model.paths, in: folder).canonicalBytes)
    let ring = try KeyRing(reading: keysFolder)
    let allowList = AllowList(ring.allowList(without: ring.revoked))
    let security = ServerSecurity.curve(ring.keys, allowList)
    control = try MessageServer(endpoint: addresses.control.zeroMQ, security: security)
    bulk = try MessageServer(endpoint: addresses.bulk.zeroMQ, security: security, limits: .bulk)
    log.info("waiting for workers: control \(control.endpoint), bulk \(bulk.endpoint)")
    let (requests, inbox) = AsyncStream<Request>.makeStream()
    let machine = RunMachine(
      predictingWith: try RunSettings(
        predicting: TaskPrompt(
          text: "", form: .text, maxTokens: 1, template: .plain, precision: .f32)),
      firstJob: Int64(Date().timeIntervalSince1970) << 16, address: { Digest(of: $0) }, at: .zero)
    let loop = ClusterLoop(
      machine: machine, store: store, control: control, requests: inbox, log: log)
    (self.requests, self.loop) = (requests, loop)
    blobServer = BlobServer(
      server: bulk, blobs: store.blobs, uploads: store.uploads, uploadBytesMax: { 0 },
      fileDigests: files, chunkLists: ChunkLists(folder: folder.chunks), log: log,
      onComplaint: { await loop.drop($0, of: $1) })
    let revoked = RevokedWorkers(store: store)
    for worker in ring.revoked.sorted() { try revoked.add(worker) }
    keys = KeyUpdates(
      ring, allowList: allowList, revoked: revoked, control: control, loop: loop, blobs: blobServer,
      log: log)
  }

  /// Serves the workers until it is cancelled.
  ///
  /// - Throws: if no worker can use the model.
  package func run() async throws {
    let (control, loop) = (control, loop)
    var failure: (any Error)?
    do {
      try await race(
        blobServer.run, keys.watch, deliver,
        {
          while case let events = await control.events.nextBatch(max: 256), !events.isEmpty {
            try await loop.receive(events)
          }
        },
        {
          while true {
            try await Task.sleep(for: Timing().tickEvery)
            try await loop.tick()
          }
        })
    } catch {
      failure = error
    }
    isOver = true
    for waiting in pending.values.flatMap(\.waiting) {
      waiting.resume(throwing: failure ?? CancellationError())
    }
    pending = [:]
    await control.close()
    await bulk.close()
    store.close()
    if let failure { throw failure }
  }

  /// The number of jobs that the connected workers should have waiting, to stay busy.
  package func demand() async -> Int {
    4 * Limits().heldJobsMax * (await loop.status().workers.count)
  }

  /// Waits, without a limit, until a worker has answered or `run` has ended.
  ///
  /// - Parameter file: where the image is.
  /// - Throws: what ended `run`.
  package func answer(_ request: GenerationRequest, _ image: Digest, file: String?) async throws
    -> JobOutcome
  {
    if isOver { throw CancellationError() }
    let number = numbers[image] ?? submitted
    if numbers[image] == nil {
      if let file, (try? files.digest(ofFile: file) { _ in image }) == nil {
        return .failure(.imageUnreadable(image, "its file was removed"))
      }
      submitted += 1
      (numbers[image], pending[number]) = (number, Pending(file: file, image: image))
      // A task of its own: this call has to be waiting before the answer can arrive.
      let event = Event.submitted(request, number: number)
      Task { [loop] in try await loop.handle(event) }
    }
    return try await withCheckedThrowingContinuation { pending[number]?.waiting.append($0) }
  }

  private func deliver() async throws {
    for await request in requests {
      if case .fail(let failure) = request { throw Aborted(description: "\(failure)") }
      guard case .deliver(let number, let outcome) = request,
        let ended = pending.removeValue(forKey: number)
      else { continue }
      numbers[ended.image] = nil
      if let file = ended.file { files.forget(file) }
      for waiting in ended.waiting { waiting.resume(returning: outcome) }
    }
  }
}

extension RunSettings {
  fileprivate init(predicting prompt: TaskPrompt) throws {
    let sampling = RoleSampling(temperature: 0, maxTokens: prompt.maxTokens)
    let recipe = TrainingRecipe(learningRate: 0, trained: .projector, seed: 0)
    // An image that cannot be decoded should not be tried six times.
    var limits = Limits()
    limits.failuresMax = 2
    self.init(
      run: "predict", prompts: try PromptSet(), teacherTemplate: prompt.template,
      studentTemplate: prompt.template, teacher: sampling, student: sampling, judge: sampling,
      augmentor: sampling, pretrain: recipe, finetune: recipe, reuse: false, limits: limits)
  }
}
extension PredictionCluster: Backend {
  package var capacity: Int { get async { await demand() } }
  package func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    if images[0].path == nil { _ = try store.blobs.put(images[0].read()) }
    return Reply(try await answer(request, images[0].digest, file: images[0].path))
  }
}
