import ComdMessages
import ComdSettings
import ComdShapes
import ComdStore
import ComdTaskRules
import Foundation
import Logging
import TestSupport
import Testing

@testable import Comd
@testable import ComdCoordinatorRuntime
@testable import ComdSharedSteps
@testable import ComdTask

/// The page has its reader change lines of `Sources`. These tests pass the examples as arguments
/// instead, so that the program itself does not contain them.
@Suite("An example of docs/extending.md", .timeLimit(.minutes(20)))
struct ExtendingTests {
  private let folder: TemporaryFolder
  private let reporter = Reporter { _ in }

  init() throws {
    folder = try TemporaryFolder()
    try Tutorial.write(to: folder.path)
  }

  private func settings(_ text: String) throws -> RunSettings {
    let addresses = #"{ control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0" }"#
    let file = try folder.write("cluster.yaml", "coordinator: \(addresses)\n" + text)
    return try RunSettings.load(file: file)
  }

  /// Runs a recipe to its end, with a coordinator and one worker in this process.
  private func run(_ recipe: any Recipe, _ settings: RunSettings) async throws -> RunReport {
    let runFolder = folder.path("run")
    let log = reporter.serviceLog("coordinator")
    let cluster = LocalCluster(
      folder: runFolder, workers: .tasks(1), threads: 1, reporter: reporter)
    _ = try cluster.prepare(settings.coordinator)
    let coordinator = CoordinatorService(
      settings: settings, runFolder: runFolder, keysFolder: cluster.keysFolder, log: log
    ) { try DistillationProgram(Preparation(settings, recipe: recipe, in: $0, log: log)) }
    _ = try await cluster.run { try await coordinator.run(onListening: $0) }
    return try RunReport(runFolder: runFolder)
  }

  @Test("trains a nearest-neighbor classifier, which gets a verdict and predicts after the run")
  func nearestNeighbors() async throws {
    let settings = try settings(
      """
      models: { teacher: { path: teacher }, student: { encoder: "teacher:48" } }
      data: { images: new-photos }
      task: { prompt: "what covers the ground ?", choices: [sand, water, grass, stars] }
      """)
    var recipe = TaskRecipe(task: try #require(settings.task), settings: settings)
    recipe.makeKind = { try #require(NearestNeighborKind($0)) }
    let verdict = try #require(try await run(recipe, settings).verdict)
    #expect(verdict.beatsMajority && verdict.agreement.student.value > 0.8)

    // The student needs nothing of its run.
    let path = folder.path("moved")
    try FileManager.default.moveItem(atPath: folder.path("run/student"), toPath: path)
    let card = try String(contentsOfFile: path + "/README.md", encoding: .utf8)
    #expect(card.contains("A nearest-neighbor classifier, built on 75 images"))
    let plan = try PredictionPlan(
      student: path, options: InferenceOptions(threads: 1), fallback: nil, reporter)
    let classifier = try plan.load()
    let backend = try #require(try NearestNeighborBackend(folder: path, encoder: classifier))
    let predictor = plan.predictor(on: backend)
    let labels = try String(contentsOfFile: folder.path("labels.csv"), encoding: .utf8)
    var correct = 0
    for name in (0..<40).map({ String(format: "%03d.png", $0) }) {
      let prediction = try await predictor.predict(file: folder.path("photos/" + name)).get()
      if labels.contains("\(name),\(prediction.answer)\n") { correct += 1 }
    }
    // Guessing gets 10.
    #expect(correct > 30)
  }

  @Test("fine-tunes on the consensus of the teacher's samples, and asks nothing when it is rerun")
  func consensus() async throws {
    let message = #"{"role": "user", "content": "<image>what covers the ground ?"}"#
    let records = (0..<100).map { number in
      String(format: #"{"images": ["%03d.png"], "messages": [\#(message)]}"#, number)
    }
    try folder.write("instructions.jsonl", records.joined(separator: "\n"))
    let settings = try settings(
      """
      models:
        teacher: { path: teacher, chat_template: plain }
        student: { path: student, chat_template: plain }
      data: { instructions: instructions.jsonl, images: new-photos, validation_size: 30 }
      max_new_tokens: { answer: 4 }
      finetune: { batch_size: 4, learning_rate: 1e-3, num_train_epochs: 4 }
      """)
    let report = try await run(ConsensusRecipe(), settings)
    let before = try #require(report.firstEvaluations?.first { $0.subject == "student" })
    let iteration = try #require(report.iterations.first)
    let after = try #require(iteration.evaluation)
    // Guessing agrees on a quarter of the instructions.
    #expect(before.accuracy < 0.3 && after.accuracy > 0.5)
    #expect(report.finished == true && report.phases?.contains { $0.name == "sampling" } == true)

    let store = try RunStore(reading: folder.path("run"))
    let counts = try ConsensusRecipe.arrays.map { try store.results(of: $0).count }
    #expect(counts == [70, 70, 70])
    let samples = try store.jobs(labeled: ConsensusRecipe.arrays.map { $0[1] })
    #expect(Set(samples.compactMap { $0?.address }).count == 3)

    let rerun = try await run(ConsensusRecipe(), settings)
    #expect(rerun.jobs == report.jobs && rerun.student == report.student)
  }

  @Test("takes as the consensus the reply that is most like the others")
  func consensusReply() {
    let replies = ["a blue star", "a red circle", "a red square", "one red circle"].map {
      GenerationResult(text: $0, tokens: [], stop: .stopToken, promptTokens: 0)
    }
    #expect(ConsensusRecipe().consensus(of: replies)?.text == "a red circle")
  }
}

@Suite("The page docs/extending.md")
struct ExtendingPageTests {
  private func text(_ path: String) throws -> String {
    try String(contentsOf: repository.appending(path: path), encoding: .utf8)
  }

  @Test("quotes the recipe in full")
  func example() throws {
    // On the page, the file is part of the module that it imports here.
    let code = try text("Examples/extending/ConsensusRecipe.swift")
      .replacing("@testable import ComdOpenEnded\n\n", with: "")
    #expect(try text("docs/extending.md").contains("```swift\n\(code)```"))
  }

  @Test("changes only lines that the sources have")
  func changedLines() throws {
    let diffs = try text("docs/extending.md").matches(of: /```diff\n--- (\S+)\n([^`]*)```/)
    #expect(diffs.count == 5)
    for diff in diffs {
      let lines = diff.2.split(separator: "\n")
      let original = lines.filter { !$0.hasPrefix("+") }.map { $0.dropFirst() + "\n" }
      #expect(try text(String(diff.1)).contains(original.joined()), "\(diff.1)")
    }
  }
}
