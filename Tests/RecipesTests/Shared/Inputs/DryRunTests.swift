import ClusterFixtures
import Comd
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdStore
import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdSharedSteps

@Suite("A dry run")
struct DryRunTests {
  private func read(
    _ cluster: TinyCluster, _ change: (inout RunSettings) -> Void = { _ in }
  ) throws -> DryRun.Outcome {
    var settings = try RunSettings.load(file: cluster.config)
    change(&settings)
    let said = SaidLines()
    let check = try DryRun(
      settings, recipe: settings.recipe, runFolder: cluster.folder + "/check",
      log: Logger(label: "test") { _ in said.handler })
    defer { check.close() }
    return try check.read()
  }

  /// Appends records to a JSON array.
  private func add(_ records: String, to file: String) throws {
    let text = try String(contentsOfFile: file, encoding: .utf8)
    let end = try #require(text.lastIndex(of: "]"))
    try Data((text[..<end] + "," + records + "]").utf8).write(to: URL(filePath: file))
  }

  @Test("reports the skipped records with reasons, and the training data")
  func report() throws {
    let cluster = try TinyCluster(instructions: 8)
    defer { cluster.remove() }
    let long = String(repeating: "how many red ", count: 200)
    try add(
      """
      {"image": "lost.png", "question": "how many red"},
      {"image": "run-00000.png", "question": "\(long)"}
      """, to: cluster.folder + "/instructions.json")
    let outcome = try read(cluster)
    let report = outcome.report
    #expect(report.problems == [] && outcome.plan != nil)
    #expect(report.questions == 8 && report.images > 4 && report.contextLength == 256)
    let instructions = try #require(report.sources.first)
    #expect(instructions.skipped == 2)
    #expect(instructions.reasons == ["the picture is missing": 1, "too long": 1])
    #expect(instructions.examples.contains { $0.contains("lost.png") })
    #expect(report.trainings.map(\.name) == ["stage 1", "iteration 1"])
    #expect(report.trainings.last?.samples == 4 && report.trainings.last?.steps == 1)
    #expect(report.imageEdges?.most == 48)
    #expect(try #require(report.questionTokens).least > 9)
  }

  @Test("gives two evaluation sets of one kind different names")
  func names() throws {
    let cluster = try TinyCluster()
    defer { cluster.remove() }
    let report = try read(cluster) { $0.evaluate += $0.evaluate }.report
    let names = report.sources.map(\.name).filter { $0.hasPrefix("exact") }
    #expect(names == ["exact-match", "exact-match-2"])
    var settings = try RunSettings.load(file: cluster.config)
    (settings.evaluate[0].name, settings.evaluate[0].path) = (.table, "/data/held-out.tsv")
    #expect(settings.evaluationTitles == ["held-out-2"], "the validation set has that name")
  }

  @Test("rejects a validation set of more than half the instructions")
  func validation() throws {
    let cluster = try TinyCluster()
    defer { cluster.remove() }
    let half = try read(cluster) { $0.data.validationSize = 6 }.report
    #expect(half.problems.isEmpty && half.questions == 6 && half.validation == 6)
    let more = try read(cluster) { $0.data.validationSize = 7 }.report
    #expect(more.problems.contains { $0.contains("data.validation_size: 7 of 12 instructions") })
  }

  @Test("reports all blocking problems at once")
  func problems() throws {
    let cluster = try TinyCluster(instructions: 8)
    defer { cluster.remove() }
    try FileManager.default.removeItem(atPath: cluster.folder + "/teacher/tokenizer.json")
    try Data("{".utf8).write(to: URL(filePath: cluster.folder + "/captions.json"))
    let outcome = try read(cluster)
    let report = outcome.report
    #expect(report.problems.count == 2 && outcome.plan == nil)
    #expect(report.problems.contains { $0.contains("models.teacher") && $0.contains("tokenizer") })
    #expect(report.problems.contains { $0.contains("captions.json") })
    // The remaining statistics are still reported.
    #expect(report.questions == 8)
  }

  @Test("reports too many invalid records, with the path of their list")
  func tooMany() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let lost = (0..<11).map { #"{"image": "lost-\#($0).png", "question": "how many red"}"# }
    try add(lost.joined(separator: ",\n"), to: cluster.folder + "/instructions.json")
    let report = try read(cluster).report
    #expect(report.problems.count == 1 && report.sources.first?.skipped == 11)
    #expect(report.problems.first?.contains("data.max_invalid_fraction") == true)
    #expect(report.problems.first?.contains("check/skipped/instructions.json") == true)
    #expect(try read(cluster) { $0.reading.badRecords = 1 }.report.problems == [])
  }

  @Test("reports only once that a model cannot process images")
  func blind() throws {
    let cluster = try TinyCluster(instructions: 8)
    defer { cluster.remove() }
    try FileManager.default.removeItem(
      atPath: cluster.folder + "/student/preprocessor_config.json")
    let report = try read(cluster).report
    #expect(report.problems.count == 1)
    #expect(report.problems.first?.contains("preprocessor_config.json is missing") == true)
  }

