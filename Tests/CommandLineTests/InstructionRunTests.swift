import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdOpenEndedRules
import ComdPlatform
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Foundation
import TestSupport
import Testing

/// What `comd status` says about a run whose coordinator does not listen; nil while it does.
func offlineState(of runFolder: String) -> OfflineState? {
  do { _ = try AdminClient(runFolder: runFolder) } catch {
    if case AdminError.notRunning(_, let state) = error { return state }
  }
  return nil
}

@Suite("A run from options without a prompt", .timeLimit(.minutes(20)))
final class InstructionRunTests {
  private let trial: TaskTrial
  private let server: ScriptedServer

  init() async throws {
    trial = try await TaskTrial(images: 1)
    server = try ScriptedServer { _, body in
      .json(completion(body.contains("Write one question") ? "What is it?" : "a red line"))
    }
  }

  deinit { server.close() }

  /// The requests to answer the user's instructions, without those that show them as examples.
  private var answerRequests: Int {
    server.questions.count { $0.contains("What is <b>?") && !$0.contains("tests the same skill") }
  }

  private func writeImages(_ count: Int) throws {
    var random = SeededRandom(seed: 1)
    for number in 0..<count {
      let pixels = (0..<3 * 40 * 10).map { _ in UInt8(random.below(256)) }
      let image = Image(width: 40, height: 10, pixels: pixels)
      try trial.folder.write("lines/\(number).png", image.png())
    }
  }

