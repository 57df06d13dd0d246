import ComdFormats
import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import CommandLineTool

extension TaskTrial {
  /// The encoders are that of the built-in teacher, at two resolutions.
  fileprivate func classifierConfig(_ more: String = "") throws -> String {
    try folder.write(
      "classifier.yaml",
      """
      coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
      models:
        teacher: { path: \(Self.models)/teacher, chat_template: plain }
        student: { encoder: ["\(Self.models)/teacher:16", "\(Self.models)/teacher:48"] }
      data: { images: \(images) }
      task: { prompt: "what covers the ground ?", choices: [sand, water, grass, stars] }
      \(more)
      """)
  }

  /// Starts the same task from options.
  @discardableResult
  fileprivate func run(_ name: String, _ options: String..., status: Int32 = 0) async throws -> (
    output: String, log: String
  ) {
    try await run(name, options, status: status)
  }

  @discardableResult
  fileprivate func run(_ name: String, _ options: [String], status: Int32 = 0) async throws -> (
    output: String, log: String
  ) {
    try await comd(
      "run", "--teacher", Self.models + "/teacher", "--images", images, "--prompt",
      "what covers the ground ?", "--dir", folder.path(name), "--workers", "1", more: options,
      status: status)
  }
}

@Suite("A run with a classifier", .timeLimit(.minutes(20)))
struct ClassifierRunTests {
  private static let choices = "sand,water,grass,stars"

  @Test("gives the same student with one worker, and with three of which one is killed")
  func workers() async throws {
    let trial = try await TaskTrial(images: 400)
    let config = try trial.classifierConfig("")
    let (one, three) = (trial.folder.path("one"), trial.folder.path("three"))
    try await trial.comd("run", "--config", config, "--dir", one, "--workers", "1")
    let report = try trial.report("one")
    let verdict = try #require(report.verdict)
    #expect(verdict.agreement.student.value > 0.9 && verdict.student?.imagesPerSecond ?? 0 > 0)
    #expect(verdict.agreement.untrained == nil && report.iterations[0].fineTuning?.steps == 0)

    let texts = ["durable: phase probing 1", "accepted"]
    let run = try await trial.comd(
      "run", "--config", config, "--dir", three, "--workers", "3",
      reaction: Reaction(texts: texts) { _ in killWorker("w2", of: three) })
    #expect(run.log.contains("worker w2 was ended"))
    #expect(try Student(of: three) == Student(of: one))
  }

  @Test(
    "answers alike with its early exits and from stored features, and has none at a fixed depth or for related images"
  )
  func earlyExits() async throws {
    let trial = try await TaskTrial(images: 1_200)
    let teacher = TaskTrial.models + "/teacher"
    let path = trial.folder.path(_:)
    try await trial.comd(
      "run", "--teacher", teacher, "--student", teacher + ":48", "--images", trial.images,
      "--prompt", "is there a circle ?", "--choices", "yes,no", "--dir", path("run"))
    #expect(try reportText(trial.report("run")).contains("Easy images leave the encoder early"))
    #expect(try trial.text("run/student/README.md").contains("always runs at full depth"))
    try await trial.comd("export", path("run/student"), "--out", path("student.onnx"))

    try FileManager.default.copyItem(atPath: path("run/student"), toPath: path("moved"))
    let stored = try await trial.comd(
      "predict", path("run/student"), trial.images, "--out", path("a"))
    try await trial.comd("predict", path("moved"), trial.images, "--out", path("b"))
    #expect(try stored.log.contains("images were reused") && trial.text("a") == trial.text("b"))

    try await trial.comd(
      "run", "--teacher", teacher, "--student", teacher + ":48:4", "--images", trial.images,
      "--prompt", "is there a circle ?", "--choices", "yes,no", "--dir", path("fixed"),
      "--results-from", path("run"))
    #expect(try #require(try trial.report("fixed").verdict?.classifier).earlyExits == nil)

    // The same images in 100 folders, whose images the user calls related.
    let names = try FileManager.default.contentsOfDirectory(atPath: trial.images).sorted()
    for (index, name) in names.enumerated() {
      let folder = "\(trial.images)/\(index % 100)"
      try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
      try FileManager.default.moveItem(
        atPath: "\(trial.images)/\(name)", toPath: "\(folder)/\(name)")
    }
    try await trial.comd(
      "run", "--teacher", teacher, "--student", teacher + ":48", "--images", trial.images,
      "--prompt", "is there a circle ?", "--choices", "yes,no", "--dir", path("grouped"),
      "--results-from", path("run"), "--group-by", "folder")
    #expect(try #require(try trial.report("grouped").verdict?.classifier).earlyExits == nil)
  }

