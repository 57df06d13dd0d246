import ComdDomain
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdTasks

@Suite("A new user", .timeLimit(.minutes(5)))
struct NewcomerTests {
  private static let teacher = TaskTrial.models + "/teacher"

  private func classify(_ trial: TaskTrial, _ options: String...) async throws -> (
    output: String, log: String
  ) {
    try await trial.comd(
      "run", "--teacher", Self.teacher, "--student", Self.teacher + ":48", "--images", trial.images,
      "--prompt", "what covers the ground ?", "--choices", "sand,water,grass,stars", "--workers",
      "1", "--dir", trial.folder.path("first"), more: options)
  }

  @Test("gets a larger validation set from the command that an inconclusive verdict advises")
  func followsAdvice() async throws {
    let trial = try await TaskTrial(images: 400)
    let first = try await classify(trial, "--target", "0.95")
    try #require(try trial.report("first").verdict?.outcome == .unknown)

    let advice = try #require(first.output.firstMatch(of: /`comd ([^`]* --validation-size (\d+))`/))
    let next = try await trial.comd(more: advice.1.split(separator: " ").map(String.init))
    #expect(next.log.contains("takes no teacher requests"))
    #expect(try trial.report("first-next").verdict?.agreement.student.total == Int(advice.2))
  }

  @Test("is not advised to improve or review a student that has made no error")
  func flawlessStudent() throws {
    let task = ImageTask(prompt: "?", answer: .choice(try Choices(["a", "b"])))
    let answers = (0..<100).map { $0.isMultiple(of: 2) ? "a" : "b" }
    let rows = answers.enumerated().map { number, answer in
      EvaluatedImage(
        image: TaskSplit.Item(name: "\(number)", digest: Digest(words: (0, 0, 0, 0))),
        isValidation: true, teacher: answer, untrained: nil,
        student: TaskAnswer(text: answer, confidence: 0.9))
    }
    let verdict = Verdict(task, rows, training: answers + answers + answers, target: 0.97)
    #expect(verdict.outcome == .unknown && verdict.advice[0].contains("--validation-size"))
    #expect(!verdict.advice.joined().contains(/larger --student|comd review|Add images/))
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
      (["run", "--images", "./data/images"], "--teacher is missing"),
      (["run", "--teacher", "localhost:8000", "--images", "./data/images"], "needs a full URL"),
      (["label", "--preview", "--out", "./a.csv"], "use `comd run --preview`"),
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
