import ClusterFixtures
import Comd
import ComdCoordinatorCore
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdStore
import Foundation
import Logging
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdOpenEnded
@testable import ComdSharedSteps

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

  @Test("keeps the questions of a conversation that fit, also after one that does not")
  func longTurns() async throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let long = String(repeating: "red ", count: 3_000)
    // A question without an answer is not part of the context of later ones.
    let turns = [
      ("human", "how many"), ("gpt", "two"), ("human", long), ("human", "how many red"),
      ("gpt", long), ("human", "how many blue"), ("gpt", "two"), ("human", "how many green"),
    ]
    let list = turns.map { #"{"from": "\#($0.0)", "value": "\#($0.1)"}"# }.joined(separator: ",")
    var settings = try RunSettings.load(file: cluster.config)
    settings.turns = .context
    settings.data.instructions = cluster.folder + "/long.jsonl"
    try Data(#"{"conversations": [\#(list)]}"#.utf8)
      .write(to: URL(filePath: settings.data.instructions))
    let preparation = try Preparation(settings, in: cluster.folder + "/run")
    defer { preparation.store.close() }
    let pool = try await preparation.readAndFixInputs().importedPools.cache
    #expect(pool.map(\.messages.last?.text) == ["how many", "how many red"])
    let reasons = SkippedRecords.all(in: preparation.folder).flatMap(\.records).map(\.reason)
    #expect(reasons.count == 1 && reasons.first?.hasPrefix("3 of its 5 questions") == true)
  }
}

extension Preparation {
  /// Opens the run's store, which the caller closes. Logs nothing.
  init(_ settings: RunSettings, in path: String) throws {
    let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    try self.init(
      settings, recipe: settings.recipe, in: OpenedRun(folder: path, format: .run), log: log)
  }

  /// Starts or resumes competitive distillation, and stops when it has its instructions.
  func readAndFixInputs() async throws -> InstructionData {
    let run = RunContext(store: store, cluster: try MemoryCluster(store, Workers(), History()))
    return try await ComdOpenEnded.readInstructions(run, RunInputs(self))
  }
}
