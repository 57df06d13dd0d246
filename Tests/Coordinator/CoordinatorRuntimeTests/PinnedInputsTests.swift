import ClusterFixtures
import CoordinatorCore
import Datasets
import Distillation
import Domain
import Foundation
import Logging
import RecipeFiles
import Settings
import Store
import Testing

@testable import CoordinatorRuntime

@Suite("An input that changed while a run was stopped")
struct PinnedInputsTests {
  private let cluster: TinyCluster
  private let folder: RunFolder

  init() throws {
    cluster = try TinyCluster(instructions: 24, extra: "prompts: prompts")
    folder = RunFolder(path: cluster.folder + "/run")
    try FileManager.default.createDirectory(
      atPath: cluster.folder + "/prompts", withIntermediateDirectories: true)
    try write("Look.", "prompts/system.txt")
  }

  private func write(_ text: String, _ name: String) throws {
    try Data(text.utf8).write(to: URL(filePath: "\(cluster.folder)/\(name)"))
  }

  /// Runs the coordinator's startup until all inputs are read.
  private func start(begins: Bool = false) throws -> (run: PreparedRun, said: [String]) {
    let settings = try ClusterSettings.load(file: cluster.config)
    let said = SaidLines()
    let preparation = try Preparation(
      settings, io: settings.recipeIO, runFolder: folder.path,
      log: Logger(label: "test") { _ in said.handler })
    let store = preparation.store
    defer { store.close() }
    let run = try preparation.read()
    if begins { try store.commit([.phase(.pretraining)]) }
    return (run, said.lines)
  }

  @Test(
    "is reported by file name, and blocks resuming until it is restored",
    arguments: ["instructions.json", "captions.json", "evaluation.jsonl", "prompts/system.txt"])
  func changed(file: String) throws {
    defer { cluster.remove() }
    _ = try start()
    let path = "\(cluster.folder)/\(file)"
    let before = try String(contentsOfFile: path, encoding: .utf8)
    // Until the run begins, everything may change.
    try write(before + " ", file)
    _ = try start(begins: true)
    try write(before + "\n", file)
    let error = #expect(throws: PreparationError.self) { try start() }
    let name = file.split(separator: "/").first.map(String.init) ?? file
    #expect(error?.description.contains("other ") == true)
    #expect(error?.description.contains("\(cluster.folder)/\(name)") == true)
    #expect(error?.description.contains("--results-from") == true)
    // Restore the content, with a new modification time.
    try write(before + " ", file)
    _ = try start()
  }

  @Test("skips its instructions if it is an image, and aborts if most images changed")
  func images() throws {
    defer { cluster.remove() }
    _ = try start(begins: true)
    let first = cluster.image
    let bytes = try Data(contentsOf: URL(filePath: first))
    try bytes.write(to: URL(filePath: first))
    #expect(try !start().said.contains { $0.contains("changed") })
    try Data("other".utf8).write(to: URL(filePath: first))
    #expect(try start().said.contains { $0.contains(first) && $0.contains("skipping") })
    for name in try FileManager.default.contentsOfDirectory(atPath: cluster.folder + "/images") {
      try write("other", "images/\(name)")
    }
    let error = #expect(throws: PreparationError.self) { try start() }
    #expect(error?.description.contains("changed or removed") == true)
  }

  @Test("does not shift question indices if it is an evaluation image")
  func evaluation() throws {
    defer { cluster.remove() }
    let whole = try start().run
    let items = try #require(whole.evaluationSets.first?.items)
    let image = try #require(items[1].images.first)
    let path = "\(cluster.folder)/\(image)"
    let bytes = try Data(contentsOf: URL(filePath: path))
    try bytes.prefix(60).write(to: URL(filePath: path))
    let (begun, said) = try start(begins: true)
    #expect(said.contains { $0.contains(image) })
    let kept = items.filter { $0.images != [image] }
    #expect(!kept.isEmpty && begun.evaluationSets.first?.items == kept)
    #expect(begun.input.evaluationSets.first?.items.map(\.text) == kept.map(\.question))
    // Fixed while the run was stopped.
    try bytes.write(to: URL(filePath: path))
    let later = try start().run
    #expect(later.evaluationSets == begun.evaluationSets && later.input == begun.input)
  }

  @Test("affects neither the validation set nor the images for new instructions")
  func chosenOnce() throws {
    defer { cluster.remove() }
    let settings = try String(contentsOfFile: cluster.config, encoding: .utf8)
      .replacing("captions: captions.json", with: "captions: captions.json, validation_size: 6")
      .replacing("iterations: 1", with: "iterations: 2")
    try write(settings, "cluster.yaml")
    // Captions for all images, including those that must not be in the training data.
    let names = try FileManager.default.contentsOfDirectory(atPath: cluster.folder + "/images")
    let captions = names.sorted().map { #"{"image": "\#($0)", "caption": "a red circle"}"# }
    try write("[" + captions.joined(separator: ",") + "]", "captions.json")

    let run = try start(begins: true).run
    let validation = run.input.evaluationSets[try #require(run.input.validation)].items
    #expect(validation.count == 6 && run.pool.count == 18)
    #expect(Set(validation.flatMap(\.images)).isDisjoint(with: run.pool.flatMap(\.images)))
    let fresh = try #require(run.input.freshImages)
    let examined = Set(run.input.evaluationSets.flatMap(\.items).flatMap(\.images))
    #expect(fresh.count == names.count - examined.count && examined.isDisjoint(with: fresh))
    #expect(try start().run.input == run.input)
  }
}
