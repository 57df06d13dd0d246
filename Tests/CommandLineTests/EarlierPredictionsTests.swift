import ComdBlobStore
import ComdMessages
import ComdPlatform
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd

@Suite("The lines of an earlier comd predict")
struct EarlierPredictionsTests {
  private let folder: TemporaryFolder
  private var out: String { folder.path("answers.jsonl") }

  /// The folder has the files `0`, `1` and `2`, each with its line. A file's content is one letter,
  /// which is also its answer.
  init() throws {
    folder = try TemporaryFolder()
    let file = try PredictionFile(out, settings: [:])
    for (number, content) in ["a", "b", "c"].enumerated() {
      let path = try folder.write("photos/\(number)", content)
      let digest = try Digest(ofFile: path).json
      try file.append(["image": .string("\(number)"), "answer": .string(content), "digest": digest])
    }
  }

  private struct Outcome {
    /// As `image=answer`.
    var lines: [String] = []
    var unanswered: [String]
    var verifiedLines: Int
    var messages: String
  }

  /// - Parameter now: by default, long after the files were written.
  private func reconcile(
    _ deleted: EarlierPredictions.DeletedImages = .keepLines, now: Date = .distantFuture
  ) throws -> Outcome {
    let images = folder.path("photos")
    let queue = try NameQueue(path: folder.path("\(UUID()).sqlite"))
    for name in try FileManager.default.contentsOfDirectory(atPath: images) {
      try queue.insert(name)
    }
    let messages = Mutex("")
    let reporter = Reporter { event in
      if case .progress = event { return }
      messages.withLock { $0 += "\(event)" }
    }
    var file = try PredictionFile(out, settings: [:])
    _ = try EarlierPredictions.reconcile(
      &file, with: ImageInputs(folder: images), unanswered: queue, deleted: deleted, now: now,
      reporter)
    var outcome = try Outcome(
      unanswered: queue.names(after: "", count: 10), verifiedLines: file.verifiedLines.count,
      messages: messages.withLock { $0 })
    try file.forEachPrediction { _, image, members in
      guard case .string(let answer) = members["answer"] else { return }
      outcome.lines.append(image + "=" + answer)
    }
    return outcome
  }

  @Test("are replaced if another folder takes the place of theirs, however old its files are")
  func swapped() throws {
    for (name, content) in ["a", "b", "d"].enumerated() {
      try folder.write("next/\(name)", content)
    }
    #expect(try reconcile().verifiedLines == 3)
    try #require(rename(folder.path("photos"), folder.path("done")) == 0)
    try #require(rename(folder.path("next"), folder.path("photos")) == 0)
    let outcome = try reconcile()
    #expect(outcome.lines == ["0=a", "1=b"] && outcome.unanswered == ["2"])
    #expect(outcome.messages.contains("1 images, such as 2, have changed"))
  }

  @Test("follow images that are renamed, or that exchange their names")
  func moved() throws {
    try folder.write("photos/0", "b")
    try folder.write("photos/1", "a")
    try #require(rename(folder.path("photos/2"), folder.path("photos/renamed")) == 0)
    let outcome = try reconcile()
    #expect(outcome.lines == ["1=a", "0=b", "renamed=c"])
    #expect(outcome.unanswered.isEmpty && outcome.messages.contains("3 images were moved"))
  }

  @Test("are kept with a warning if their image is deleted, but not for comd label")
  func deleted() throws {
    unlink(folder.path("photos/1"))
    let kept = try reconcile()
    #expect(kept.lines.count == 3 && kept.messages.contains("such as 1, are no longer"))
    #expect(try reconcile(.removeLines).lines == ["0=a", "2=c"])
  }

  @Test("do not rest on the timestamps of a file that has only just been written")
  func recent() throws {
    let outcome = try reconcile(now: .distantPast)
    #expect(outcome.unanswered.isEmpty && outcome.verifiedLines == 0)
  }
}