  /// Writes 50 images with one instruction each, and returns the options that name them.
  private func writeInstructions() throws -> [String] {
    try writeImages(50)
    let records = (0..<50).map { #"{"image": "\#($0).png", "question": "What is <b>?"}"# }
    return ["--instructions", try trial.folder.write("own.jsonl", records.joined(separator: "\n"))]
  }

  @discardableResult
  private func run(_ options: [String], teacher: ScriptedServer? = nil, status: Int32 = 0)
    async throws
    -> (output: String, log: String)
  {
    try await trial.comd(
      "run", "--teacher", (teacher ?? server).url, "--teacher-model", "m", "--images",
      trial.folder.path("lines"), "--student", fixture("Transformer/smolvlm"),
      "--max-new-tokens", "4", "--workers", "1", "--dir", trial.folder.path("run"),
      more: options, status: status)
  }

  @Test("previews the answers to the user's instructions, and does not ask for them again")
  func previewWithInstructions() async throws {
    let options = try writeInstructions()
    let preview = try await run(options + ["--preview"]).output
    #expect(preview.ranges(of: "a red line").count == 25 && server.questions.count == 25)
    #expect(preview.contains("the reply is no list of questions and answers: a red line"))
    #expect(preview.contains("What is <b>?") && preview.contains("memory per worker"))
    #expect(preview.contains(/up to \d+ requests, which take about/))
    let page = try trial.text("run/preview.html")
    #expect(page.contains("What is &lt;b&gt;?") && page.contains("data:image/"))

    // The options may change after a preview.
    let changed = options + ["--max-teacher-requests", "100", "--resolution", "16"]
    let log = try await run(changed).log
    #expect(answerRequests == 50)
    // This teacher writes no lists of new instructions.
    #expect(log.contains("requests of the limit stay unused"))
    #expect(try await run(changed + ["--preview"], status: 2).log.contains("has started"))

    // With this limit, a new run would also get another batch size.
    let sent = server.requests.count
    let raised = try await run(options + ["--max-teacher-requests", "20000", "--resolution", "16"])
    #expect(raised.log.contains("the new limit does not change") && server.requests.count == sent)
  }

  @Test("plans without the requests of a preview, whose answers its lists give again")
  func planAfterPreview() async throws {
    try writeImages(100)
    let records = (0..<120).map { #"{"image": "\#($0 / 4).png", "question": "What is \#($0)?"}"# }
    let file = try trial.folder.write("own.jsonl", records.joined(separator: "\n"))
    let options = ["--instructions", file, "--max-teacher-requests", "120", "--resolution", "16"]
    try await run(options + ["--preview"])
    let previewed = server.questions.count
    let log = try await run(options).log
    let planned = try #require(
      log.firstMatch(of: /the plan has (\d+) requests/).flatMap { Int($0.1) })
    #expect(previewed > 20 && previewed + planned <= 120)
  }

  @Test("is starting, and not stopped, while it chooses the student's resolution")
  func statusWhileStarting() async throws {
    let folder = trial.folder.path("run")
    let states = Mutex<[OfflineState?]>([])
    let teacher = try ScriptedServer { _, body in
      if body.contains("What is <b>?") { states.withLock { $0.append(offlineState(of: folder)) } }
      return .json(completion("a red line"))
    }
    defer { teacher.close() }
    try await run(writeInstructions(), teacher: teacher)
    let seen = states.withLock { $0 }
    #expect(seen.first == .starting && seen.last == .some(nil))
    #expect(offlineState(of: folder) == .finished)
  }

  @Test("resumes with the higher token limit that it advises when reasoning uses all tokens")
  func reasoning() async throws {
    let reasoner = try ScriptedServer { number, body in
      let limit = body.firstMatch(of: /"max_tokens": ?(\d+)/).flatMap { Int($0.1) } ?? 0
      if limit < 900 { return .json(completion("<think>Let me see", finish: "length")) }
      return .json(completion(body.contains("Write one") ? "Where is q\(number)?" : "a line"))
    }
    defer { reasoner.close() }
    try writeImages(12)
    let command = [
      "run", "--teacher", reasoner.url, "--teacher-model", "m", "--images",
      trial.folder.path("lines"), "--student", TaskTrial.models + "/student", "--workers", "1",
      "--instructions-per-image", "1", "--max-teacher-requests", "250", "--dir",
      trial.folder.path("run"),
    ]
    #expect(try await trial.comd(more: command, status: 1).log.contains("raise --max-new-tokens"))
    try await trial.comd(more: command + ["--max-new-tokens", "900"])
    try await trial.comd(more: command + ["--max-new-tokens", "1000"], status: 2)
  }

  @Test("previews instructions that the teacher writes, and does not ask for them again")
  func previewWithImagesOnly() async throws {
    try writeImages(12)
    let options = ["--instructions-per-image", "1", "--max-teacher-requests", "250"]
    for _ in 0..<2 {
      let preview = try await run(options + ["--preview"]).output
      #expect(preview.ranges(of: "What is it?").count == 10 && preview.contains("a red line"))
      #expect(server.firstRequests.count == 10 && server.questions.count == 20)
    }
    try await run(options)
    #expect(server.firstRequests.count == 12)
  }

  @Test("spends at most a fifth of its limit on first instructions that it writes one by one")
  func firstInstructions() async throws {
    try writeImages(100)
    try await run(["--max-teacher-requests", "180", "--resolution", "16"])
    // Their answers take as many requests again.
    #expect((12...18).contains(server.firstRequests.count))
  }

  @Test(
    "says that validation images look like training images only if most show one scene",
    arguments: [1, 5, 50])
  func lookalikes(scenes: Int) async throws {
    let options = try writeInstructions()
    for number in 0..<50 {
      var random = SeededRandom(seed: UInt64(number % scenes))
      var pixels = (0..<3 * 40 * 10).map { _ in UInt8(random.below(256)) }
      pixels[number] ^= 1
      let image = Image(width: 40, height: 10, pixels: pixels)
      try trial.folder.write("lines/\(number).png", image.png())
    }
    let (output, log) = try await run(options + ["--resolution", "16"])
    let hasCopies = scenes == 1
    #expect(try trial.report("run").instructionVerdict?.lookalikes == (hasCopies ? 10 : 0))
    #expect(log.contains("look like training images") == hasCopies)
    #expect(output.contains("look like training images") == hasCopies)
  }

  @Test("measures the student's resolution once, without extra requests, and ends with a verdict")
  func resolution() async throws {
    let options = try writeInstructions()
    let first = try await run(options)
    let measured = try #require(try trial.report("run").instructionVerdict?.input)
    let chosen = try #require(measured.chosen)
    // A task would also try padding these images.
    #expect(measured.inputs.map(\.name).starts(with: ["16", "32"]))
    #expect(first.log.contains("the student will use --resolution \(chosen.name)\n"))
    let processor = try ImageProcessor.find(in: trial.folder.path("run/student"))
    #expect(processor?.resize == .longestEdge(chosen.side))
    #expect(first.output.contains("set has 10 questions") && !first.output.contains("kernels"))
    let page = try trial.text("run/report.html")
    #expect(page.contains("\(chosen.name) (chosen)"))

    let again = try await run(options + ["--verbose"])
    #expect(!again.log.contains("the student gets") && again.output.contains("kernels"))
    #expect(answerRequests == 50)
  }
}
