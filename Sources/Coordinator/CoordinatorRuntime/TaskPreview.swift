import BlobStore
import CoordinatorCore
import Datasets
package import Domain
import Foundation
package import Logging
package import Settings
package import Store
package import Tasks

/// Plans a task's run without starting it, so that the teacher can be tried on a few of its images.
/// The answers are stored in the run, which does not ask for them again.
package final class TaskPreview: Sendable {
  package let split: TaskSplit
  /// The teacher's identity in requests.
  package let teacher: Digest
  /// How many requests may repeat an invalid answer.
  package let retriesMax: Int
  private let store: RunStore
  private let fileDigests: FileDigestCache

  /// - Parameter resultsFrom: as for `CoordinatorOptions`.
  /// - Precondition: the settings have a task.
  package init(_ settings: ClusterSettings, runFolder: String, resultsFrom: String?, log: Logger)
    throws
  {
    let folder = RunFolder(path: runFolder)
    store = try RunStore(folder: runFolder)
    fileDigests = FileDigestCache(path: folder.fileDigests, blobs: store.blobs)
    try store.pin(settings, in: folder, fileDigests)
    if let resultsFrom { try store.inherit(from: resultsFrom, log) }
    let progress = PreparationProgress()
    let images = ImageFolder(settings.data.images, roots: settings.reading.imageRoots)
    let prepared = try Preparation(
      settings: settings, run: RunSettings(settings, kernelSet: nil), store: store,
      reader: RecordReader(fileDigests: fileDigests, folder: images, progress: progress),
      folder: folder, progress: progress, log: log
    ).read()
    guard let plan: TaskPlan = try store.largeValue(Fact.task) else {
      preconditionFailure("a preview needs a task")
    }
    (split, teacher) = (plan.split, prepared.input.teacher)
    retriesMax = try Budget(settings, store: store).retriesLeft()
  }

  package var ledger: Ledger { store.ledger }

  package func close() { store.close() }

  package func content(of image: Digest) throws -> [UInt8] { try fileDigests.content(of: image) }
}
