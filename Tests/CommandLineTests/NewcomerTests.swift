import ComdMessages
import ComdSharedSteps
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdTask
@testable import ComdTaskRules

@Suite("A new user", .timeLimit(.minutes(20)))
struct NewcomerTests {
  private static let teacher = TaskTrial.models + "/teacher"

  private func classify(_ trial: TaskTrial, _ options: [String] = []) async throws -> (
    output: String, log: String
  ) {
    try await trial.comd(
      "run", "--teacher", Self.teacher, "--student", Self.teacher + ":48", "--images", trial.images,
      "--prompt", "what covers the ground ?", "--choices", "sand,water,grass,stars", "--workers",
      "1", "--dir", trial.folder.path("first"), more: options)
  }

  private func makeVerdict(teacher: [String], target: Double = 0.9, student: (Int) -> TaskAnswer)
    throws -> Verdict
  {
    let task = ImageTask(prompt: "?", answer: .choice(try Choices(Set(teacher).sorted())))
    let rows = teacher.enumerated().map { number, answer in
      EvaluatedImage(
        image: TaskSplit.Item(name: "\(number)", digest: Digest(words: (0, 0, 0, 0))),
        isValidation: true, teacher: answer, untrained: nil, student: student(number))
    }
    return Verdict(task, rows, training: teacher + teacher + teacher, target: target)
  }

  @Test("reads in the headline why a student with a high agreement is rejected")
  func missedClass() throws {
    let answers = (0..<400).map { $0 < 10 ? "rare" : $0.isMultiple(of: 2) ? "a" : "b" }
    let verdict = try makeVerdict(teacher: answers) { number in
      TaskAnswer(text: number < 10 ? "a" : answers[number], confidence: 0.9)
    }
    #expect(verdict.wording.headline.hasSuffix("not good enough. It is unreliable on 'rare'."))
  }

  @Test("gets a larger validation set from the command that an inconclusive verdict advises")
  func followsAdvice() async throws {
    let trial = try await TaskTrial(images: 400)
    let first = try await classify(trial, ["--target", "0.95"])
    try #require(try trial.report("first").verdict?.outcome == .unknown)

    let advice = try #require(first.output.firstMatch(of: /(--results-from .*-size (\d+))`/))
    let next = try await classify(trial, advice.1.split(separator: " ").map(String.init))
    #expect(next.log.contains("takes no teacher requests"))
    let verdict = try trial.report("first-validated").verdict
    #expect(verdict?.agreement.student.total == Int(advice.2))
  }

  @Test("is not advised to improve or review a student that has made no error")
  func flawlessStudent() throws {
    let answers = (0..<100).map { $0.isMultiple(of: 2) ? "a" : "b" }
    let verdict = try makeVerdict(teacher: answers, target: 0.97) { number in
      TaskAnswer(text: answers[number], confidence: 0.9)
    }
    #expect(verdict.outcome == .unknown && verdict.adviceSentences[0].contains("--validation-size"))
    #expect(!verdict.adviceSentences.joined().contains(/larger --student|comd review|Add images/))
  }

  @Test("sees a verdict of at most 24 lines, with two things to do, and the rest in the report")
  func briefVerdict() async throws {
    let trial = try await TaskTrial(images: 400)
    let options = ["--student", Self.teacher + ":16", "--target", "0.999"]
    let (output, _) = try await classify(trial, options)
    // The temporary folder's path is far longer than that of a usual run.
    let shown = output.replacing(trial.folder.path("first"), with: "runs/first")
    let lines = shown.split(separator: "\n", omittingEmptySubsequences: false).dropLast()
    #expect(lines.map { max(1, ($0.count + 99) / 100) }.reduce(0, +) <= 24, "\(output)")
    #expect(lines.count { $0.hasPrefix("- ") } == 2)

    let command = try #require(output.firstMatch(of: /: comd (report .*)/))
    let full = try await trial.comd(more: command.1.split(separator: " ").map(String.init)).output
    #expect(full.ranges(of: "\n- ").count > 2 && full.contains("majority-class baseline"))
  }

