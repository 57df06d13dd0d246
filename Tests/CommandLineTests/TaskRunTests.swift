import ComdFormats
import ComdMessages
import ComdSharedRules
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import ComdTask
@testable import CommandLineTool

/// A folder of Shapes images, and commands for a task about them.
struct TaskTrial {
  static let models = repository.appending(path: "Models/shapes").path

  let folder: TemporaryFolder
  var images: String { folder.path("data/images") }

  init(images count: Int) async throws {
    folder = try TemporaryFolder()
    try await comd(
      "shapes", "sample", "--count", "\(count)", "--captions", "0", "--evaluation", "0", "--out",
      folder.path("data"))
  }

  @discardableResult
  func comd(
    _ arguments: String..., more: [String] = [], status: Int32 = 0, reaction: Reaction? = nil
  )
    async throws -> (output: String, log: String)
  {
    let process = try ComdProcess(
      arguments + more, in: folder.path, log: reaction == nil ? "info" : "trace", reaction: reaction
    )
    let (end, log) = (await process.end(), await process.said().joined(separator: "\n"))
    #expect(end.status == status, "\(log.suffix(1_500))")
    return (end.output, log)
  }

  /// Writes the settings of a task with choices, for the built-in models.
  func config(_ name: String = "task", teacher: String? = nil, task: String = "", more: String = "")
    throws -> String
  {
    let local = "path: \(Self.models)/teacher, chat_template: plain"
    return try folder.write(
      name + ".yaml",
      """
      coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
      models:
        teacher: { \(teacher ?? local) }
        student: { path: \(Self.models)/student, chat_template: plain }
      data: { images: \(images) }
      task: { \(task) prompt: "what covers the ground ?", choices: [sand, water, grass, stars] }
      finetune: { learning_rate: 1e-3, save_steps: 10 }
      \(more)
      """)
  }

  func report(_ run: String) throws -> RunReport { try RunReport(runFolder: folder.path(run)) }

  func lines(_ name: String) throws -> [[String: Any]] {
    try Data(contentsOf: URL(filePath: folder.path(name))).split(separator: UInt8(ascii: "\n")).map
    {
      try #require(JSONSerialization.jsonObject(with: $0) as? [String: Any])
    }
  }

  func text(_ name: String) throws -> String {
    try String(contentsOfFile: folder.path(name), encoding: .utf8)
  }
}

