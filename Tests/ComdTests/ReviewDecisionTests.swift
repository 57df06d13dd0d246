import ComdFormats
import ComdMessages
import ComdPlatform
import ComdSharedRules
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdTask

@Suite("The decisions and the draws of a review")
struct ReviewDecisionTests {
  private func image(_ name: String = "a.png") -> AnsweredImages.Image {
    var image = AnsweredImages.Image(name: name, digest: Digest(words: (0, 0, 0, 0)))
    image.teacher = "yes"
    image.student = "no"
    return image
  }

  private func run(in folder: String, training: [String] = [], grouping: Grouping? = nil)
    -> AnsweredImages
  {
    AnsweredImages(
      folder: folder, seed: 1, validation: [], evaluated: [], training: training.map { image($0) },
      grouping: grouping)
  }

  @Test(
    "take \"both\" as evidence only where two answers can be right, and \"can't tell\" never",
    arguments: [
      (#""cannotTell": true"#, false, Verdict.Review.Decision.cannotTell),
      (#""cannotTell": true, "right": [true, false], "label": "no""#, true, .cannotTell),
      (#""right": [true, true]"#, true, .cannotTell), (#""right": [true, true]"#, false, .both),
      (#""right": [true, false]"#, true, .teacher), (#""right": [false, false]"#, true, .neither),
      (#""right": [false, false], "label": "No""#, true, .student),
    ])
  func keys(body: String, hasChoices: Bool, expected: Verdict.Review.Decision) throws {
    let task = ImageTask(
      prompt: "?", answer: hasChoices ? .choice(try Choices(["yes", "no"])) : .text)
    let order = try JSONDecoder().decode(
      SubmittedDecision.self, from: Data(#"{"id": "", \#(body)}"#.utf8))
    let decision = try order.decision(about: image(), task)
    #expect(decision.finding == expected)
    #expect(ReviewState(decisions: [decision]).rejectedImages.isEmpty == (expected != .neither))
    #expect((decision.label != nil) == [.teacher, .student].contains(expected))
  }

  @Test("keep a drawn disagreement open although its file is deleted")
  func deleted() {
    let state = ReviewState(drawn: [image()])
    let task = ImageTask(prompt: "?", answer: .text)
    #expect(state.open(of: run(in: "/gone"), task, amongSuspects: false).count == 1)
  }

  private func write(
    scene: Int, as name: String, mirrored: Bool = false, in folder: TemporaryFolder
  )
    throws
  {
    var random = SeededRandom(seed: UInt64(scene))
    let rows = (0..<8).map { _ in (0..<8).map { _ in UInt8(random.below(256)) } }
    let gray = rows.flatMap { mirrored ? $0.reversed() : $0 }
    try folder.write(name, Image(width: 8, height: 8, pixels: gray.flatMap { [$0, $0, $0] }).png())
  }

  @Test(
    "leave out copies and folders of training images, and say so",
    arguments: [nil, Grouping.folder])
  func independent(grouping: Grouping?) async throws {
    let folder = try TemporaryFolder()
    for (scene, name) in ["a/trained", "a/also", "a/sibling", "b/new"].enumerated() {
      try write(scene: scene, as: name, in: folder)
    }
    try write(scene: 0, as: "c/mirrored", mirrored: true, in: folder)
    let events = Mutex(0)
    let candidates = ReviewCandidates(
      run: run(in: folder.path, training: ["a/trained", "a/also"], grouping: grouping), drawn: [],
      reporter: Reporter { _ in events.withLock { $0 += 1 } })
    let names = try await candidates.choose(10).map(\.name).sorted()
    #expect(names == (grouping == nil ? ["a/sibling", "b/new"] : ["b/new"]))
    #expect(events.withLock { $0 } == 1)
  }

  @Test("leave out what the student has learned in a run that is no longer there")
  func trainedElsewhere() async throws {
    let folder = try TemporaryFolder()
    for scene in 0..<3 { try write(scene: scene, as: "\(scene).png", in: folder) }
    var candidates = ReviewCandidates(
      run: run(in: folder.path, training: ["0.png"]), drawn: [], reporter: Reporter { _ in })
    let images = try await candidates.choose(10)
    #expect(images.count == 2)
    candidates.trainedImages = [images[0].digest]
    #expect(try await candidates.choose(10).map(\.name) == [images[1].name])
  }

  @Test("do not begin with the survivors of an earlier review's sample")
  func survivors() async throws {
    let folder = try TemporaryFolder()
    for scene in 0..<100 { try write(scene: scene, as: "\(scene).png", in: folder) }
    let candidates = ReviewCandidates(
      run: run(in: folder.path, training: ["0.png"]), drawn: [], reporter: Reporter { _ in })
    let first = try await candidates.choose(20).map(\.name)
    #expect(try await candidates.choose(20).map(\.name) == first && first.count == 20)
    var next = run(in: folder.path, training: ["0.png", first[0]])
    func repeated(in run: AnsweredImages) async throws -> Int {
      let later = ReviewCandidates(run: run, drawn: [], reporter: Reporter { _ in })
      return try await later.choose(20).count { first.contains($0.name) }
    }
    #expect(try await repeated(in: next) < 12)
    next.seenBefore = first.map { image($0) }
    #expect(try await repeated(in: next) == 0)
    try FileManager.default.removeItem(atPath: folder.path(first[0]))
    #expect(try await candidates.choose(20).count { first.contains($0.name) } < 12)
  }
}
