import Domain
import Executors
import Formats
import Kernels
import PromptEncoding
import WireFormat
import Transformer

/// Runs inference with continuous batching, on its own thread. Assignments that share a model join
/// and leave the batch between tokens; decoding continues while a new one's images are fetched.
actor GenerationEngine: JobEngine {
  private let executor = ThreadExecutor(label: "generation")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private struct Current {
    var served: ServedModel
    var model: Model
    var generator: Generator
    var encoder: PromptEncoder
  }

  private let library: ModelLibrary
  private let compute: Compute
  private let limits: GenerationLimits
  /// Nil: the memory that is available when a model is loaded.
  private let memoryBytes: Int?
  private var current: Current?
  /// Running assignments, by the generator's id.
  private var assignments: [Int: Assignment] = [:]
  private var nextID = 0

  init(
    library: ModelLibrary, compute: Compute, limits: GenerationLimits = GenerationLimits(),
    memoryBytes: Int? = nil
  ) {
    self.library = library
    self.compute = compute
    self.limits = limits
    self.memoryBytes = memoryBytes
  }

  /// Loads a model if necessary. Assignments of another model are dropped.
  /// - Returns: why the model cannot be used; nil if it can.
  func use(_ served: ServedModel) async -> JobFailure? {
    if current?.served == served { return nil }
    current = nil
    assignments.removeAll()
    do {
      let precision = served.precision
      let outline = try ModelOutline(try await library.path(of: served.digest), precision)
      let fitting = try outline.fitting(
        limits, into: memoryBytes ?? availableMemoryBytes(), on: compute)
      let loaded = try await library.model(
        served.digest, for: .generation(precision, on: compute))
      current = Current(
        served: served, model: loaded,
        generator: Generator(model: loaded, compute: compute, limits: fitting),
        encoder: try PromptEncoder(loaded))
      return nil
    } catch {
      return JobFailure(error, model: served.digest)
    }
  }

  /// Adds assignments to the batch; `step` reports them when they end. Assignments that are passed
  /// together start together, so that passes are few and large.
  /// - Returns: failure reports for those that cannot be run.
  func take(_ taken: [Assignment]) async -> [JobReport] {
    var read: [(assignment: Assignment, input: GenerationInput)] = []
    var failed: [JobReport] = []
    func fail(_ assignment: Assignment, _ error: any Error) {
      failed.append(
        JobReport(assignment, .failure(JobFailure(error, model: assignment.request.model))))
    }
    await library.fetchImages(taken.flatMap(\.request.images))
    for assignment in taken {
      do {
        read.append((assignment, try await input(assignment.request)))
      } catch {
        fail(assignment, error)
      }
    }
    // No `await` from here on, so no step runs in between.
    for (assignment, input) in read {
      guard let current, current.served == assignment.request.served else {
        preconditionFailure("the assignment's model is not loaded")
      }
      do {
        try current.generator.admit(input, id: nextID)
        assignments[nextID] = assignment
        nextID += 1
      } catch {
        fail(assignment, error)
      }
    }
    return failed
  }

  /// Generates the next token of each assignment.
  /// - Returns: the reports of assignments that ended, and whether others are still running.
  func step() -> (reports: [JobReport], continues: Bool) {
    guard let current else { return ([], false) }
    let reports = current.generator.step().compactMap { id, result, cost -> JobReport? in
      guard let assignment = assignments.removeValue(forKey: id) else { return nil }
      switch result {
      case .success(let answer):
        let form = assignment.request.generation?.form ?? .text
        var cost = cost.withPeak(current.served.precision, threads: compute.threads)
        cost.peakBytes = current.generator.peakBytes
        return JobReport(
          assignment, .success(current.encoder.result(of: answer, form: form)), cost: cost)
      case .failure(let error):
        return JobReport(
          assignment, .failure(JobFailure(error, model: assignment.request.model)))
      }
    }
    return (reports, current.generator.activeCount > 0)
  }

  /// Cancels jobs that are no longer wanted. Unknown jobs are ignored.
  func drop(_ jobs: [JobID]) {
    let unwanted = Set(jobs)
    for (id, assignment) in assignments where unwanted.contains(assignment.job) {
      current?.generator.cancel(id)
      assignments[id] = nil
    }
  }

  private func input(_ request: JobRequest) async throws -> GenerationInput {
    guard let (encoder, model) = current.map({ ($0.encoder, $0.model) }),
      let request = request.generation
    else { preconditionFailure("a model must be loaded before its assignments are read") }
    var shown: [Digest: ModelImage] = [:]
    for digest in request.prompt.images where shown[digest] == nil {
      shown[digest] = try await image(digest, of: model)
    }
    return try encoder.input(request.prompt, request.sampling, form: request.form) { digest in
      guard let image = shown[digest] else { preconditionFailure("not in the prompt: \(digest)") }
      return image
    }
  }

  /// An image that is decoded only if its features are not cached.
  private func image(_ digest: Digest, of model: Model) async throws -> ModelImage {
    guard let processor = model.imageProcessor else { throw PromptEncoder.Mismatch.noVision }
    let bytes: [UInt8]
    do {
      bytes = try await library.image(digest)
    } catch BlobTransferError.refused(_, .unknownBlob) {
      // No worker can fetch it: its file was changed or removed.
      throw ImageError.unreadable(digest, "its file was changed or removed")
    } catch {
      throw ImageError.unavailable(digest, "\(error)")
    }
    return ModelImage(key: digest.hex) {
      do {
        return try processor.pixelValues(bytes, name: digest.hex)
      } catch {
        throw ImageError.unreadable(digest, "\(error)")
      }
    }
  }
}