  @Test("allows changing the settings until the run has started")
  func otherSettings() throws {
    let cluster = try TinyCluster(instructions: 8)
    defer { cluster.remove() }
    _ = try read(cluster)
    let folder = cluster.folder + "/check"
    let other = try read(cluster) { $0.method.iterations += 1 }
    #expect(other.report.problems == [])

    let store = try RunStore(folder: folder)
    try store.fixInputs([])
    store.close()
    let error = #expect(throws: PreparationError.self) { try read(cluster) }
    #expect(error?.description.contains("other settings under method:") == true)
    #expect(try read(cluster) { $0.method.iterations += 1 }.report.problems == [])
  }

  @Test("allows a started run to move to another folder, but not to change its models")
  func moved() throws {
    let cluster = try TinyCluster(instructions: 8)
    defer { cluster.remove() }
    _ = try read(cluster)
    let store = try RunStore(folder: cluster.folder + "/check")
    try store.fixInputs([])
    store.close()

    let elsewhere = cluster.folder + "/elsewhere"
    try FileManager.default.createDirectory(
      atPath: elsewhere, withIntermediateDirectories: true)
    for name in ["teacher", "student"] {
      try FileManager.default.copyItem(
        atPath: "\(cluster.folder)/\(name)", toPath: "\(elsewhere)/\(name)")
    }
    let moved = try read(cluster) {
      $0.models.teacher.path = elsewhere + "/teacher"
      $0.models.student.path = elsewhere + "/student"
    }
    #expect(moved.report.problems == [])
    let swapped = try read(cluster) { $0.models.teacher.path = elsewhere + "/student" }
    #expect(swapped.report.problems.first?.contains("is not the teacher with which") == true)
  }

  @Test("warns if the run has too few steps")
  func fewSteps() throws {
    let run = try MemoryRun(TinyInputs(instructions: 4))
    let said = run.said
    let check = try DryRun(
      run.settings, recipe: run.settings.recipe, runFolder: run.inputs.folder + "/check",
      log: Logger(label: "test") { _ in said.handler })
    defer { check.close() }
    _ = try check.read()
    #expect(said.lines.count { $0.contains("too few to learn from") } == 1)
  }

  /// The planned requests of a run with 100 instructions, by role.
  private func requests(_ method: String) throws -> [ModelRole: Int] {
    let inputs = try TinyInputs(instructions: 100, data: "validation_size: 0,", method: method)
    let run = try MemoryRun(inputs)
    let check = try DryRun(
      run.settings, recipe: run.settings.recipe, runFolder: inputs.folder + "/check",
      log: Logger(label: "test"))
    defer { check.close() }
    return try #require(try check.read().plan).requests
  }

  @Test("counts the new instructions of later iterations, and judgments in both orders")
  func laterRequests() throws {
    #expect(
      try requests("iterations: 3, min_new_instructions: 50, preset: small-teacher")
        == [.teacher: 200, .judge: 96 + 2 * (100 + 150 + 20), .augmentor: 100])
    #expect(
      try requests("iterations: 3, preset: paper")
        == [.teacher: 300, .judge: 96 + 2 * (100 + 200 + 30), .augmentor: 200])
  }

  @Test("counts one request to the augmentor for each list")
  func lists() throws {
    #expect(try requests("iterations: 4, scores: agreement") == [.teacher: 400, .augmentor: 75])
  }

  @Test("plans no more requests than the limit", arguments: [1, 3], MethodPreset.allCases)
  func limit(iterations: Int, preset: MethodPreset) throws {
    let method = "iterations: \(iterations), preset: \(preset.rawValue), max_teacher_requests: 400"
    #expect(try (100...400).contains(requests(method).values.reduce(0, +)))
  }

  @Test("does not overflow with the largest values that the settings allow")
  func large() throws {
    #expect(try requests("iterations: 1000, min_new_instructions: 10000000").count == 3)
  }

  @Test("accepts the real datasets", .needs(.data))
  func real() throws {
    let data = try Provision.data.path()
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let questions = try read(cluster) { settings in
      settings.data = DataSettings(
        instructions: data + "/scienceqa/test_4241.jsonl", images: data + "/scienceqa")
      settings.reading.badRecords = 1
      settings.evaluate = [EvaluationSettings(name: .scienceQA, path: data + "/scienceqa")]
    }.report
    #expect(questions.problems == [] && questions.images == 2_017)
    // The tiny models have a context of 256 tokens.
    #expect(questions.sources.flatMap(\.reasons.keys).allSatisfy { $0 == "too long" })
    let other = try TinyCluster(instructions: 2)
    defer { other.remove() }
    try Data(#"[{"question": "how many red"}]"#.utf8)
      .write(to: URL(filePath: other.folder + "/instructions.json"))
    let captions = try read(other) { settings in
      settings.data.images = data + "/flickr8k_1000/images"
      settings.data.captions = data + "/flickr8k_1000/captions.txt"
      settings.evaluate = []
    }.report
    #expect(captions.problems == [] && captions.sources.allSatisfy { $0.skipped == 0 })
    #expect(captions.images > 900)
  }
}
