import ArgumentParser
import ComdFormats
import ComdLabeling
import ComdMessages
import ComdPlatform
import ComdSharedRules
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import CommandLineTool

extension TaskTrial {
  private static let task = ["--prompt", "is there a circle ?", "--choices", "yes,no"]

  /// The student is half of the teacher's encoder, which agrees on about 85 %.
  @discardableResult
  func label(
    _ out: String, _ more: String..., teacher: String = models + "/teacher",
    student: String = models + "/teacher:48:2", status: Int32 = 0, reaction: Reaction? = nil
  ) async throws -> (output: String, log: String) {
    try await comd(
      "label", "--teacher", teacher, "--images", images, "--student", student, "--out",
      folder.path(out),
      "--workers", "1", more: Self.task + more, status: status, reaction: reaction)
  }

  func summary(_ run: String) throws -> LabelSummary {
    try RunReport.decoder().decode(
      LabelSummary.self, from: Data(text(run + "/label/summary.json").utf8))
  }

  /// The fraction of a file's answers that are the teacher's.
  fileprivate func agreement(of out: String) async throws -> Double {
    try await comd(
      "predict", Self.models + "/teacher", images, "--out", folder.path("all.jsonl"),
      more: Self.task)
    let (own, all) = try (lines(out), lines("all.jsonl"))
    let answers = Dictionary(
      uniqueKeysWithValues: all.map { ("\($0["image"] ?? "")", $0["answer"] as? String) })
    #expect(own.count == all.count)
    return Double(own.count { answers["\($0["image"] ?? "")"] == $0["answer"] as? String })
      / Double(all.count)
  }
}

/// An endpoint whose answer is a function of the request, which a student cannot learn.
func unlearnable() throws -> ScriptedServer {
  try ScriptedServer { _, body in
    .json(completion(body.utf8.reduce(0) { $0 &* 31 &+ Int($1) } % 7 == 0 ? "yes" : "no"))
  }
}

@Suite("comd label", .timeLimit(.minutes(20)))
struct LabelTests {
  @Test(
    "reaches its agreement with far fewer answers than images, and gives the same file after kill -9"
  )
  func certifies() async throws {
    let trial = try await TaskTrial(images: 1_000)
    let (output, log) = try await trial.label("a.jsonl", "--agreement", "0.9")
    let (summary, lines) = try (trial.summary("a.run"), trial.lines("a.jsonl"))
    #expect(log.contains("estimated total after") && output.contains("At 90 % confidence"))
    #expect(summary.certificates.map(\.isMet) == [true] && summary.certificates[0].drawn > 0)
    #expect(try await trial.agreement(of: "a.jsonl") >= 0.9)
    #expect(lines.count { $0["source"] as? String == "teacher" } == summary.sources["teacher"])
    #expect(
      summary.sources["student"] ?? 0 > 300 && lines.allSatisfy { $0["confidence"] is Double })
    #expect(try trial.report("a.run").iterations.count > 1)
    #expect(log.contains("The teacher's choices are calibrated"))
    #expect(try await trial.comd("report", trial.folder.path("a.run")).output.contains("a.run"))

    let firstScreen = try trial.text("a.run/report.html").components(separatedBy: "<h2>")[0]
    for part in ["the labels reach the target", "At 90 % confidence", "<svg", "<img "] {
      #expect(firstScreen.contains(part))
    }

