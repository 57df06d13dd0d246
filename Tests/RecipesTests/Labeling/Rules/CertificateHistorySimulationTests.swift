import ComdBasics
import Foundation
import TestSupport
import Testing

@testable import ComdLabeling

/// A kind of folder, and what its user does from call to call.
struct LabelingScenario: Sendable, CustomTestStringConvertible {
  var testDescription: String
  /// False if the calls belong to several runs, each of which has its own risk.
  var isOneRun = true
  var play: @Sendable (inout SimulatedLabeling) async throws -> Void

  init(
    _ name: String, isOneRun: Bool = true,
    _ play: @escaping @Sendable (inout SimulatedLabeling) async throws -> Void
  ) {
    testDescription = name
    self.isOneRun = isOneRun
    self.play = play
  }
}

private let scenarios = [
  LabelingScenario("a student just below the target, with equal confidences") { run in
    run.addJustBelow(0.95, images: [60, 400, 1_000][run.random.below(3)])
    try await run.label()
    try await run.label()
  },
  LabelingScenario("a burst of frames with equal pixels, all of them wrong") { run in
    run.addCalibrated(500, shape: 100)
    run.add(500) { image, _, _ in
      image.confidence = 0.85
      image.teacher = "other"
    }
    try await run.label()
  },
  LabelingScenario("copies of files, of which more are made later") { run in
    run.addJustBelow(0.95, images: 300)
    run.files += Array(repeating: run.files[0], count: 8) + run.files.suffix(100)
    try await run.label()
    run.files += Array(repeating: run.files[1], count: 20) + run.files.suffix(200)
    try await run.label()
  },
  LabelingScenario("a student that is most confident where it is wrong") { run in
    run.add(500) { image, number, random in
      let isWrong = number < 35
      image.confidence = isWrong ? 1 : Float(0.9 + 0.1 * random.unit())
      if isWrong { image.teacher = "other" }
    }
    try await run.label()
  },
  LabelingScenario("a recall target, with a limit that ends among the student's finds") { run in
    run.add(600) { image, _, _ in
      image.student = "rare"
      image.teacher = "other"
    }
    run.add(600)
    try await run.label(recall: ["rare": 0.9], limit: 400)
    try await run.label(recall: ["rare": 0.9], limit: 550)
  },
  LabelingScenario("a rare class that the student overlooks, and that is named later") { run in
    run.add(560)
    run.add(40) { image, number, _ in
      image.teacher = "rare"
      if number >= 9 { image.student = "rare" }
    }
    try await run.label()
    try await run.label(recall: ["rare": 0.8])
    try await run.label(recall: ["rare": 0.8, "other": 0.5])
  },
  LabelingScenario("limits and targets that change") { run in
    run.addCalibrated(600, shape: 8, hidden: 0.05)
    try await run.label(limit: 100)
    try await run.label(0.9, limit: 200)
    try await run.label(0.98, limit: 300)
    try await run.label()
  },
  LabelingScenario("the errors that were found are deleted") { run in
    run.addCalibrated(1_000, shape: 1e6, hidden: 0.15)
    try await run.label(limit: 150)
    run.deleteKnownErrors()
    try await run.label(limit: 150)
    try await run.label(limit: 300)
  },
  LabelingScenario("the errors are deleted, and a new run begins", isOneRun: false) { run in
    run.addCalibrated(1_000, shape: 1e6, hidden: 0.15)
    try await run.label(limit: 150)
    run.deleteKnownErrors()
    run.deleteRun()
    try await run.label(limit: 150)
  },
  LabelingScenario("refused images are deleted, or sent again") { run in
    run.add(800) { image, number, _ in
      if number < 100 { image.teacher = nil }
    }
    try await run.label()
    let answersNow = run.random.below(2) == 0
    if answersNow {
      for index in 0..<100 { run.files[index].teacher = index < 90 ? "other" : "common" }
      run.answers.teacher = run.answers.teacher.filter { $0.value != .unanswered }
    } else {
      run.deleteKnownErrors()
    }
    try await run.label()
  },
  LabelingScenario("the teacher refuses for a while, and those images are sent again") { run in
    run.addCalibrated(2_000, shape: 1e6, hidden: 0.12)
    run.add(400)
    try await run.label(0.8, limit: 150)
    let healthy = run.files
    let unseen = (2_000..<2_400).filter { run.answers.teacher[healthy[$0].content] == nil }
    for index in unseen.prefix(200) {
      // These are chosen, although the target has been reached.
      run.answers.incomplete.insert(healthy[index].content)
      run.files[index].teacher = nil
    }
    try await run.label(0.5)
    run.files = healthy
    run.answers.teacher = run.answers.teacher.filter { $0.value != .unanswered }
    try await run.label(0.5)
  },
  LabelingScenario("every call is killed early, and the errors so far are deleted") { run in
    run.addCalibrated(2_000, shape: 1e6, hidden: 0.12)
    for _ in 0..<12 {
      try await run.label(stop: .kill(afterRequests: 11))
      run.deleteKnownErrors()
    }
    try await run.label(limit: run.requests + 30)
  },
  LabelingScenario("a batch just below the target is added before every call") { run in
    for _ in 0..<6 {
      run.addJustBelow(0.95, images: 250)
      try await run.label(limit: run.requests + 100)
    }
  },
  LabelingScenario("the folder is replaced, in part and then as a whole") { run in
    run.addCalibrated(400, shape: 100)
    try await run.label()
    run.files.removeLast(150)
    run.addJustBelow(0.95, images: 150)
    try await run.label()
    run.files = []
    run.addJustBelow(0.95, images: 400)
    try await run.label()
  },
  LabelingScenario("a random folder, with a random history") { run in
    run.addRandomImages()
    var removed: [SimulatedImage] = []
    for _ in 0..<5 {
      try await run.labelWithRandomOptions()
      run.changeAtRandom(removed: &removed)
    }
  },
]

