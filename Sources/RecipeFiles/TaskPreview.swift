import BlobStore
import CoordinatorRuntime
import Distillation
package import Domain
package import Endpoints
import Foundation
package import Logging
package import Settings
import Store
package import Tasks

/// Plans a task's run without starting it, so that the teacher can be tried on a few of its images.
/// The answers are stored in the run, which does not ask for them again.
package final class TaskPreview: Sendable {
  package let split: TaskSplit
  private let teacher: Digest
  private let ledger: TokenLedger
  /// How many requests may repeat an invalid answer.
  package let retriesMax: Int
  private let store: RunStore
  private let fileDigests: FileDigestCache

  /// - Parameter resultsFrom: as for `CoordinatorOptions`.
  /// - Precondition: the settings have a task.
  package init(_ settings: ClusterSettings, runFolder: String, resultsFrom: String?, log: Logger)
    throws
  {
    guard let task = settings.task else { preconditionFailure("a preview needs a task") }
    let io = TaskIO(task, in: settings)
    let preparation = try Preparation(settings, io: io, runFolder: runFolder, log: log)
    (store, fileDigests) = (preparation.store, preparation.fileDigests)
    if let resultsFrom { try store.inherit(from: resultsFrom, io, log) }
    teacher = try preparation.read().input.teacher
    split = try io.plan(in: store).split
    ledger = try TokenLedger(settings, store: store)
    retriesMax = try ledger.retriesLeft(settings)
  }

  package func close() { store.close() }

  package func content(of image: Digest) throws -> [UInt8] { try fileDigests.content(of: image) }

  /// The teacher's stored result for a request, whatever its `model`.
  package func result(of request: GenerationRequest) throws -> GenerationResult? {
    try store.results(for: [address(request)]).values.first
  }

  package func keep(_ result: GenerationResult, for request: GenerationRequest) throws {
    _ = try store.keep([address(request): result])
  }

  /// Adds what an endpoint was sent for these answers to the run's usage.
  package func count(_ usage: TokenUsage, answers: Int) throws {
    try ledger.add([(.teacher, usage)])
    try store.setValue(Fact.previewAnswers, store.previewAnswers() + answers)
  }

  private func address(_ request: GenerationRequest) -> Digest {
    var request = request
    request.model = teacher
    return Digest(of: .generation(request))
  }
}