  @Test("can preview labeling, pays for no answer twice, and can then get a verdict as advised")
  func previewsLabeling() async throws {
    let trial = try await TaskTrial(images: 300)
    let server = try ScriptedServer { _, _ in .json(completion("no")) }
    defer { server.close() }
    func questions() -> [String] { server.questions.filter { $0.contains("is there a circle") } }
    let preview = try await trial.label(
      "a.jsonl", "--teacher-model", "m", "--preview", teacher: server.url)
    #expect(preview.output.contains("every image would need 300 requests"))
    #expect(questions().count == 20)
    #expect(!FileManager.default.fileExists(atPath: trial.folder.path("a.jsonl")))

    let labeled = try await trial.label("a.jsonl", "--teacher-model", "m", teacher: server.url)
    #expect(labeled.output.contains("a.run --teacher \(server.url)"))
    let secret = Teacher("https://host/v1?key=abc123")
    #expect(try !trial.summary("a.run").text(out: "", teacher: secret).contains("abc123"))

    let next = try await trial.comd(
      "run", "--teacher", server.url, "--teacher-model", "m", "--images", trial.images, "--prompt",
      "is there a circle ?", "--choices", "yes,no", "--student", Self.teacher + ":48:2", "--dir",
      trial.folder.path("b"), "--results-from", trial.folder.path("a.run"))
    #expect(!next.log.contains("has no effect"))
    let verdict = try #require(try trial.report("b").verdict)
    #expect(verdict.hasValidationSet && verdict.classifier != nil)
    #expect(Set(questions()).count == questions().count)

    // Each suggestion can be tried after the others.
    let folders = verdict.text.matches(of: /--dir (\S+)/).map { $0.1 }
    #expect(folders.count > 1 && Set(folders).count == folders.count, "\(verdict.text)")
  }

  @Test("learns what a fallback costs at the target, if that is cheaper than at a higher agreement")
  func fallbackAtTarget() throws {
    let answers = (0..<400).map { $0.isMultiple(of: 2) ? "a" : "b" }
    // The student is unsure of 20 errors, and sure of 20 others.
    let text = try makeVerdict(teacher: answers) { number in
      let guess = answers[number < 40 ? number + 1 : number]
      return TaskAnswer(text: guess, confidence: number < 20 ? 0.3 : 0.9)
    }.text
    #expect(text.contains("5.0 % of the images: add `--fallback TEACHER --agreement 0.9`"))
    #expect(text.contains("For 95.0 % agreement, it has to answer 100.0 %."))
  }

  @Test("is left with no dashboard process when a run has ended, not even a zombie")
  func dashboardEnds() async throws {
    let trial = try await TaskTrial(images: 400)
    _ = try await classify(trial)
    let process = try #require(trial.text("first/dashboard.json").firstMatch(of: /"process":(\d+)/))
    #expect(!FileManager.default.fileExists(atPath: "/proc/\(process.1)"))
  }

  @Test("learns that a run was resumed, and that a folder has an unrelated run")
  func forgetsFolder() async throws {
    let trial = try await TaskTrial(images: 60)
    #expect(try await !classify(trial).log.contains("resuming the run"))
    #expect(try await classify(trial).log.contains("resuming the run"))
    let page = try trial.text("first/report.html")
    #expect(page.contains("<th>loss</th><th>agreement</th></tr>"))

    let otherImages = trial.folder.path("others")
    try FileManager.default.copyItem(atPath: trial.images, toPath: otherImages)
    let other = try await trial.comd(
      "run", "--teacher", Self.teacher, "--images", otherImages, "--prompt", "is there a circle ?",
      "--dir", trial.folder.path("first"),
      status: 2)
    #expect(other.log.contains("first already has a different run"))
  }

  @Test(
    "is told how to correct a mistake, before any download or request",
    arguments: [
      (["run", "--images", "./data/images"], "--teacher: missing"),
      (["run", "--imags"], "comd: error: Unknown option"),
      (["run", "--teacher", "localhost:8000", "--images", "./data/images"], "needs a full URL"),
      (
        [
          "run", "--teacher", Self.teacher, "--student", Self.teacher, "--images", "./data/images",
          "--instructions", "./questions.txt",
        ], #"expected JSON such as {"image": "1.jpg", "question""#
      ),
    ])
  func mistakes(arguments: [String], remedy: String) async throws {
    let trial = try await TaskTrial(images: 20)
    _ = try trial.folder.write("questions.txt", "a.png\tis there a circle ?\n")
    let words = (arguments + ["--dir", "./first"]).map { word in
      word.hasPrefix("./") ? trial.folder.path(String(word.dropFirst(2))) : word
    }
    #expect(try await trial.comd(more: words, status: 2).log.contains(remedy))
    #expect(!FileManager.default.fileExists(atPath: trial.folder.path("first/cluster.yaml")))
  }
}
