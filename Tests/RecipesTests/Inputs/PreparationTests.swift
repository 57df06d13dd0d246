import ComdDistillation
import ClusterFixtures
import ComdCoordinatorCore
import ComdDatasets
import ComdDomain
import Foundation
import Logging
import ComdSettings
import ComdStore
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdRecipes

@Suite("The preparation of a run")
struct PreparationTests {
  @Test("clears its progress when done, even if everything was cached")
  func progress() async throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let settings = try RunSettings.load(file: cluster.config)
    for _ in 0..<2 {
      let preparation = try Preparation(settings, in: cluster.folder + "/run")
      defer { preparation.store.close() }
      #expect(try await preparation.readAndFixInputs().importedPools.cache.count == 2)
      #expect(preparation.progress.current == nil)
    }
  }
}

extension Preparation {
  /// Opens the run's store, which the caller closes. Logs nothing.
  init(_ settings: RunSettings, in path: String) throws {
    let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    try self.init(settings, recipe: settings.recipe, in: OpenedRun(folder: path), log: log)
  }

  /// Starts or resumes competitive distillation, and stops when it has its instructions.
  func readAndFixInputs() async throws -> InstructionData {
    let run = RunContext(store: store, cluster: try MemoryCluster(store, Workers(), History()))
    return try await ComdRecipes.readInstructions(run, RunInputs(self))
  }
}