@Suite("A run with a task", .timeLimit(.minutes(20)))
struct TaskRunTests {
  @Test(
    "gives the same student and predictions with one worker, and with three of which one is killed")
  func workers() async throws {
    let trial = try await TaskTrial(images: 300)
    let (config, one, three) = (
      try trial.config(), trial.folder.path("one"), trial.folder.path("three")
    )
    let (output, _) = try await trial.comd(
      "run", "--config", config, "--dir", one, "--workers", "1")
    let verdict = try #require(try trial.report("one").verdict)
    #expect(output.hasPrefix(verdict.wording.headline))
    #expect(try reportText(trial.report("one")).contains("teacher ↓ student →"))
    #expect(verdict.agreement.student.total == 75 && verdict.beatsMajority)
    #expect(verdict.student?.imagesPerSecond ?? 0 > 0)
    let memory = try [verdict.student, verdict.teacher].map { try #require($0?.peakBytes) }
    #expect(0 < memory[0] && memory[0] < memory[1])
    let page = try trial.text("one/report.html")
    let firstScreen = page.components(separatedBy: "<h2>")[0]
    #expect(page.contains("Confusion matrix") && firstScreen.contains("<h1>\(verdict.prompt)</h1>"))
    #expect(firstScreen.contains(verdict.wording.headline) && firstScreen.contains("<svg"))
    #expect(firstScreen.ranges(of: "<img ").count == 6)

    let training = Reaction(texts: ["opened for w2", "durable: fine-tuning 1 step"]) { _ in
      killWorker("w2", of: three)
    }
    let run = try await trial.comd(
      "run", "--config", config, "--dir", three, "--workers", "3", reaction: training)
    #expect(run.log.contains("worker w2 was ended"))
    #expect(try Student(of: three) == Student(of: one))

    // The student needs no prompt, and answers as it did on the validation set.
    let predict = ["predict", one + "/student", trial.images, "--out"]
    try await trial.comd(more: predict + [trial.folder.path("local.jsonl")])
    let lines = try trial.lines("local.jsonl")
    #expect(lines.count == 300 && lines.allSatisfy { $0["source"] as? String == "student" })
    let answers = lines.map {
      #""\#($0["image"] ?? "")","validation",.*,"\#($0["answer"] ?? "")",$"#
    }
    let held = try trial.text("one/review.csv").split(separator: "\n").filter {
      $0.contains("validation")
    }
    let patterns = try answers.map { try Regex($0) }
    #expect(held.count == 75 && held.allSatisfy { row in patterns.contains { row.contains($0) } })

    let scratch = trial.folder.path("scratch")
    try FileManager.default.createDirectory(atPath: scratch, withIntermediateDirectories: true)
    let process = try ComdProcess(
      predict + [trial.folder.path("cluster.jsonl"), "--workers", "3"], in: trial.folder.path,
      variables: ["TMPDIR": scratch],
      reaction: Reaction(texts: ["joined", "joined"]) { _ in
        let names = (try? FileManager.default.contentsOfDirectory(atPath: scratch)) ?? []
        for name in names { killWorker("w1", of: "\(scratch)/\(name)/run") }
      })
    #expect(await process.end().status == 0)
    #expect(await process.said().contains { $0.contains("worker w1 was ended") })
    #expect(try trial.text("cluster.jsonl") == trial.text("local.jsonl"))
    #expect(try FileManager.default.contentsOfDirectory(atPath: scratch).isEmpty)
  }

  @Test("pays for no answer twice: not after a preview, nor after corrections and new images")
  func nextStudent() async throws {
    let trial = try await TaskTrial(images: 80)
    // The teacher has no logprobs, and one answer in 16 is never valid.
    let server = try ScriptedServer { _, body in
      let image = body.components(separatedBy: "base64,").last?.prefix { $0 != "\"" } ?? ""
      let number = image.utf8.reduce(0) { $0 + Int($1) } % 16
      return .json(completion(number == 15 ? "No idea." : "Water."))
    }
    defer { server.close() }
    let teacher = "endpoint: \(server.url), model: m, price: { input: 1000, output: 0 }"
    let first = [
      "run", "--config",
      try trial.config(teacher: teacher, more: "method: { max_teacher_requests: 80 }"),
      "--dir", trial.folder.path("first"),
    ]
    let preview = try await trial.comd(more: first + ["--preview"])
    #expect(preview.output.contains("72 requests") && preview.output.contains("cost about"))
    #expect(preview.log.contains("does not return logprobs for every choice"))
    #expect(try trial.text("first/preview.html").components(separatedBy: "<img").count == 20 + 1)
    #expect(!FileManager.default.fileExists(atPath: trial.folder.path("first/student")))
    try await trial.comd(more: first)
    func firstTries() -> [String] { server.questions.filter { $0.contains(#""temperature":0,"#) } }
    // The 16 calibration images are not sent.
    #expect(firstTries().count == 56 && Set(firstTries()).count == 56)
    #expect(try trial.report("first").tokens?.first?.requests == server.requests.count)
    #expect(server.requests.count <= 80)
    #expect(
      try trial.report("first").verdict?.notes.contains { $0.contains("no valid answer") } == true)

    let shown = try await trial.comd("show", "1", "--dir", trial.folder.path("first")).output
    #expect(shown.contains("what covers the ground ?") && shown.contains("image: " + trial.images))
    #expect(shown.hasPrefix("training image 1, ") && !shown.contains("judged"), "\(shown)")
    #expect(shown.contains("teacher: water\n") || shown.contains("teacher: No idea."), "\(shown)")

    // Every answer in the table is corrected, and the limit now allows the remaining images.
    let review = try trial.text("first/review.csv")
    try trial.folder.write("first/review.csv", review.replacing(",\n", with: ",Stars\n"))
    let config = try trial.config("second", teacher: teacher, task: "labels: first/review.csv,")
    try await trial.comd(
      "run", "--config", config, "--dir", trial.folder.path("second"), "--results-from",
      trial.folder.path("first"))
    #expect(firstTries().count == 80 && Set(firstTries()).count == 80)
    func validation(_ table: String) -> [Substring] {
      table.split(separator: "\n").filter { $0.contains("validation") }.map {
        $0.prefix { $0 != "," }
      }
    }
    // The higher limit extends the validation set.
    #expect(Set(validation(try trial.text("second/review.csv"))).isSuperset(of: validation(review)))
    let verdict = try #require(try trial.report("second").verdict)
    #expect(verdict.accuracy?.teacher.count == 0 && verdict.accuracy?.student.total ?? 0 >= 14)
    #expect(verdict.accuracy?.student.count ?? 0 > 7, "it has learned the corrections")

    // The second table has the labels, so that a third run can be given them.
    #expect(
      try trial.text("second/review.csv").ranges(of: ",\"stars\"\n").count
        == review.ranges(of: ",\n").count)
  }

  @Test("with a schema gives valid answers, and the same student again from its results")
  func schema() async throws {
    let trial = try await TaskTrial(images: 24)
    let schema = try trial.folder.write("s.json", #"{"properties": {"red": {"type": "boolean"}}}"#)
    let model = fixture("Transformer/smolvlm")
    let options = [
      "--teacher", model, "--student", model, "--images", trial.images, "--prompt", "What?",
      "--schema", schema, "--resolution", "16", "--workers", "1",
    ]
    let first = trial.folder.path("first")
    let (_, log) = try await trial.comd("run", "--dir", first, more: options)
    #expect(log.contains("18 training images are probably too few"))
    let report = try trial.report("first")
    #expect(report.verdict?.advice.contains(.useLargerStudent) == true)
    #expect(report.pretraining == nil && report.verdict?.fields.map(\.name) == ["red"])
    try await trial.comd(
      "predict", first + "/student", trial.images, "--out", trial.folder.path("a.jsonl"))
    #expect(
      try trial.lines("a.jsonl").count { ($0["answer"] as? [String: Bool])?["red"] != nil } == 24)
    let unsure = try await trial.comd(
      "predict", first + "/student", trial.images, "--out", trial.folder.path("b.jsonl"),
      "--fallback", model, status: 2)
    #expect(unsure.log.contains("6 validation images; it needs 45"))

    let page = try trial.text("first/report.html")
    // A folder of 24 images cannot have a validation set of 50.
    #expect(page.contains("Add images to the folder") && !page.contains("--validation-size"))

    let changed = try await trial.comd(
      "run", "--dir", first, "--max-new-tokens", "99", more: options, status: 2)
    #expect(changed.log.contains("--results-from"))
    try await trial.comd(
      "run", "--dir", trial.folder.path("second"), "--results-from", first, more: options)
    #expect(try Student(of: trial.folder.path("second")) == Student(of: first))
  }

  @Test(
    "measures which input its student needs, asks no question twice, and resumes with that input")
  func input() async throws {
    let trial = try await TaskTrial(images: 1)
    var generator = SeededRandom(seed: 1)
    for number in 0..<40 {
      let pixels = (0..<3 * 40 * 10).map { _ in UInt8.random(in: 0...255, using: &generator) }
      try trial.folder.write(
        "lines/\(number).png", Image(width: 40, height: 10, pixels: pixels).png())
    }
    let server = try ScriptedServer { _, _ in .json(completion("a red line")) }
    defer { server.close() }
    func run(_ name: String, _ more: String..., reaction: Reaction? = nil) async throws -> (
      output: String, log: String
    ) {
      try await trial.comd(
        "run", "--teacher", server.url, "--teacher-model", "m", "--images",
        trial.folder.path("lines"),
        "--student", fixture("Transformer/smolvlm"), "--prompt", "What?", "--max-new-tokens", "8",
        "--workers", "1", "--dir", trial.folder.path(name), more: more,
        status: reaction == nil ? 0 : -SIGKILL, reaction: reaction)
    }
    let first = try await run(
      "a", reaction: Reaction(texts: ["durable: phase answering 1"]) { kill($0, SIGKILL) })
    let (_, log) = try await run("a")
    let output = try reportText(trial.report("a"))
    let measured = try #require(try trial.report("a").verdict?.input)
    let chosen = try #require(measured.chosen)
    #expect(measured.inputs.map(\.name).starts(with: ["16", "16:padded", "32", "32:padded"]))
    #expect(Set(measured.inputs.map(\.loss)).count == measured.inputs.count)
    #expect(
      first.log.contains("the student will use --resolution \(chosen.name)\n")
        && first.log.contains("Trying image resolution") && !log.contains("Trying image resolution")
    )
    #expect(output.contains("\(chosen.name) (chosen)") && output.contains("character error rate"))
    #expect(server.questions.count == 40)

    _ = try await run("b", "--resolution", chosen.name)
    #expect(try Student(of: trial.folder.path("a")) == Student(of: trial.folder.path("b")))
    _ = try await run("c", "--resolution", "32:padded")
    let processor = try ImageProcessor.find(in: trial.folder.path("c/student"))
    #expect(processor?.pads == true && processor?.paddedTiles == 2)
    #expect(try trial.text("c/student/README.md").contains("max(image.size), 4096, 2\n"))
  }

  @Test("calls its student slow only if it is, whatever the outcome", arguments: [1, 9])
  func slowStudent(rate: Double) {
    var verdict = Verdict(ImageTask(prompt: "?", answer: .text), [], training: [])
    verdict.teacher = .init(imagesPerSecond: 2, peakBytes: nil, costPerImage: nil, isEndpoint: true)
    verdict.student = verdict.teacher
    verdict.student?.imagesPerSecond = rate
    #expect(verdict.remarks.contains { $0.contains("not faster") } == (rate < 2))
  }

  @Test("takes a prediction as the label of its own image, not of another with the same name")
  func namesakes() async throws {
    let trial = try await TaskTrial(images: 20)
    let name = try #require(FileManager.default.contentsOfDirectory(atPath: trial.images).first)
    try trial.folder.write("new/" + name, priorImage(0).png())
    try await trial.comd(
      "predict", fixture("Transformer/smolvlm"), trial.folder.path("new"), "--prompt", "What?",
      "--choices", "sand,water", "--out", trial.folder.path("new.jsonl"))
    try await trial.comd(
      "run", "--config", trial.config(task: "labels: new.jsonl,"), "--workers", "1", "--dir",
      trial.folder.path("run"))
    #expect(try trial.text("run/review.csv").contains("new/" + name))
  }

  @Test("counts the previews of other prompts toward its limit, and takes a higher budget")
  func previews() async throws {
    let trial = try await TaskTrial(images: 120)
    let server = try ScriptedServer { number, _ in
      .json(completion(number % 2 == 0 ? "sand" : "water"))
    }
    defer { server.close() }
    let command = [
      "run", "--teacher", server.url, "--teacher-model", "m", "--student",
      TaskTrial.models + "/student", "--images", trial.images,
      "--choices", "sand,water", "--no-calibration", "--max-teacher-requests", "80",
      "--teacher-price", "1e6,0",
      "--teacher-extra-body", #"{"service_tier": "flex"}"#, "--workers", "1", "--dir",
      trial.folder.path("run"), "--prompt",
    ]
    try await trial.comd(more: command + ["what is it ?", "--preview"])
    let stopped = try await trial.comd(
      more: command + ["what covers the ground ?", "--budget", "210"], status: 1)
    #expect(
      stopped.log.contains("raise --budget") && server.requests.count == 30,
      "\(server.requests.count)")
    try await trial.comd(more: command + ["what covers the ground ?", "--budget", "900"])
    #expect(Set(server.questions).count == server.questions.count)
    #expect(
      (70...80).contains(server.requests.count)
        && server.requests.allSatisfy { $0.contains("flex") })
    #expect(try trial.text("run/cluster.yaml").contains("flex"))
  }

  @Test(
    "takes labels from Label Studio, and leaves files that neither a spreadsheet nor a browser runs"
  )
  func labelStudio() async throws {
    let trial = try await TaskTrial(images: 24)
    let server = try ScriptedServer { _, _ in .json(completion(#"red;=1+1\n@a"#)) }
    defer { server.close() }
    let names = try FileManager.default.contentsOfDirectory(atPath: trial.images)
    let paths = [
      "/data/upload/3/5eee1667-\(names[0])", "/data/local-files/?d=photos%2F\(names[1])",
      "s3://b/\(names[2])",
    ]
    let labels = try trial.folder.write(
      "export.csv", "image,choice\n" + paths.map { $0 + ",sand\n" }.joined())
    try await trial.comd(
      "run", "--teacher", server.url, "--teacher-model", "m`\n<script>", "--student",
      TaskTrial.models + "/student",
      "--images", trial.images, "--prompt", "what ?", "--max-new-tokens", "8", "--labels", labels,
      "--workers", "1", "--dir", trial.folder.path("run"))
    let (table, card) = try (trial.text("run/review.csv"), trial.text("run/student/README.md"))
    #expect(table.ranges(of: ",\"sand\"\n").count == 3 && table.contains("red; =1+1\n @a"))
    let outcome = try #require(trial.report("run").verdict?.outcome.rawValue)
    #expect(!card.contains("<script>") && card.contains("**\(outcome)**"))
  }

  @Test("with too few images is refused before anything is created")
  func tooFew() async throws {
    let trial = try await TaskTrial(images: 12)
    let run = trial.folder.path("run")
    let (_, log) = try await trial.comd("run", "--config", trial.config(), "--dir", run, status: 2)
    #expect(log.contains("12 images, too few") && !FileManager.default.fileExists(atPath: run))
  }
}
