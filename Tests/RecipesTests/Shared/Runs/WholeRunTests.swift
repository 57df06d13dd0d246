import ClusterFixtures
import Comd
import ComdCoordinatorCore
import ComdMessages
import ComdSettings
import ComdWire
import ComdWorkerRuntime
import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdOpenEnded
@testable import ComdSharedSteps
@testable import ComdStore

/// A finished run: its folder, its report, and its coordinator's log.
private struct Finished {
  var folder: String
  var report: Report
  var history: RunHistory
}

/// Expects two runs to have bit-identical students.
private func expectSameStudent(_ one: Finished, _ other: Finished) throws {
  #expect(one.report.weights == other.report.weights)
  #expect(
    try TinyCluster.tensorsThatDiffer(one.folder + "/student", other.folder + "/student").isEmpty)
}

/// Begins a run only when all of its workers have joined.
///
/// A tiny run can otherwise end before a worker's task has been scheduled on a busy machine. That
/// worker would then wait forever for a coordinator that is gone.
private struct WhenAllHaveJoined: RunProgram {
  let program: DistillationProgram
  let workers: Int
  let coordinatorLog: SaidLines

  var isIncremental: Bool { program.isIncremental }

  func writeReport() throws { try program.writeReport() }

  func run(in context: RunContext, endpoints: ModelServices?) async throws {
    for number in 1...workers {
      while !hasJoined("w\(number)") { try await Task.sleep(for: .milliseconds(10)) }
    }
    try await program.run(in: context, endpoints: endpoints)
  }

  private func hasJoined(_ worker: String) -> Bool {
    coordinatorLog.lines.contains { $0.hasPrefix("durable: \(worker)#") && $0.hasSuffix(" joined") }
  }
}

/// Runs a whole cluster in this process: a real coordinator and workers over TCP and CURVE.
private func run(
  _ cluster: TinyCluster, workers: Int, name: String, resultsFrom: String? = nil,
  corruptFirstEvery every: Int? = nil
) async throws -> Finished {
  let folder = "\(cluster.folder)/\(name)"
  let settings = try RunSettings.load(file: cluster.config)
  let said = SaidLines()
  var log = Logger(label: "coordinator") { _ in said.handler }
  log.logLevel = .trace
  let ring = try KeyRing.make(
    folder: folder + "/keys", workers: (1...workers).map { "w\($0)" },
    control: "tcp://127.0.0.1:1", bulk: "tcp://127.0.0.1:1")
  let coordinator = CoordinatorService(
    settings: settings, runFolder: folder, keysFolder: ring.folder, log: log
  ) { [log] opened -> any RunProgram in
    let program = try DistillationProgram(
      settings, recipe: settings.recipe, in: opened, resultsFrom: resultsFrom, log: log)
    // No run ends without its only worker, unless it had already finished, and then nobody joins.
    if workers == 1 { return program }
    return WhenAllHaveJoined(program: program, workers: workers, coordinatorLog: said)
  }
  var workerLog = Logger(label: "worker")
  workerLog.logLevel = .error
  return try await withThrowingTaskGroup(of: RunEnd?.self) { group in
    let (endpoints, found) = AsyncStream<ControlAndBulk>.makeStream()
    group.addTask {
      defer { found.finish() }
      return try await coordinator.run(onListening: {
        found.yield(ControlAndBulk(control: $0, bulk: $1))
      })
    }
    var iterator = endpoints.makeAsyncIterator()
    let first = await iterator.next()
    // Rethrows the coordinator's error.
    if first == nil { try await group.waitForAll() }
    let listening = try #require(first)
    for number in 1...workers {
      var access = try AccessFile(reading: ring.accessPath(worker: "w\(number)"))
      access.control = listening.control
      access.bulk = listening.bulk
      if number == 1, let every {
        let relay = try FalsifyingRelay(access, of: ring, every: every)
        access.control = relay.control
        group.addTask { [access, workerLog] in
          async let relaying: Void = relay.run()
          let options = WorkerOptions(access: access, folder: "\(folder)/workers/w1", threads: 1)
          await #expect(throws: WorkerError.self) {
            try await WorkerService(options, log: workerLog).run()
          }
          await relay.close()
          await relaying
          return nil
        }
        continue
      }
      let options = WorkerOptions(
        access: access, folder: "\(folder)/workers/w\(number)", threads: 1)
      let workerLog = workerLog
      group.addTask {
        let end = try await WorkerService(options, log: workerLog).run()
        // A tainted run stops its workers.
        #expect(end == .runOver || every != nil)
        return nil
      }
    }
    var end: RunEnd?
    while let next = try await group.next() { end = next ?? end }
    // Shows where the run stopped if it hangs.
    #expect(
      end == .finished(report: folder + "/report.json"),
      "\(said.lines.suffix(40).joined(separator: "\n"))")
    return Finished(
      folder: folder, report: try Report(folder + "/report.json"),
      history: RunHistory(said.lines))
  }
}