extension SimulatedLabeling {
  fileprivate mutating func addRandomImages() {
    addJustBelow(0.95, images: 50 + random.below(200))
    addCalibrated(random.below(200), shape: 20, hidden: 0.04)
    let burstConfidence = Float(random.unit())
    let sharedContent = random.below(2) == 0 ? random.next() : nil
    add(random.below(40)) { image, _, _ in
      image.content = sharedContent ?? image.content
      image.confidence = burstConfidence
      image.teacher = "other"
    }
    add(random.below(30)) { image, _, random in
      image.teacher = "rare"
      if random.unit() < 0.75 { image.student = "rare" }
    }
    add(random.below(6)) { image, _, _ in image.teacher = nil }
    add(random.below(4)) { image, _, _ in image.student = nil }
  }

  fileprivate mutating func labelWithRandomOptions() async throws {
    let agreement = [0.9, 0.95, 0.95, 0.98][random.below(4)]
    let recall = random.below(3) == 0 ? ["rare": 0.8] : [:]
    let limit = random.below(2) == 0 ? answers.teacher.count + random.below(250) : nil
    if random.below(3) == 0 {
      try await label(
        agreement, recall: recall, limit: limit, stop: .kill(afterRequests: random.below(60)))
      deleteKnownErrors()
    }
    let stop = random.below(4) == 0 ? Stop.budget(requests: random.below(100)) : .never
    try await label(agreement, recall: recall, limit: limit, stop: stop)
  }

  fileprivate mutating func changeAtRandom(removed: inout [SimulatedImage]) {
    switch random.below(8) {
    case 0:
      addRandomImages()
    case 1:
      deleteKnownErrors()
    case 2:
      // Only the user can see which of the student's answers are right.
      removed += files.filter { !$0.isError }.suffix(100)
      let contents = Set(removed.map(\.content))
      files.removeAll { contents.contains($0.content) }
    case 3:
      files += removed
      removed = []
    case 4:
      files.removeLast(min(100, files.count))
      addJustBelow(0.95, images: 100)
    case 5:
      for file in files.prefix(20) { answers.labels[file.content] = "other" }
    case 6:
      answers.labels = [:]
      answers.teacher = answers.teacher.filter { $0.value != .unanswered }
    default:
      files = random.shuffled(files)
    }
  }
}

@Suite("Certificates, over a history of reruns")
struct CertificateHistorySimulationTests {
  private static let seeds = trials(20, of: 300)
  /// A risk of 10 %, and three standard errors.
  private static let falseMax = trials(6, of: 45)

