import ComdBasics
import Foundation
import TestSupport
import Testing

@testable import ComdLabeling

extension SimulatedLabeling {
  /// Adds a real student's scores, from lines of class, confidence and whether it is right.
  ///
  /// - Parameters:
  ///   - noise: the fraction of the right answers that the teacher contradicts.
  ///   - kept: the fraction of the images of a class that are used.
  fileprivate mutating func addCatalogue(noise: Double, kept: (Int) -> Double) throws {
    let text = try String(contentsOfFile: fixture("Tasks/catalogue-scores.txt"), encoding: .utf8)
    for line in text.split(separator: "\n") where !line.hasPrefix("#") {
      let numbers = line.split(separator: " ").compactMap { Double($0) }
      guard random.unit() < kept(Int(numbers[0])) else { continue }
      add(1) { image, _, random in
        image.confidence = Float(numbers[1])
        if numbers[2] == 0 || random.unit() < noise { image.teacher = "other" }
      }
    }
  }

  /// The same images under other digests, which gives them another sample.
  fileprivate func reseeded(_ seed: Int) throws -> SimulatedLabeling {
    var other = try SimulatedLabeling(seed: seed)
    let offset = other.random.next()
    other.files = files
    for index in files.indices { other.files[index].content ^= offset }
    return other
  }

  /// Labels the folder under many seeds, and expects few false certificates.
  fileprivate func expectValid(
    _ name: String, _ agreement: Double, recall: [String: Double] = [:], limit: Int? = nil
  ) async throws {
    let seeds = trials(50, of: 1_000)
    var falseCount = 0
    var requests: [Int] = []
    for seed in 0..<seeds {
      var run = try reseeded(seed)
      let call = try #require(try await run.label(agreement, recall: recall, limit: limit))
      #expect(call.certificates[0].isMet == (limit == nil))
      falseCount += call.isFalse ? 1 : 0
      requests.append(run.requests)
    }
    print(
      "simulation: \(name), \(files.count) images: \(falseCount) of \(seeds) false, "
        + "\(requests.sorted()[seeds / 2]) requests")
    let expected = Certificate.risk * Double(seeds)
    let standardError = (expected * (1 - Certificate.risk)).squareRoot()
    #expect(Double(falseCount) <= expected + 3 * standardError)
  }

  fileprivate mutating func certificate(limit: Int? = nil, _ agreement: Double = 0.95) async throws
    -> Certificate
  {
    try #require(try await label(agreement, limit: limit)?.certificates.first)
  }
}

@Suite("The certificate of a folder, in simulation")
struct CertificateSimulationTests {
  @Test("is false no more often than it says, on a real student's scores", arguments: [0.95, 0.98])
  func storedScores(agreement: Double) async throws {
    let folders: [(name: String, noise: Double, kept: (Int) -> Double)] = [
      ("natural", 0, { _ in 1 }),
      ("balanced", 0, { min(1, Double($0 + 1) / 12) }),
      ("skewed", 0, { $0 < 2 ? 1 : 0.05 }),
      ("noisy", 0.05, { _ in 0.3 }),
    ]
    for folder in folders {
      var run = try SimulatedLabeling(seed: 1)
      try run.addCatalogue(noise: folder.noise, kept: folder.kept)
      try await run.expectValid("\(folder.name) at \(agreement)", agreement)
    }
  }

  @Test(
    "holds for a student that is sure of all its errors, just beyond the target",
    arguments: [60, 400, 2_000])
  func overconfident(images: Int) async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.addJustBelow(0.95, images: images)
    try await run.expectValid("overconfident", 0.95)
  }

  @Test("holds at a limit, which it keeps")
  func limited() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.addCalibrated(2_000, shape: 3, hidden: 0.03)
    try await run.expectValid("limited", 0.98, limit: 400)
    // Without any request, the student has 72 %.
    #expect(try await run.certificate(limit: 400, 0.98).agreement > 0.73)
  }

  @Test("finds a rare class that the student overlooks, if it has a target")
  func recall() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.addCalibrated(1_960, shape: 60)
    run.add(40) { image, number, _ in
      image.teacher = "rare"
      if number >= 10 { image.student = "rare" }
    }
    try await run.expectValid("recall", 0.95, recall: ["rare": 0.8])
    let withoutTarget = try #require(try await run.label())
    #expect(withoutTarget.output.count { $0.text == "rare" } < 32)
    #expect(try await run.label(recall: ["rare": 0.8])?.certificates[0].recall["rare"] ?? 0 >= 0.8)
  }

  @Test("takes few requests for a good student, and chooses the errors of a poor one")
  func economy() async throws {
    var good = try SimulatedLabeling(seed: 1)
    good.addCalibrated(10_000, shape: 200)
    #expect(try await good.certificate().isMet && good.requests < 150)
    var poor = try SimulatedLabeling(seed: 1)
    poor.addCalibrated(10_000, shape: 8)
    let certificate = try await poor.certificate()
    #expect(certificate.isMet && certificate.chosen > certificate.drawn && poor.requests < 2_200)
  }

  @Test("asks about every image without a valid answer, even if the certificate holds without them")
  func invalid() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.add(30) { image, _, _ in image.student = nil }
    run.addCalibrated(10_000, shape: 200)
    let certificate = try await run.certificate()
    #expect(certificate.isMet && certificate.chosen < 60)
    #expect(run.calls[0].output.allSatisfy { $0.text != nil })
  }

  @Test("does not give up on a target that the teacher's refusals still allow")
  func fewRefusals() async throws {
    var folder = try SimulatedLabeling(seed: 1)
    folder.addCalibrated(800, shape: 8)
    for index in 0..<31 { folder.files[index].teacher = nil }
    var reached = 0
    let seeds = trials(10, of: 100)
    for seed in 0..<seeds {
      var run = try folder.reseeded(seed)
      if try await run.certificate().isMet { reached += 1 }
    }
    #expect(reached >= fewestEvents(at: 0.98, in: seeds))
  }

  @Test("counts the teacher's refusals against itself, and gives up early if they are too many")
  func refusals() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.addCalibrated(10_000, shape: 200)
    for index in 0..<2_000 { run.files[index].teacher = nil }
    let refusedInTraining = run.files.prefix(50).map(\.content)
    run.answers.incomplete = Set(refusedInTraining)
    let certificate = try await run.certificate()
    #expect(refusedInTraining.allSatisfy { run.answers.teacher[$0] == .unanswered })
    #expect(!certificate.isMet && certificate.isHopeless)
    #expect(certificate.agreement < 0.8 && run.requests < 600)
  }

  @Test("does not send the whole folder for a recall that a few refusals have put out of reach")
  func recallOutOfReach() async throws {
    var run = try SimulatedLabeling(seed: 1)
    run.addCalibrated(5_000, shape: 200)
    // With 40 images found, a recall of 95 % allows two misses, and each refusal counts as one.
    run.add(45) { image, number, _ in
      image.student = "rare"
      image.teacher = number < 40 ? "rare" : nil
    }
    let certificate = try #require(try await run.label(recall: ["rare": 0.95])).certificates[0]
    #expect(!certificate.isMet && certificate.isHopeless)
    #expect(certificate.agreement >= 0.95)
    #expect(run.requests < 1_500)
  }
}
