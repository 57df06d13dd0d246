import ComdBlobStore
import ComdCoordinatorCore
import ComdMessages
import ComdPlatform
import ComdStore

/// Gives requests to a coordinator's workers, and forgets each one once it is answered.
actor ClusterBackend: Backend {
  private struct Pending {
    /// The images that workers fetch from the user's files.
    var images: [Digest]
    var waiting: [CheckedContinuation<Reply, any Error>]
  }

  private static let predictions = JobArray("predictions", role: .student)
  private static let outlook = JobOutlook(toleratesFailures: true)

  private let cluster: any Cluster
  private let blobs: BlobFolder
  private let files: FileDigestCache
  /// The requests in flight, by their address.
  private var pending: [Digest: Pending] = [:]
  private var unsent: [LabeledRequest] = []
  private let hasUnsent = Signal()
  private var requestCount = 0
  /// The file of each image in flight, and the number of requests that show it.
  private var shown: [Digest: (path: String, requests: Int)] = [:]
  /// Why no request is answered any more.
  private var end: (any Error)?

  /// - Precondition: the cluster has entered a phase, and is not durable.
  init(_ cluster: any Cluster, _ run: OpenedRun) {
    self.cluster = cluster
    blobs = run.store.blobs
    files = run.fileDigests
  }

  /// Passes on requests and replies until it is cancelled.
  ///
  /// - Throws: `RunFailure` if no worker can use a model. Every waiting request then throws it too.
  func run() async throws {
    do {
      try await race(submitRequests, receiveReplies)
    } catch {
      end = error
      for waiting in pending.values.flatMap(\.waiting) { waiting.resume(throwing: error) }
      pending = [:]
      throw error
    }
  }

  /// It grows with the number of connected workers.
  var capacity: Int {
    get async { (try? await cluster.submit([], outlook: Self.outlook)) ?? 0 }
  }

  /// Waits, without a limit, until a worker has answered or `run` has ended. Equal requests in
  /// flight share one job. An image that is not a file stays in the coordinator's folder.
  ///
  /// - Throws: what ended `run`.
  func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    if let end { throw end }
    var paths: [Digest: String] = [:]
    for image in images {
      if image.path == nil { _ = try blobs.put(image.read()) }
      paths[image.digest] = image.path
    }
    let labeled = LabeledRequest(Self.predictions[requestCount], request)
    if pending[labeled.address] != nil {
      return try await withCheckedThrowingContinuation {
        pending[labeled.address]?.waiting.append($0)
      }
    }
    var held: [Digest] = []
    for (image, path) in paths {
      if shown[image] == nil, (try? files.digest(ofFile: path) { _ in image }) == nil {
        release(held)
        return Reply(.failure(.imageUnreadable(image, "its file was removed")))
      }
      shown[image, default: (path, 0)].requests += 1
      held.append(image)
    }
    requestCount += 1
    return try await withCheckedThrowingContinuation { waiting in
      pending[labeled.address] = Pending(images: held, waiting: [waiting])
      unsent.append(labeled)
      hasUnsent.raise()
    }
  }

  /// Requests that arrive together are submitted together.
  private func submitRequests() async throws {
    while true {
      await hasUnsent.wait()
      try Task.checkCancellation()
      let requests = unsent
      unsent = []
      _ = try await cluster.submit(requests, outlook: Self.outlook)
    }
  }

  private func receiveReplies() async throws {
    while true {
      for job in try await cluster.endedJobs() {
        guard let outcome = job.outcome, let ended = pending.removeValue(forKey: job.address) else {
          preconditionFailure("each job has an outcome, and a request that waits for it")
        }
        release(ended.images)
        for waiting in ended.waiting { waiting.resume(returning: Reply(outcome)) }
      }
    }
  }

  private func release(_ images: [Digest]) {
    for image in images {
      shown[image]?.requests -= 1
      guard let file = shown[image], file.requests == 0 else { continue }
      shown[image] = nil
      files.forget(file.path)
    }
  }
}
