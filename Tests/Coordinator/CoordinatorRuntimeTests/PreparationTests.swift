import ClusterFixtures
import CoordinatorCore
import Datasets
import Domain
import Foundation
import Logging
import Settings
import Store
import Testing

@testable import CoordinatorRuntime

@Suite("The preparation of a run")
struct PreparationTests {
  @Test("clears its progress when done, even if everything was cached")
  func progress() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let settings = try ClusterSettings.load(file: cluster.config)
    let folder = RunFolder(path: cluster.folder + "/run")
    let store = try RunStore(folder: folder.path)
    defer { store.close() }
    for begun in [false, true] {
      let progress = PreparationProgress()
      let reader = RecordReader(
        fileDigests: FileDigestCache(path: folder.fileDigests, blobs: store.blobs),
        folder: ImageFolder(settings.data.images), progress: progress)
      let preparation = Preparation(
        settings: settings, run: try RunSettings(settings, kernelSet: nil), store: store,
        reader: reader, folder: folder, progress: progress,
        log: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
      if begun { try store.commit([.phase(.pretraining)]) }
      #expect(try preparation.read().pool.isEmpty == begun)
      #expect(progress.current == nil)
    }
  }
}
