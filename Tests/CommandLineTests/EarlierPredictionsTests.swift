import BlobStore
import Domain
import Foundation
import JSON
import Locks
import Store
import TestSupport
import Testing

@testable import Comd

@Suite("The lines of an earlier comd predict")
struct EarlierPredictionsTests {
  private let folder: TemporaryFolder
  private var out: String { folder.path("answers.jsonl") }

  /// Files that were not changed just now, so that their timestamps count. Each stands for an
  /// image, and its name for the answer.
  private static let contents = ["LICENSE", "Makefile", "README.md", "packages.txt"]

  /// The folder has `0`, `1` and `2`, each with its line.
  init() throws {
    folder = try TemporaryFolder()
    let file = try PredictionFile(out, settings: [:])
    for number in 0..<3 {
      let path = try link("photos/\(number)", to: number)
      try file.append([
        "image": .string("\(number)"), "answer": .string(Self.contents[number]),
        "digest": Digest(ofFile: path).json,
      ])
    }
  }

  @discardableResult
  private func link(_ name: String, to content: Int) throws -> String {
    let path = try folder.write(name, "")
    unlink(path)
    try #require(symlink(repository.appending(path: Self.contents[content]).path, path) == 0)
    return path
  }

  private struct Outcome {
    /// As `image=answer`.
    var lines: [String] = []
    var unanswered: [String]
    var verifiedLines: Int
    var messages: String
  }

  private func reconcile(_ deleted: EarlierPredictions.DeletedImages = .keepLines) throws -> Outcome
  {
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
      &file, with: images, unanswered: queue, deleted: deleted, reporter)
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
    #expect(try reconcile().verifiedLines == 3)
    for (name, content) in [0, 1, 3].enumerated() { try link("next/\(name)", to: content) }
    try #require(rename(folder.path("photos"), folder.path("done")) == 0)
    try #require(rename(folder.path("next"), folder.path("photos")) == 0)
    let outcome = try reconcile()
    #expect(outcome.lines == ["0=LICENSE", "1=Makefile"] && outcome.unanswered == ["2"])
    #expect(outcome.messages.contains("1 images, such as 2, have changed"))
  }

  @Test("follow images that are renamed, or that exchange their names")
  func moved() throws {
    try link("photos/0", to: 1)
    try link("photos/1", to: 0)
    try #require(rename(folder.path("photos/2"), folder.path("photos/renamed")) == 0)
    let outcome = try reconcile()
    #expect(outcome.lines == ["1=LICENSE", "0=Makefile", "renamed=README.md"])
    #expect(outcome.unanswered.isEmpty && outcome.messages.contains("3 images were moved"))
  }

  @Test("are kept with a warning if their image is deleted, but not for comd label")
  func deleted() throws {
    unlink(folder.path("photos/1"))
    let kept = try reconcile()
    #expect(kept.lines.count == 3 && kept.messages.contains("such as 1, are no longer"))
    #expect(try reconcile(.removeLines).lines == ["0=LICENSE", "2=README.md"])
  }

  @Test("do not rest on the timestamps of a file that has only just been written")
  func recent() throws {
    unlink(folder.path("photos/1"))
    let source = try Data(contentsOf: repository.appending(path: Self.contents[1]))
    let path = try folder.write("photos/1", source)
    let outcome = try reconcile()
    var status = stat()
    stat(path, &status)
    let isStillRecent = time(nil) <= status.st_ctim.tv_sec + 2
    #expect(outcome.unanswered.isEmpty && (outcome.verifiedLines == 1 || !isStillRecent))
  }
}
