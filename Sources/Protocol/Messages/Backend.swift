/// Answers requests with one model. Every command gets its answers through this interface.
///
/// - `LocalBackend` runs the model in this process.
/// - `ChatClient` asks an OpenAI-compatible endpoint.
/// - `ClusterBackend` gives the request to a coordinator's workers.
/// - `LedgerBackend` wraps any of them, and asks only what a ledger does not have.
///
/// Callers send many requests concurrently. A backend batches them, and makes those wait for which
/// it has no room.
public protocol Backend: Sendable {
  /// The number of concurrent requests that keeps the backend busy. It may change over time.
  var capacity: Int { get async }

  /// - Parameter images: every image that the request's prompt refers to.
  /// - Returns: the result, or a failure that concerns only this request, such as an unreadable
  ///   image.
  /// - Throws: `CancellationError`, or an error that other requests would run into as well.
  func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply
}

/// A backend's response to one request, and what it cost.
public struct Reply: Hashable, Sendable {
  public var outcome: JobOutcome
  /// The compute time and memory of a model in this process.
  public var cost: WorkCost?

  public init(_ outcome: JobOutcome, cost: WorkCost? = nil) {
    self.outcome = outcome
    self.cost = cost
  }
}

/// Counts what an endpoint is sent for one answer: retries, hedged requests and checks, too.
public protocol RequestMeter: Sendable {
  /// Counts a request before it is sent, as one whose tokens are unknown.
  ///
  /// - Throws: if it must not be sent.
  func reserve() async throws
  /// Replaces a reservation by what the request has cost, which may be nothing.
  func settle(_ usage: TokenUsage)
}

/// The meter that a `LedgerBackend` hands down to the `ChatClient` behind it.
@TaskLocal public var requestMeter: (any RequestMeter)?

/// An encoded image, such as a JPEG file. It is read only when a backend needs its pixels, so that
/// waiting requests take little memory.
public struct InputImage: Sendable {
  /// What error messages call the image.
  public var name: String
  /// SHA-256 of the encoded image, by which prompts refer to it.
  public var digest: Digest
  /// Nil unless the image is a file on this machine.
  public var path: String?
  public var read: @Sendable () throws -> [UInt8]

  public init(
    name: String, digest: Digest, path: String? = nil,
    read: @escaping @Sendable () throws -> [UInt8]
  ) {
    self.name = name
    self.digest = digest
    self.path = path
    self.read = read
  }
}

extension [InputImage] {
  /// - Precondition: the list has an image with this digest.
  public subscript(digest: Digest) -> InputImage {
    guard let image = first(where: { $0.digest == digest }) else {
      preconditionFailure("a request was sent without its image \(digest)")
    }
    return image
  }
}

extension Prompt {
  /// The prompt's images, from a content-addressed store.
  public func images(from read: @escaping @Sendable (Digest) throws -> [UInt8]) -> [InputImage] {
    images.map { digest in InputImage(name: digest.hex, digest: digest) { try read(digest) } }
  }
}