private struct ControlAndBulk: Sendable {
  var control: String
  var bulk: String
}

/// `report.json`, parsed as an external tool would parse it.
private struct Report {
  private let json: [String: Any]

  init(_ path: String) throws {
    let bytes = try Data(contentsOf: URL(filePath: path))
    json = try #require(JSONSerialization.jsonObject(with: bytes) as? [String: Any])
  }

  func object(_ key: String) -> [String: Any] { json[key] as? [String: Any] ?? [:] }
  func list(_ key: String) -> [[String: Any]]? { json[key] as? [[String: Any]] }
  var iterations: [[String: Any]] { json["iterations"] as? [[String: Any]] ?? [] }
  var weights: String? { object("student")["weights_sha256"] as? String }
}

@Suite("An end-to-end run", .timeLimit(.minutes(20)))
struct WholeRunTests {
  @Test("is deterministic across 1, 2 and 3 workers, and releases them when it ends")
  func sameForAnyWorkers() async throws {
    let cluster = try TinyCluster(instructions: 48)
    defer { cluster.remove() }
    var runs: [Finished] = []
    for workers in 1...3 {
      runs.append(try await run(cluster, workers: workers, name: "with-\(workers)"))
      // Some step was computed by all workers, so the comparison below covers the gradient sum.
      #expect(runs[workers - 1].history.stepCount(by: Set(["w1", "w2", "w3"].prefix(workers))) > 0)
    }
    let first = try #require(runs[0].report.weights)
    #expect(first.count == 64)
    for run in runs {
      let report = run.report
      #expect(report.weights == first)
      #expect(
        try TinyCluster.tensorsThatDiffer(run.folder + "/student", runs[0].folder + "/student")
          .isEmpty)
      let iteration = try #require(report.iterations.first)
      let fineTuning = try #require(iteration["tuning"] as? [String: Any])
      #expect(fineTuning["instructions"] as? Int == 48)
      #expect(fineTuning["steps"] as? Int == 6)
      #expect(run.history.stepCount(of: "fine-tuning 1") == 6)
      let assessment = try #require(iteration["assessment"] as? [String: Any])
      #expect(assessment["instructions"] as? Int == 20)
      #expect(report.object("jobs")["lost"] as? Int == 0)
      #expect(report.object("jobs")["duplicates_differing"] as? Int == 0)
      #expect(report.object("pretraining")["pairs"] as? Int == 72)
      #expect(
        assessment as NSDictionary == runs[0].report.iterations[0]["assessment"] as? NSDictionary)
    }
    try lookAtExamples(of: runs[0].folder)
  }

  /// Reads examples as the dashboard does.
  private func lookAtExamples(of folder: String) throws {
    let run = RunExamples(runFolder: folder)
    func find(_ change: (inout ExampleChoice) -> Void) throws -> [JudgedExample] {
      var choice = ExampleChoice(iteration: 1)
      change(&choice)
      return try run.store.examples(choice).examples
    }
    let all = try find { $0.count = 48 }
    let one = try #require(all.last)
    #expect(one.teacher != nil && one.student != nil)
    let image = try #require(one.images.first)
    #expect(try run.image(image.hex)?.starts(with: [0x89]) == true)
    #expect(try find { $0.id = one.id } == [one])
    #expect(try find { $0.text = one.question.uppercased() }.contains(one))
    #expect(try find { $0.difficultOnly = true }.allSatisfy(\.isDifficult))
    let hardest = try find { $0.order = .difficulty }.map(\.difficulty)
    #expect(hardest == hardest.sorted(by: >) && hardest.first == all.map(\.difficulty).max())
    let disagreements = try find { $0.order = .disagreement }.map { example in
      let (first, second) = (example.teacherFirst, example.studentFirst)
      return abs(first[0] - first[1] - second[0] + second[1])
    }
    #expect(disagreements == disagreements.sorted(by: >))
    #expect(try find { $0.task = one.task }.contains(one))
    #expect(try find { $0.task = "another" }.isEmpty)
    #expect(try run.store.tasks().contains(one.task))
    let story = try #require(try run.store.story(of: one.id))
    #expect(story.question == one.question && story.teacher == one.teacher)
    #expect(story.iterations.map(\.judged) == [one])
    #expect(try run.store.story(of: 1_000_000) == nil)
    let history = try run.store.history()
    #expect(history.phases.map(\.name).contains("assessing 1"))
    #expect(history.events.contains { $0.kind == "worker" && $0.what == "joined" })
    #expect(history.loss.map(\.loss).allSatisfy { $0 > 0 } && !history.loss.isEmpty)
  }

  @Test("with LoRA changes only the target modules, with 1 worker as with 2")
  func adapters() async throws {
    let cluster = try TinyCluster(
      finetune:
        "gradient_checkpointing: true, "
        + "lora: { r: 3, lora_alpha: 6, target_modules: [q_proj, down_proj] },")
    defer { cluster.remove() }
    let one = try await run(cluster, workers: 1, name: "with-1")
    let two = try await run(cluster, workers: 2, name: "with-2")
    try expectSameStudent(one, two)
    let changed = try TinyCluster.tensorsThatDiffer(
      one.folder + "/students/0", one.folder + "/student")
    let block = "language_model.model.layers.0"
    let changedLanguage: Set<String> = changed.filter { !$0.hasPrefix("multi_modal_projector.") }
    #expect(
      changedLanguage == [
        "\(block).self_attn.q_proj.weight", "\(block).mlp.down_proj.weight",
      ])
    #expect(changed.contains { $0.hasPrefix("multi_modal_projector.") })
  }

  @Test("with bf16 gradients yields the same student with 1 and 3 workers, different from f32's")
  func otherExchange() async throws {
    let cluster = try TinyCluster(finetune: "gradient_dtype: bf16,")
    defer { cluster.remove() }
    let one = try await run(cluster, workers: 1, name: "with-1")
    let three = try await run(cluster, workers: 3, name: "with-3")
    try expectSameStudent(one, three)
    let exact = try TinyCluster()
    defer { exact.remove() }
    #expect(try await run(exact, workers: 1, name: "exact").report.weights != one.report.weights)
  }

  @Test("runs inference and training on multi-image records")
  func severalImages() async throws {
    let cluster = try TinyCluster(instructions: 4)
    defer { cluster.remove() }
    let records = """
      [{"image": ["run-00000.png", "run-00000.png"], "question": "how many red"},
       {"images": ["run-00000.png", "run-00001.png"], "question": "how many red"}]
      """
    try Data(records.utf8).write(to: URL(filePath: cluster.folder + "/instructions.json"))
    let finished = try await run(cluster, workers: 1, name: "run")
    let answered = try RunStore(folder: finished.folder).instructions(iteration: 1)
    #expect(answered.map(\.images.count) == [2, 2])
    let assessment = try #require(finished.report.iterations.first?["assessment"] as? [String: Any])
    #expect(assessment["instructions"] as? Int == 2)
  }

  @Test("gets each answer from a teacher endpoint once, despite failures")
  func servedTeacher() async throws {
    let server = try ScriptedServer { number, body in
      switch number {
      case 5: .cut
      case 9: .json("busy", status: 503)
      case 12: .json(#"{"choices": [{"mes"#)
      case _ where body.contains("logprobs") || body.contains("json_schema"):
        .json(completion(number % 2 == 0 ? "8 3" : "4 7"))
      case _: .json(completion("how many red \(number)"))
      }
    }
    defer { server.close() }
    let cluster = try TinyCluster(instructions: 8)
    let keyFile = cluster.folder + ".key"
    try Data("a-key-that-is-in-no-file".utf8).write(to: URL(filePath: keyFile))
    defer {
      cluster.remove()
      try? FileManager.default.removeItem(atPath: keyFile)
    }
    let text = try String(contentsOfFile: cluster.config, encoding: .utf8)
    let lines = text.split(separator: "\n", omittingEmptySubsequences: false).map { line in
      guard line.contains("teacher:") else { return String(line) }
      return line.prefix { $0 == " " } + """
        teacher: { endpoint: "\(server.url)", model: m, api_key: file:\(keyFile), \
        price: { input: 1, output: 2 } }
        """
    }
    try Data(lines.joined(separator: "\n").utf8).write(to: URL(filePath: cluster.config))
    let finished = try await run(cluster, workers: 1, name: "run")

    // Three requests failed and were retried.
    #expect(server.questions.count == Set(server.questions).count + 3)
    let assessment = try #require(finished.report.iterations.first?["assessment"] as? [String: Any])
    #expect(assessment["judged"] as? Int == 8)
    let tokens = try #require(finished.report.list("tokens"))
    #expect(tokens.compactMap { $0["role"] as? String } == ["judge", "teacher"])
    #expect(tokens.allSatisfy { ($0["cost"] as? Double ?? 0) > 0 })
    let files = try #require(FileManager.default.enumerator(atPath: cluster.folder))
    for case let file as String in files {
      let bytes = FileManager.default.contents(atPath: cluster.folder + "/" + file)
      #expect(bytes?.firstRange(of: Data("a-key-that-is-in-no-file".utf8)) == nil, "\(file)")
    }
  }

  @Test(
    "detects a faulty worker, and yields the same student as without it",
    arguments: [(every: 50, share: "100 %"), (every: 2, share: "50 %")])
  func faultyWorker(every: Int, share: String) async throws {
    let cluster = try TinyCluster(instructions: 48, extra: "verify: \(share)")
    defer { cluster.remove() }
    let right = try await run(cluster, workers: 1, name: "right")
    let disturbed: Finished
    do {
      disturbed = try await run(cluster, workers: 4, name: "faulty", corruptFirstEvery: every)
    } catch RunFailure.tainted(by: ["w1"]) where share != "100 %" {
      // The timing decides whether the run has used an unverified result by then.
      let clean = try await run(
        cluster, workers: 2, name: "clean", resultsFrom: cluster.folder + "/faulty")
      return try expectSameStudent(right, clean)
    }
    try expectSameStudent(right, disturbed)
    let faulty = try #require(disturbed.report.list("wrong_workers"))
    #expect(faulty.compactMap { $0["name"] as? String } == ["w1"])
    let jobs = disturbed.report.object("jobs")
    #expect(jobs["duplicates_differing"] as? Int ?? 0 > 0)
    #expect(jobs["lost"] as? Int == 0)
    #expect(
      disturbed.report.iterations[0]["assessment"] as? NSDictionary
        == right.report.iterations[0]["assessment"] as? NSDictionary)
  }

  @Test("pays for each endpoint answer once, even when a faulty worker is detected")
  func faultyWorkerBesideEndpoint() async throws {
    // Many requests are in flight when the run rolls back.
    let server = try ScriptedServer { _, _ in .late(.milliseconds(300), .json(completion("3"))) }
    defer { server.close() }
    let cluster = try TinyCluster(instructions: 48, extra: "verify: 100 %")
    defer { cluster.remove() }
    let text = try String(contentsOfFile: cluster.config, encoding: .utf8)
      .replacing(
        "{ path: teacher, chat_template: plain, precision: f32 }",
        with: "{ endpoint: \"\(server.url)\", model: m }"
      )
      .replacing("scores: expected", with: "scores: agreement")
    try Data(text.utf8).write(to: URL(filePath: cluster.config))
    let run = try await run(cluster, workers: 4, name: "run", corruptFirstEvery: 2)
    #expect(run.report.list("wrong_workers")?.count == 1)
    #expect(Set(server.questions).count == server.questions.count)
  }

  @Test("is not resumed from a database that lacks an instruction")
  func missingQuestion() async throws {
    let cluster = try TinyCluster(instructions: 4)
    defer { cluster.remove() }
    let folder = try await run(cluster, workers: 1, name: "run").folder
    try Database(folder + "/run.sqlite").execute("DELETE FROM instructions WHERE id = 2")
    await #expect(
      throws: StoreError.corrupt(path: folder + "/run.sqlite", reason: "instructions are missing")
    ) {
      try await run(cluster, workers: 1, name: "run")
    }
  }

  @Test("reuses another run's results")
  func otherResults() async throws {
    let cluster = try TinyCluster(instructions: 4)
    defer { cluster.remove() }
    let first = try await run(cluster, workers: 1, name: "first")
    let second = try await run(cluster, workers: 1, name: "second", resultsFrom: first.folder)
    try expectSameStudent(first, second)
    #expect(try RunStore(folder: first.folder).report(run: "").jobs?.accepted ?? 0 > 0)
    #expect(try RunStore(folder: second.folder).report(run: "").jobs?.accepted == 0)
  }

  @Test("pretrains only the projector, then fine-tunes the language model with it")
  func trainedParts() async throws {
    let cluster = try TinyCluster()
    defer { cluster.remove() }
    let folder = try await run(cluster, workers: 1, name: "run").folder
    func changed(_ before: String, _ after: String) throws -> Set<Substring> {
      Set(try TinyCluster.tensorsThatDiffer(before, after).map { $0.prefix { $0 != "." } })
    }
    let untrained = cluster.folder + "/student"
    #expect(try changed(untrained, folder + "/students/0") == ["multi_modal_projector"])
    #expect(
      try changed(folder + "/students/0", folder + "/students/1")
        == ["language_model", "multi_modal_projector"])
    #expect(try changed(folder + "/students/1", folder + "/student").isEmpty)
  }
}