  @Test("embeds each class name or description once, and refuses to describe an unknown class")
  func classNames() async throws {
    let trial = try await TaskTrial(images: 60)
    let encoder = fixture("Transformer/encoders/siglip-with-tokenizer")
    let first = try await trial.run("first", "--choices", Self.choices, "--student", encoder)
    #expect(first.log.ranges(of: "embedding class names 1 to 4 of 4").count == 1)
    func next(describing text: String, status: Int32 = 0) async throws -> String {
      try await trial.run(
        "next", "--choices", Self.choices, "--student", encoder, "--results-from",
        trial.folder.path("first"), "--describe", text, status: status
      ).log
    }
    #expect(try await next(describing: "sea=blue", status: 2).contains("'sea' is not a class"))
    #expect(try await next(describing: "water=blue").contains("class names 1 to 1 of 1"))
    #expect(try await next(describing: "water=red", status: 2).contains("other settings"))
  }

  @Test("embeds the class names again if the text tower has changed under the same path")
  func changedTextTower() async throws {
    let trial = try await TaskTrial(images: 60)
    let encoder = trial.folder.path("encoder")
    try FileManager.default.copyItem(
      atPath: fixture("Transformer/encoders/siglip-with-tokenizer"), toPath: encoder)
    try await trial.run("first", "--choices", Self.choices, "--student", encoder)

    let file = URL(filePath: encoder + "/model.safetensors")
    var bytes = try Data(contentsOf: file)
    let headerSize = bytes.prefix(8).reversed().reduce(0) { $0 << 8 | Int($1) }
    let header = try JSONSerialization.jsonObject(with: bytes.subdata(in: 8..<8 + headerSize))
    let tensor = (header as? [String: Any])?["text_model.head.bias"] as? [String: Any]
    let offsets = try #require(tensor?["data_offsets"] as? [Int])
    bytes[8 + headerSize + offsets[0]] ^= 1
    try bytes.write(to: file)
    let next = try await trial.run(
      "next", "--choices", Self.choices, "--student", encoder, "--results-from",
      trial.folder.path("first"))
    #expect(next.log.contains("embedding class names 1 to 4 of 4"))
  }

  private struct Page: Decodable {
    struct Item: Decodable { var id: String }
    var item: Item?
    var isClear: Bool
  }