    for moment in ["durable: phase probing 2", "answered 1000 images"] {
      try await trial.label(
        "b.jsonl", "--agreement", "0.9", status: -SIGKILL,
        reaction: Reaction(texts: [moment]) { kill($0, SIGKILL) })
    }
    try await trial.label("b.jsonl", "--agreement", "0.9")
    #expect(try trial.text("b.jsonl") == trial.text("a.jsonl"))
  }

  @Test("lists only its own options in --help, the common ones first")
  func help() {
    let options = Label.helpMessage().matches(of: /(?m)^  --([a-z-]+)/).map { String($0.1) }
    let common: Set = ["teacher", "images", "prompt", "choices", "out", "agreement"]
    #expect(common.isSubset(of: options.prefix(10)))
    #expect(Set(options).isDisjoint(with: ["target", "instructions", "captions", "preset"]))
  }

  @Test("trains on as many images beside a large validation set, and reuses a first sample")
  func firstSample() async throws {
    let trial = try await TaskTrial(images: 600)
    let first = try await trial.label("a.jsonl", "--validation-size", "200")
    #expect(first.log.contains("60 images for training, 200 for validation"))
    let next = try await trial.label("b.jsonl", "--results-from", trial.folder.path("a.run"))
    let requests = next.log.firstMatch(of: /takes up to (\d+) teacher requests/).flatMap {
      Int($0.1)
    }
    #expect(next.log.contains("takes no teacher requests") || requests ?? .max <= 50)
    #expect(try trial.summary("b.run").certificates.map(\.isMet) == [true])
  }

  @Test("buys no validation set, and no calibration from an endpoint without logprobs")
  func onlyWhatIsNeeded() async throws {
    let trial = try await TaskTrial(images: 600)
    let server = try ScriptedServer { _, _ in .json(completion("no")) }
    defer { server.close() }
    try await trial.label("a.jsonl", "--teacher-model", "m", teacher: server.url)
    let verdict = try #require(try trial.report("a.run").verdict)
    let certificate = try trial.summary("a.run").certificates[0]
    let answers = server.questions.count { $0.contains("is there a circle") }
    #expect(certificate.isMet && verdict.trainingImages == 110 && !verdict.hasValidationSet)
    #expect(answers <= 110 + certificate.drawn)
    #expect(try trial.text("a.run/student/README.md").contains("needs none"))

    // The next run draws one.
    try await trial.comd(
      "run", "--teacher", server.url, "--teacher-model", "m", "--images", trial.images, "--prompt",
      "is there a circle ?", "--choices", "yes,no", "--student", TaskTrial.models + "/teacher:48:2",
      "--results-from", trial.folder.path("a.run"), "--dir", trial.folder.path("next"),
      "--max-teacher-requests", "224")
    #expect(try trial.report("next").verdict?.agreement.student.total == 50)
  }

  @Test("asks a person about the images that a model gets, and certifies the accuracy")
  func humanTeacher() async throws {
    let trial = try await TaskTrial(images: 400)
    let server = try ScriptedServer { _, _ in .json(completion("no")) }
    defer { server.close() }
    try await trial.label("model.jsonl", "--teacher-model", "m", teacher: server.url)

    var options = RunOptions(
      teacher: Teacher("human"), images: trial.images, prompt: "is there a circle ?",
      choices: ["yes", "no"])
    options.student = TaskTrial.models + "/teacher:48:2"
    let labeling = try Labeling(
      options, targets: CertificateTargets(agreement: 0.95), folder: trial.folder.path("human.run"),
      resultsFrom: nil, out: trial.folder.path("human.jsonl"), .silent)
    let teacher = try #require(labeling.run.humanTeacher)
    let person = Task {
      while true {
        let id = await teacher.page.questions.first
        let body = Data(#"{"id": "\#(id ?? "")", "classes": [1]}"#.utf8)
        _ = try await teacher.respond(to: id == nil ? "submit" : "decide", body: body)
        if id == nil { try await Task.sleep(for: .milliseconds(20)) }
      }
    }
    defer { person.cancel() }
    let summary = try await labeling.label(
      on: .tasks(1), predictingOn: .thisProcess, threads: 1)
    #expect(summary.isCertified)
    #expect(summary.text(out: "", teacher: Teacher("human")).contains("the accuracy is at least"))
    #expect(
      try trial.text("human.jsonl") == trial.text("model.jsonl").replacing("teacher", with: "human")
    )
  }

  @Test("says that imported answers are of no use after a class is added")
  func addedClass() async throws {
    let trial = try await TaskTrial(images: 200)
    let server = try ScriptedServer { _, _ in .json(completion("no")) }
    defer { server.close() }
    try await trial.label("a.jsonl", "--teacher-model", "m", teacher: server.url)
    let next = try await trial.label(
      "b.jsonl", "--teacher-model", "m", "--choices", "yes,no,maybe", "--results-from",
      trial.folder.path("a.run"), teacher: server.url)
    #expect(next.log.contains("none of the imported answers can be used"))
  }

  @Test("stops after its first sample if most of the teacher's answers are invalid")
  func unusableTeacher() async throws {
    let trial = try await TaskTrial(images: 300)
    // A long run of refusals at the start would end the run in another way.
    let server = try ScriptedServer { number, _ in
      .json(completion(number < 4 || number % 8 == 0 ? "no" : "I can't help with that."))
    }
    defer { server.close() }
    let run = try await trial.label(
      "a.jsonl", "--teacher-model", "m", teacher: server.url, status: 1)
    #expect(run.log.contains("of 60 answers about the first images are invalid"))
  }

  @Test("certifies new images on their own, forgets removed ones, and leaves an edited file alone")
  func newImages() async throws {
    let trial = try await TaskTrial(images: 700)
    let (files, names) = try (
      FileManager.default, FileManager.default.contentsOfDirectory(atPath: trial.images).sorted()
    )
    func move(_ names: ArraySlice<String>, from: String, to: String) throws {
      for name in names { try files.moveItem(atPath: from + "/" + name, toPath: to + "/" + name) }
    }
    try move(names[..<200], from: trial.images, to: trial.folder.path)
    try await trial.label("a.jsonl")
    let before = try trial.text("a.jsonl")
    try move(names[..<200], from: trial.folder.path, to: trial.images)
    try await trial.label("a.jsonl")
    // An earlier line changes only if the teacher was asked about a copy of its image.
    let after = try trial.text("a.jsonl").split(separator: "\n")
    let copied = Set(after.dropFirst(500).map { $0.suffix(20) })
    let changed = zip(before.split(separator: "\n"), after).filter { $0 != $1 }
    #expect(
      after.count == 700
        && changed.allSatisfy { copied.contains($1.suffix(20)) && $1.contains("teacher") })
    #expect(try trial.summary("a.run").certificates.map { $0.isMet ? $0.images : 0 } == [500, 200])

    try move(names[..<1], from: trial.images, to: trial.folder.path)
    try await trial.label("a.csv", "--dir", trial.folder.path("a.run"), "--recall", "yes=0.9")
    let rows = try trial.text("a.csv").split(separator: "\n")
    #expect(rows.count == 700 && rows[0] == "image,answer,confidence,source,note")
    #expect(try trial.summary("a.run").certificates.allSatisfy { $0.recall["yes"] ?? 0 >= 0.9 })

    for (number, name) in names[300..<310].enumerated() {
      try trial.folder.write("data/images/" + name, priorImage(100 + 8 * number + 6).png())
    }
    try await trial.label("a.jsonl")
    #expect(try trial.summary("a.run").certificates.map(\.images) == [490, 199, 10])

    try trial.folder.write("a.jsonl", before + "mine\n")
    #expect(try await trial.label("a.jsonl", status: 2).log.contains("has been edited"))
    #expect(try trial.text("a.jsonl") == before + "mine\n")
  }

  @Test(
    "ends at a limit or a budget with a complete file, and continues when it is raised",
    arguments: [("--max-teacher-requests", "400", "5000"), ("--budget", "3600", "1e6")])
  func limits(option: String, low: String, high: String) async throws {
    let (trial, server) = try await (TaskTrial(images: 800), unlearnable())
    defer { server.close() }
    // Each request costs 9.
    func label(_ limit: String) async throws -> String {
      try await trial.label(
        "a.jsonl", option, limit, "--teacher-model", "m", "--teacher-price", "1e6,1e6",
        teacher: server.url
      ).output
    }
    #expect(try await label(low).contains("short of the target"))
    let short = try trial.summary("a.run")
    #expect(server.requests.count <= 400 && short.requests == server.requests.count)
    #expect(
      try trial.lines("a.jsonl").count == 800
        && (0.75..<0.95).contains(short.certificates[0].agreement))
    #expect(short.cost == 9 * Double(server.requests.count))
    _ = try await label(high)
    #expect(try trial.summary("a.run").certificates[0].isMet)
    #expect(Set(server.questions).count == server.questions.count)
    let sent = server.requests.count
    _ = try await label(high)
    #expect(server.requests.count == sent)
  }

  @Test(
    "marks what it has no answer about, sends it again only on request, and refuses edited labels")
  func rerun() async throws {
    let trial = try await TaskTrial(images: 500)
    try trial.folder.write("data/images/zz-damaged.png", priorImage(1).png().prefix(100))
    let refuses = Mutex(true)
    let server = try ScriptedServer { _, body in
      let image = body.firstMatch(of: /base64,[^"]+/)?.output ?? ""
      let key = image.utf8.reduce(0) { ($0 * 31 + Int($1)) % 1_000_003 }
      guard !image.isEmpty, key % 25 == 0, refuses.withLock({ $0 }) else {
        return .json(completion(key % 7 == 0 ? "yes" : "no"))
      }
      return key % 2 == 0 ? .json("{}", status: 400) : .json(completion("I can't help with that."))
    }
    defer { server.close() }
    let name = try #require(try FileManager.default.contentsOfDirectory(atPath: trial.images).min())
    let labels = try trial.folder.write("labels.csv", "image,label\n\(name),yes\n")
    func label(status: Int32 = 0) async throws -> String {
      try await trial.label(
        "a.jsonl", "--teacher-model", "m", "--labels", labels, "--agreement", "0.9",
        teacher: server.url, status: status
      ).log
    }
    #expect(try await label().contains("50 for validation"))
    let (sent, first) = (server.requests.count, try trial.summary("a.run").certificates)
    _ = try await label()
    #expect(first[0].unanswered > 0 && server.requests.count == sent)
    let summary = try trial.summary("a.run")
    #expect(summary.certificates == first && summary.marks["unanswered"] == first[0].unanswered)
    #expect(try trial.lines("a.jsonl").count { $0["unanswered"] != nil } == first[0].unanswered)
    #expect(summary.skipped.images == 1 && summary.skipped.problems[0].contains("zz-damaged.png"))

    refuses.withLock { $0 = false }
    // Only the ledger has the answers, so this file lists nothing but the failures.
    let failures = try trial.lines("a.run/label/teacher.jsonl")
    #expect(!failures.isEmpty && failures.allSatisfy { $0["answer"] is NSNull })
    try trial.folder.write("a.run/label/teacher.jsonl", "")
    _ = try await label()
    #expect(try trial.summary("a.run").certificates[0].unanswered == 0)
    #expect(try trial.lines("a.run/label/teacher.jsonl").isEmpty)

    try trial.folder.write("labels.csv", "image,label\n\(name),no\n")
    #expect(try await label(status: 1).contains("other labels"))
  }

  @Test(
    "needs no teacher for a finished call, gives its answers to the next run, and keeps its own")
  func finished() async throws {
    let (trial, server) = try await (TaskTrial(images: 300), unlearnable())
    defer { server.close() }
    let options = ["--teacher-model", "m", "--iterations", "1", "--max-teacher-requests", "1000"]
    func run(_ command: String, _ more: String..., status: Int32 = 0) async throws -> String {
      try await trial.comd(
        command, "--teacher", server.url, "--images", trial.images, "--student",
        TaskTrial.models + "/teacher:48:2", "--prompt", "is there a circle ?", "--choices",
        "yes,no",
        "--selection", "margin", more: options + more, status: status
      ).log
    }
    let first = trial.folder.path("a.run")
    _ = try await run("label", "--out", trial.folder.path("a.jsonl"))
    let (output, sent) = (try trial.text("a.jsonl"), server.requests.count)
    _ = try await run("label", "--out", trial.folder.path("a.jsonl"))
    #expect(try trial.text("a.jsonl") == output && server.requests.count == sent)

    let asked = try RunStore(reading: first).results(of: .certificateAnswers)
    _ = try await run("label", "--out", trial.folder.path("b.jsonl"), "--results-from", first)
    // Each start shows the endpoint one image, to check it.
    #expect(!asked.isEmpty && server.questions.count - Set(server.questions).count <= 1)

    #expect(try await run("run", "--dir", first, status: 1).contains("another command"))
  }

  @Test("retries a failed request in one later call, if the target is not met without it")
  func failedRequests() async throws {
    let trial = try await TaskTrial(images: 300)
    let failing = Mutex<Set<Int>>([0, 1])
    let server = try ScriptedServer { _, body in
      let image = body.firstMatch(of: /base64,[^"]+/)?.output ?? ""
      let key = image.utf8.reduce(0) { ($0 * 31 + Int($1)) % 1_000_003 }
      let fails = !image.isEmpty && failing.withLock { $0.contains(key % 20) }
      return fails ? .json("{}", status: 400) : .json(completion(key % 7 == 0 ? "yes" : "no"))
    }
    defer { server.close() }
    func unanswered() async throws -> Int {
      try await trial.label(
        "a.jsonl", "--teacher-model", "m", "--agreement", "0.99", teacher: server.url)
      return try trial.lines("a.run/label/teacher.jsonl").count
    }
    let first = try await unanswered()
    failing.withLock { $0 = [0] }
    let second = try await unanswered()
    #expect(0 < second && second < first)
    let sent = server.requests.count
    #expect(try await unanswered() == second && server.requests.count == sent)
  }

  @Test("does not take its run's files for images if it writes into their folder")
  func inside() async throws {
    let trial = try await TaskTrial(images: 60)
    try await trial.label("data/images/a.jsonl")
    #expect(try trial.lines("data/images/a.jsonl").count == 60)
    try await trial.label("b.jsonl", "--dir", trial.images + "/run", status: 2)
  }

  @Test("says early that little can be saved if the teacher cannot be predicted")
  func hopeless() async throws {
    let (trial, server) = try await (TaskTrial(images: 800), unlearnable())
    defer { server.close() }
    let stop = Reaction(texts: ["will save few requests"]) { kill($0, SIGKILL) }
    try await trial.label(
      "a.jsonl", "--teacher-model", "m", "--agreement", "0.99", teacher: server.url,
      status: -SIGKILL, reaction: stop)
    #expect(server.requests.count < 500)
  }

  @Test("has the teacher answer where the student's reply is invalid, and so does the fallback")
  func invalid() async throws {
    let trial = try await TaskTrial(images: 260)
    let server = try ScriptedServer { _, _ in .json(completion(#"{\"a\": \"yes\"}"#)) }
    defer { server.close() }
    // The decoder does not enforce a pattern, and this student does not learn it.
    let schema = try trial.folder.write(
      "schema.json",
      #"{"type": "object", "properties": {"a": {"type": "string", "pattern": "^yes$"}}, "required": ["a"]}"#
    )
    func label(_ more: String...) async throws -> [[String: Any]] {
      try await trial.comd(
        "label", "--teacher", server.url, "--teacher-model", "m", "--images", trial.images,
        "--student", fixture("Transformer/smolvlm"), "--prompt", "What?", "--schema", schema,
        "--max-new-tokens", "16", "--learning-rate", "1e-9", "--agreement", "0.5", "--workers", "1",
        "--out",
        trial.folder.path("a.jsonl"), more: more)
      return try trial.lines("a.jsonl")
    }
    #expect(
      try await label().map { $0["source"] as? String } == Array(repeating: "teacher", count: 260))
    #expect(try trial.lines("a.run/label/student.jsonl").allSatisfy { $0["invalid"] != nil })
    try await trial.comd(
      "predict", trial.folder.path("a.run/student"), trial.images, "--out",
      trial.folder.path("b.jsonl"),
      "--fallback", server.url, "--teacher-model", "m", "--agreement", "0.5")
    #expect(try trial.lines("b.jsonl").count { $0["source"] as? String == "teacher" } == 260)
  }

  @Test("marks the teacher's truncated answers, from the run and from the certificate")
  func truncated() async throws {
    let trial = try await TaskTrial(images: 230)
    let server = try ScriptedServer { _, body in
      let key = body.utf8.reduce(0) { ($0 * 31 + Int($1)) % 1_000_003 }
      return .json(key % 5 == 0 ? completion("there is a", finish: "length") : completion("no"))
    }
    defer { server.close() }
    try await trial.comd(
      "label", "--teacher", server.url, "--teacher-model", "m", "--images", trial.images,
      "--student", fixture("Transformer/smolvlm"), "--prompt", "What?", "--max-new-tokens", "3",
      "--resolution", "original", "--agreement", "0.999", "--workers", "1", "--out",
      trial.folder.path("a.jsonl"))
    let lines = try trial.lines("a.jsonl")
    let truncated = lines.filter { $0["answer"] as? String == "there is a" }
    #expect(truncated.count > 20 && truncated.allSatisfy { $0["truncated"] as? Bool == true })
    #expect(try trial.summary("a.run").marks["truncated"] == truncated.count)
  }

  @Test("trains a vision-language student once, and certifies it")
  func visionLanguage() async throws {
    let trial = try await TaskTrial(images: 400)
    try await trial.label(
      "a.jsonl", "--learning-rate", "1e-3", student: TaskTrial.models + "/student")
    #expect(
      try trial.report("a.run").iterations.count == 1
        && trial.summary("a.run").certificates[0].isMet)
    #expect(try await trial.agreement(of: "a.jsonl") >= 0.95)
  }
}