  @Test(
    "are false for about a tenth of the seeds at most, in each call and in any",
    arguments: scenarios)
  func hold(_ scenario: LabelingScenario) async throws {
    var falseByCall: [Int] = []
    var falseInAnyCall = 0
    for seed in 0..<Self.seeds {
      var run = try SimulatedLabeling(seed: seed)
      try await scenario.play(&run)
      try #require(!run.calls.isEmpty)
      // A call may end before it is killed, so some seeds have more calls than others.
      while falseByCall.count < run.calls.count { falseByCall.append(0) }
      for (number, call) in run.calls.enumerated() where call.isFalse { falseByCall[number] += 1 }
      if run.calls.contains(where: \.isFalse) { falseInAnyCall += 1 }
    }
    print(
      "simulation: \(scenario.testDescription): false in \(falseByCall) of \(Self.seeds) seeds, "
        + "in any call \(falseInAnyCall)")
    #expect(falseByCall.allSatisfy { $0 <= Self.falseMax })
    if scenario.isOneRun { #expect(falseInAnyCall <= Self.falseMax) }
  }

  @Test("share a risk of 10 % among all samples of a run")
  func risk() async throws {
    #expect((0..<100_000).map(Certificate.risk(after:)).reduce(0, +) <= Certificate.risk)
    var run = try SimulatedLabeling(seed: 1)
    for images in [2_000, 5, 2_000, 2_000] {
      run.add(images)
      try await run.label()
    }
    // The five images need no sample.
    let risks = run.history.batches.filter(\.sample.hasDrawn).map(\.sample.risk)
    #expect(risks == (0..<3).map(Certificate.risk(after:)))
  }

  @Test("are the same after a kill at any request", arguments: [nil, 250])
  func resumes(limit: Int?) async throws {
    var whole = try SimulatedLabeling(seed: 1)
    whole.hasEndpoint = true
    whole.addCalibrated(800, shape: 6)
    whole.files += whole.files.prefix(100)
    let start = whole
    let expected = try #require(try await whole.label(limit: limit))
    for requests in [1, 7, 31] {
      var run = start
      while try await run.label(limit: limit, stop: .kill(afterRequests: requests)) == nil {}
      #expect(run.calls[0].certificates == expected.certificates)
      #expect(run.calls[0].output == expected.output)
    }
  }

  @Test(
    "are the same after a kill at any save, in any order of the replies, and repeat no request",
    arguments: [nil, 260])
  func resumesAtEverySave(limit: Int?) async throws {
    var start = try SimulatedLabeling(seed: 5)
    start.hasEndpoint = true
    start.addCalibrated(250, shape: 10)
    // A call without requests makes these images a batch, so that there are two.
    try await start.label(limit: 0)
    start.addCalibrated(250, shape: 6)
    start.add(3) { image, _, _ in image.teacher = nil }
    start.add(3) { image, _, _ in image.student = nil }
    start.files += start.files.suffix(20)
    var whole = start
    let expected = try #require(try await whole.label(limit: limit))
    #expect(expected.certificates.map { $0.chosen > 0 && $0.drawn > 0 }.contains(true))

    for isWritten in [false, true] {
      for saves in 0... {
        var run = start
        run.random = SeededRandom(seed: UInt64(saves), "order of replies")
        let stop = SimulatedLabeling.Stop.killWhileSaving(afterSaves: saves, isWritten: isWritten)
        guard try await run.label(limit: limit, stop: stop) == nil else {
          #expect(saves > 10)
          break
        }
        #expect(try await run.label(limit: limit)?.output == expected.output)
        #expect(run.history == whole.history)
        #expect(run.requests == whole.requests)
      }
    }
  }

  @Test("take no more requests at a limit that they have reached, until it is raised")
  func limitReached() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.hasEndpoint = true
    run.addCalibrated(1_000, shape: 3)
    let first = try await run.label(limit: 300)
    #expect(run.requests == 287)
    #expect(try await run.label(limit: 300)?.output == first?.output)
    #expect(run.requests == 287)
    #expect(try await run.label(limit: 2_000)?.certificates.map(\.isMet) == [true])
  }

  @Test("count a review's replies toward their limit, and get no request back for a deleted one")
  func sharedLimit() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.addCalibrated(1_000, shape: 3)
    try await run.label(limit: 300, stop: .kill(afterRequests: 50))
    let reviewed = (0..<40).map { _ in run.random.next() }
    for content in reviewed { run.answers.teacher[content] = .answer("common") }
    try await run.label(limit: 300)
    #expect(run.requests == 260)
    run.answers.teacher[reviewed[0]] = nil
    try await run.label(limit: 300)
    #expect(run.requests == 260)
  }

  @Test("cost nothing more after a rerun, a move or a lower target")
  func rerun() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.addCalibrated(2_000, shape: 10)
    let first = try await run.label()
    let requests = run.requests
    run.files.reverse()
    #expect(try await run.label()?.certificates == first?.certificates)
    try await run.label(0.9)
    #expect(run.requests == requests)
  }

  @Test("begin a new sample if a drawn image is deleted before its round is complete")
  func interruptedDraw() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.add(1_000)
    try await run.label(stop: .kill(afterRequests: 5))
    let replies = run.answers.teacher
    run.files.removeAll { replies[$0.content] != nil }
    #expect(try await run.label()?.certificates.map(\.isMet) == [true])
    #expect(run.history.batches[0].sample.risk == Certificate.risk(after: 1))
  }

  @Test("are reached once the teacher answers the images that it had refused")
  func refusalsSentAgain() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.add(5_000) { image, number, _ in image.teacher = number < 1_000 ? nil : "common" }
    #expect(try await run.label()?.certificates[0].isHopeless == true)
    let refused = run.answers.teacher.count { $0.value == .unanswered }
    for index in run.files.indices { run.files[index].teacher = "common" }
    run.answers.teacher = run.answers.teacher.filter { $0.value != .unanswered }
    let requestsBefore = run.requests
    let certificate = try #require(try await run.label()?.certificates.first)
    #expect(certificate.isMet && certificate.unanswered == 0)
    #expect(run.requests - requestsBefore < refused + 200)
  }

  @Test("do not rest on stored evidence whose numbers are out of range")
  func damaged() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.add(500)
    try await run.label()
    let damages: [(inout Sample) -> Void] = [
      { $0.risk = 1 }, { $0.risk = .nan }, { $0.claims = [] }, { $0.claims[0].bet = 1 },
      { $0.claims[0].count.remove(images: 400, knownHits: 0) },
      { $0.claims[0].count.remove(images: 0, knownHits: 1 << 62) },
      { $0.openRound = Sample.Round(isDrawn: true, images: [1, 1]) },
    ]
    for damage in damages {
      var damaged = run
      damage(&damaged.history.batches[0].sample)
      try await damaged.label()
      #expect(damaged.history.samplesDrawn == 2)
    }
  }
}
