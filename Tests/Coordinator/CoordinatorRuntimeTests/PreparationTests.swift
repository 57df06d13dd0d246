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
    for begun in [false, true] {
      let preparation = try Preparation(settings, in: cluster.folder + "/run")
      defer { preparation.store.close() }
      if begun { try preparation.store.commit([.phase(.pretraining)]) }
      #expect(try preparation.read().pool.isEmpty == begun)
      #expect(preparation.progress.current == nil)
    }
  }
}

extension Preparation {
  /// Opens the run's store, which the caller closes. Logs nothing.
  init(_ settings: ClusterSettings, in path: String) throws {
    let (folder, progress) = (RunFolder(path: path), PreparationProgress())
    let store = try RunStore(folder: path)
    let reader = RecordReader(
      fileDigests: FileDigestCache(path: folder.fileDigests, blobs: store.blobs),
      folder: ImageFolder(settings.data.images), progress: progress)
    self.init(
      settings: settings, run: try RunSettings(settings, kernelSet: nil), store: store,
      reader: reader, folder: folder, progress: progress,
      log: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
  }
}
