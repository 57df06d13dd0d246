import ClusterFixtures
import CoordinatorCore
import Datasets
import Domain
import Foundation
import Logging
import RecipeFiles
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
    let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    try self.init(settings, io: settings.recipeIO, runFolder: path, log: log)
  }
}
