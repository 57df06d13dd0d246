import ClusterFixtures
import Comd
import ComdBlobStore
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

  /// Runs `body` on a coordinator that has just started, and returns the log as well.
  private func start<Value>(_ body: (Preparation) async throws -> Value) async throws -> (
    run: Value, said: [String]
  ) {
    let said = SaidLines()
    let settings = try RunSettings.load(file: cluster.config)
    let preparation = try Preparation(
      settings, recipe: settings.recipe, in: OpenedRun(folder: folder.path, format: .run),
      log: Logger(label: "test") { _ in said.handler })
    defer { preparation.store.close() }
    return (try await body(preparation), said.lines)
  }

  /// Reads all inputs, as a run does that is stopped just before it begins.
  private func read() async throws -> RunInputs {
    try await start { preparation in
      let inputs = try RunInputs(preparation)
      let models = inputs.models.prompted
      _ = try preparation.planInstructions(
        preparation.readInstructions(for: models), for: models,
        benchmarks: inputs.benchmarks.flatMap(\.questions.items))
      return inputs
    }.run
  }

  /// Begins or resumes the run.
  private func start() async throws -> (run: InstructionData, said: [String]) {
    try await start { try await $0.readAndFixInputs() }
  }

  @Test(
    "is reported by file name, and blocks resuming until it is restored",
    arguments: ["instructions.json", "captions.json", "evaluation.jsonl", "prompts/system.txt"])
  func changed(file: String) async throws {
    defer { cluster.remove() }
    _ = try await read()
    let path = "\(cluster.folder)/\(file)"
    let before = try String(contentsOfFile: path, encoding: .utf8)
    // Until the run begins, everything may change.
    try write(before + " ", file)
    _ = try await start()
    try write(before + "\n", file)
    let error = await #expect(throws: PreparationError.self) { try await start() }
    let name = file.split(separator: "/").first.map(String.init) ?? file
    #expect(error?.description.contains("other ") == true)
    #expect(error?.description.contains("\(cluster.folder)/\(name)") == true)
    #expect(error?.description.contains("--results-from") == true)
    // Restore the content, with a new modification time.
    try write(before + " ", file)
    _ = try await start()
  }

  @Test("is reported as a pipe if it is one")
  func pipe() async throws {
    defer { cluster.remove() }
    let file = cluster.folder + "/instructions.json"
    try FileManager.default.removeItem(atPath: file)
    mkfifo(file, 0o600)
    let error = await #expect(throws: (any Error).self) { try await read() }
    #expect(String(describing: error).contains("it is a pipe"))
  }

  @Test("is refused if it is a model's file in the Hugging Face cache")
  func damagedDownload() async throws {
    defer { cluster.remove() }
    let files = FileManager.default
    let weights = cluster.folder + "/teacher/model.safetensors"
    let blob = try cluster.folder + "/blobs/" + Digest(ofFile: weights).hex
    try files.createDirectory(atPath: cluster.folder + "/blobs", withIntermediateDirectories: true)
    try files.moveItem(atPath: weights, toPath: blob)
    try files.createSymbolicLink(atPath: weights, withDestinationPath: blob)
    _ = try await start { try RunInputs($0) }

    var bytes = try Data(contentsOf: URL(filePath: blob))
    bytes[bytes.count - 4] ^= 1
    try bytes.write(to: URL(filePath: blob))
    let error = await #expect(throws: (any Error).self) { try await start { try RunInputs($0) } }
    #expect(String(describing: error).contains("damaged or edited"))
  }

  @Test("skips its instructions if it is an image, and aborts if most images changed")
  func images() async throws {
    defer { cluster.remove() }
    _ = try await start()
    let first = cluster.image
    let bytes = try Data(contentsOf: URL(filePath: first))
    try bytes.write(to: URL(filePath: first))
    #expect(try await !start().said.contains { $0.contains("changed") })
    try Data("other".utf8).write(to: URL(filePath: first))
    #expect(try await start().said.contains { $0.contains(first) && $0.contains("skipping") })
    for name in try FileManager.default.contentsOfDirectory(atPath: cluster.folder + "/images") {
      try write("other", "images/\(name)")
    }
    let error = await #expect(throws: PreparationError.self) { try await start() }
    #expect(error?.description.contains("changed or removed") == true)
  }

  @Test("does not shift question indices if it is an evaluation image")
  func evaluation() async throws {
    defer { cluster.remove() }
    let items = try #require(await read().benchmarks.first).expected.items
    let image = try #require(items[1].images.first)
    let path = "\(cluster.folder)/\(image)"
    let bytes = try Data(contentsOf: URL(filePath: path))
    try bytes.prefix(60).write(to: URL(filePath: path))
    let (begun, said) = try await start()
    #expect(said.contains { $0.contains(image) })
    let kept = items.filter { $0.images != [image] }
    let benchmark = try #require(begun.inputs.benchmarks.first)
    #expect(!kept.isEmpty && benchmark.expected.items == kept)
    #expect(benchmark.questions.items.map(\.text) == kept.map(\.question))
    // Fixed while the run was stopped.
    try bytes.write(to: URL(filePath: path))
    let later = try #require(await start().run.inputs.benchmarks.first)
    #expect(later.expected == benchmark.expected && later.questions == benchmark.questions)
  }

  @Test("affects neither the validation set nor the images for new instructions")
  func chosenOnce() async throws {
    defer { cluster.remove() }
    let settings = try String(contentsOfFile: cluster.config, encoding: .utf8)
      .replacing("validation_size: 0", with: "validation_size: 6")
      .replacing("iterations: 1", with: "iterations: 2")
    try write(settings, "cluster.yaml")
    // Captions for all images, including those that must not be in the training data.
    let names = try FileManager.default.contentsOfDirectory(atPath: cluster.folder + "/images")
    let captions = names.sorted().map { #"{"image": "\#($0)", "caption": "a red circle"}"# }
    try write("[" + captions.joined(separator: ",") + "]", "captions.json")

    let run = try await start().run
    let validation = run.plan.validation
    let pool = run.importedPools.cache
    #expect(validation.count == 6 && pool.count == 18)
    #expect(Set(validation.flatMap(\.images)).isDisjoint(with: pool.flatMap(\.images)))
    let fresh = run.plan.freshImages
    let questions = validation + run.inputs.benchmarks.flatMap(\.questions.items)
    let used = Set(questions.flatMap(\.images) + pool.flatMap(\.images))
    #expect(fresh.count == names.count - used.count && used.isDisjoint(with: fresh))
    let resumed = try await start().run
    #expect(resumed.plan.validation == run.plan.validation && resumed.plan.freshImages == fresh)
    #expect(resumed.importedPools == run.importedPools)
  }
}