  /// The encoder's weights are random, so its names disagree with the teacher on most images.
  @Test(
    "follows the teacher or the class names, whichever a review finds to be right",
    arguments: [false, true])
  func secondOpinion(namesAreRight: Bool) async throws {
    let trial = try await TaskTrial(images: 160)
    let encoder = fixture("Transformer/encoders/siglip-with-tokenizer")
    let first = trial.folder.path("first")
    for flag in ["--preview", "--seed=1"] {
      let run = try await trial.run("first", "--choices", Self.choices, "--student", encoder, flag)
      #expect(run.output.contains("only the class names, disagrees"))
    }

    let session = try ReviewSession(run: first, .silent)
    func send(_ route: String, _ body: String? = nil) async throws -> Page {
      let reply = try await session.answer(route, body: body.map { Data($0.utf8) })
      return try JSONDecoder().decode(Page.self, from: #require(reply))
    }
    var page = try await send("state")
    for _ in 0..<6 {
      let id = try #require(page.item?.id)
      let showsTeacherFirst = try #require(UInt8(id.suffix(2), radix: 16)).isMultiple(of: 2)
      let isFirst = showsTeacherFirst != namesAreRight
      page = try await send("decide", #"{"id": "\#(id)", "right": \#([isFirst, !isFirst])}"#)
    }
    #expect(page.isClear == namesAreRight)
    try await session.publish()
    session.close()
    let reviewed = try #require(try trial.report("first").verdict)
    #expect(reviewed.review == nil && reviewed.secondOpinion?.isDecided == true)

    func next(_ name: String, _ more: String...) async throws -> Verdict {
      let options = ["--choices", Self.choices, "--student", encoder, "--seed=1"]
      try await trial.run(name, options + ["--results-from", first] + more)
      let verdict = try trial.report(name).verdict
      return try #require(verdict)
    }
    let verdict = try await next("next")
    let disputes = reviewed.secondOpinion?.fields[0].disagreements
    #expect(verdict.secondOpinion?.overruledAnswers == (namesAreRight ? disputes : nil))
    #expect(try (Student(of: first) != Student(of: trial.folder.path("next"))) == namesAreRight)
    if namesAreRight { #expect(verdict.outcome == .unknown) }
    // The review says nothing about other names.
    #expect(try await next("other", "--describe", "water=blue").secondOpinion?.isDecided == false)
  }

  @Test("has no second opinion about an absence, unless the user describes it")
  func absence() async throws {
    let trial = try await TaskTrial(images: 100)
    let encoder = fixture("Transformer/encoders/siglip-with-tokenizer")
    let options = ["--choices", Self.choices + ",none", "--student", encoder]
    try await trial.run("plain", options)
    #expect(try #require(try trial.report("plain").verdict).secondOpinion == nil)
    try await trial.run("described", options + ["--describe", "none=an empty floor"])
    #expect(try trial.report("described").verdict?.secondOpinion != nil)
  }

  @Test("has no second opinion on images that an earlier run has selected for being difficult")
  func selectedImages() async throws {
    let trial = try await TaskTrial(images: 400)
    let encoder = fixture("Transformer/encoders/siglip-with-tokenizer")
    let options = [
      "--choices", Self.choices, "--student", encoder, "--max-teacher-requests", "200",
    ]
    try await trial.run("first", options + ["--iterations", "2", "--selection", "margin"])
    #expect(try trial.report("first").verdict?.secondOpinion != nil)
    try await trial.run("next", options + ["--results-from", trial.folder.path("first")])
    #expect(try #require(try trial.report("next").verdict).secondOpinion == nil)
  }

  @Test("does without the class names, and says so, if the encoder has no tokenizer")
  func noTokenizer() async throws {
    let trial = try await TaskTrial(images: 60)
    let encoder = trial.folder.path("encoder")
    try FileManager.default.copyItem(
      atPath: fixture("Transformer/encoders/siglip-with-tokenizer"), toPath: encoder)
    try FileManager.default.removeItem(atPath: encoder + "/tokenizer.json")
    let run = try await trial.run("run", "--choices", Self.choices, "--student", encoder)
    #expect(run.log.ranges(of: "the class names are not used").count == 1)
  }

  @Test("resumes with the same result if it is killed while features are computed")
  func resuming() async throws {
    let trial = try await TaskTrial(images: 300)
    let (config, one, killed) = (
      try trial.classifierConfig(), trial.folder.path("one"), trial.folder.path("killed")
    )
    try await trial.comd("run", "--config", config, "--dir", one)
    try await trial.comd(
      "run", "--config", config, "--dir", killed, status: -SIGKILL,
      reaction: Reaction(texts: ["durable: phase probing 1", "accepted"]) { kill($0, SIGKILL) })
    try await trial.comd("run", "--config", config, "--dir", killed)
    #expect(try Student(of: killed) == Student(of: one))
  }

  @Test("answers alike from stored features, in this process and on workers, and as in validation")
  func predictions() async throws {
    let trial = try await TaskTrial(images: 200)
    try await trial.comd(
      "run", "--config", trial.classifierConfig(), "--dir", trial.folder.path("run"))
    let (inRun, moved) = (trial.folder.path("run/student"), trial.folder.path("moved"))
    try FileManager.default.copyItem(atPath: inRun, toPath: moved)
    func predict(_ student: String, _ out: String, _ more: String...) async throws -> String {
      try await trial.comd(
        "predict", student, trial.images, "--out", trial.folder.path(out), more: more
      ).log
    }
    #expect(try await predict(inRun, "stored").contains("images were reused"))
    #expect(try await !predict(moved, "local").contains("reused"))
    _ = try await predict(moved, "workers", "--workers", "2")
    #expect(try Set(["stored", "local", "workers"].map(trial.text)).count == 1)
    let answers = try trial.lines("local").map { #""\#($0["answer"] ?? "")","# }
    let names = try trial.lines("local").map { #""\#($0["image"] ?? "")","validation""# }
    let rows = try trial.text("run/review.csv").split(separator: "\n").filter {
      $0.contains("validation")
    }
    #expect(rows.count == 50)
    #expect(
      rows.allSatisfy { row in
        zip(names, answers).contains { row.hasPrefix($0) && row.hasSuffix($1) }
      })
    func edit(_ file: String, _ old: String, _ new: String) throws {
      try trial.folder.write(file, trial.text(file).replacing(old, with: new))
    }
    try edit("run/student/preprocessor_config.json", "0.25", "0.5")
    #expect(try await !predict(inRun, "edited").contains("reused"))
    try edit("moved/comd_task.json", "sand", "gravel")
    let renamed = try await trial.comd(
      "predict", moved, trial.images, "--out", trial.folder.path("renamed"), status: 1)
    #expect(renamed.log.contains("its heads do not fit"))
    let refused = try await trial.comd("generate", "--model", moved, "--prompt", "a", status: 1)
    #expect(refused.log.contains("is a classifier"))
  }

  @Test("takes another of the students that it has tried without any new job")
  func anotherStudent() async throws {
    let trial = try await TaskTrial(images: 200)
    let encoder = TaskTrial.models + "/teacher:48"
    try await trial.run("first", "--choices", Self.choices, "--student", encoder)
    let tried = try #require(try trial.report("first").verdict?.classifier)
    #expect(tried.trials.map(\.student) == [1, 2, 4].map { "\(encoder):\($0)" })
    #expect(try reportText(trial.report("first")).contains(tried.rerun + " --student NAME"))
    #expect(try trial.text("first/report.html").contains("a ring marks the student"))
    let other = try #require(tried.trials.dropLast().last { $0 != tried.chosen })
    try await trial.run(
      "first-next", "--choices", Self.choices, "--student", other.student, "--results-from",
      trial.folder.path("first"), "--max-teacher-requests", "0")
    let report = try trial.report("first-next")
    let chosen = try #require(report.verdict?.classifier?.chosen)
    #expect(chosen.student == other.student && chosen.agreement == other.agreement)
    #expect(report.jobs?.accepted == 0)
  }

  @Test(
    "warns of memorized folders, takes another target without work, and survives deleted images")
  func cameras() async throws {
    let trial = try await TaskTrial(images: 1)
    // Each camera has its own tint and sees one class, which the teacher reads in the first pixel.
    var random = SeededRandom(seed: 1)
    for camera in 0..<12 {
      let tint = (0..<3).map { _ in random.below(200) }
      for number in 0..<20 {
        let texture = (0..<256).map { _ in random.below(56) }
        var pixels = texture.flatMap { shade in tint.map { UInt8($0 + shade) } }
        pixels[0] = UInt8(camera % 2)
        try trial.folder.write(
          "cameras/\(camera)/\(number).png", Image(width: 16, height: 16, pixels: pixels).png())
      }
    }
    let server = try ScriptedServer { _, body in
      let text = body.components(separatedBy: "base64,").last?.prefix { $0 != "\"" } ?? ""
      let file = [UInt8](Data(base64Encoded: text.replacing("\\", with: "").description) ?? Data())
      let image = try? Image.decode(file, name: "", downTo: 16).image
      let tags = image?.pixels[0] == 0 ? "" : #"\"car\""#
      return .json(completion(#"{\"tags\": [\#(tags)]}"#))
    }
    defer { server.close() }
    let schema = try trial.folder.write(
      "tags.json", #"{"properties": {"tags": {"type": "array", "items": {"enum": ["car"]}}}}"#)
    let command = [
      "run", "--teacher", server.url, "--teacher-model", "m", "--prompt", "?", "--schema", schema,
      "--images", trial.folder.path("cameras"), "--student", TaskTrial.models + "/teacher:16",
      "--workers", "1", "--dir", trial.folder.path("first"),
    ]
    let first = try await trial.comd(more: command)
    #expect(try trial.report("first").verdict?.outcome == .unknown)
    #expect(first.output.components(separatedBy: "\n\n")[0].contains("within folders"))
    let files = try ["first/report.html", "first/student/README.md"].map(trial.text)
    let text = try reportText(trial.report("first"))
    #expect((files + [text]).allSatisfy { $0.contains("tags: car") })

    let requests = server.requests.count
    let lowered = try await trial.comd(more: command + ["--target", "0.05"])
    let verdict = try #require(try trial.report("first").verdict)
    #expect(verdict.target == 0.05 && verdict.outcome == .goodEnough)
    #expect(
      try trial.text("first/student/README.md").contains("**good-enough**. The target is 5 %"))
    #expect(server.requests.count == requests && !lowered.log.contains("has been changed"))

    let deleted = try trial.text("first/review.csv").split(separator: "\"")[1]
    try FileManager.default.removeItem(atPath: trial.folder.path("cameras/" + deleted))
    let next = ["--results-from", trial.folder.path("first"), "--dir", trial.folder.path("next")]
    try await trial.comd(more: command + next + ["--max-teacher-requests", "0"])
    #expect(server.requests.count == requests)
  }

  @Test("is refused for free text, and so are options without an effect")
  func refusals() async throws {
    let trial = try await TaskTrial(images: 20)
    let encoder = TaskTrial.models + "/teacher:48"
    let logs = try await [
      trial.run("a", "--student", encoder, status: 2),
      trial.run(
        "c", "--choices", "a,b", "--student", encoder, "--learning-rate", "1e-4", status: 2),
      trial.run("d", "--choices", "a,b", "--student", encoder + ":9", status: 1),
    ].map(\.log)
    let expected = ["needs choices", "is not fine-tuned", "at most 4 layers"]
    for (log, text) in zip(logs, expected) { #expect(log.contains(text)) }
  }
}
