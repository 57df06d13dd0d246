import ComdKernels
import ComdMessages
import Foundation
import Testing

@testable import ComdSharedRules
@testable import ComdTaskRules

@Suite("Agreement within and across related images, in simulation")
struct AgreementGapTests {
  /// How 240 images of four classes are stored. A source is a camera, or a series of shots.
  enum Layout: CaseIterable {
    /// Each of 12 or 24 sources shows one class, and has a look of its own.
    case cameraFolders, seriesInClassFolders
    /// All images are independent. A noisy teacher gives a random answer about half of them.
    case oneFolder, randomFolders, classFolders, noisyClassFolders, rareClassFolder

    var expected: AgreementGap.Relation? {
      self == .cameraFolders ? .folder : self == .seriesInClassFolders ? .series : nil
    }
  }

  private static let draws = 20

  private func normal(_ random: inout SeededRandom) -> [Float] {
    (0..<24).map { _ in
      Float((-2 * log(1 - random.unit())).squareRoot() * cos(2 * .pi * random.unit()))
    }
  }

  private func gap(in layout: Layout, _ random: inout SeededRandom) throws -> AgreementGap? {
    let sources = layout == .seriesInClassFolders ? 24 : 12
    let centers = (0..<4).map { _ in normal(&random) }
    let looks = (0..<sources).map { _ in normal(&random) }
    let lookWeight: Float = layout.expected == nil ? 0 : 1.5
    var names: [String] = []
    var features: [[Float]] = []
    var answers: [[Int]] = []
    for number in 0..<240 {
      let source = random.below(sources)
      let own = layout == .rareClassFolder && random.below(3) > 0 ? 0 : source % 4
      let noise = normal(&random)
      features.append(
        noise.indices.map { 0.6 * centers[own][$0] + lookWeight * looks[source][$0] + noise[$0] })
      let isNoise =
        layout == .noisyClassFolders && random.below(2) == 0
        || layout == .rareClassFolder && random.below(5) == 0
      answers.append([isNoise ? random.below(4) : own])
      let prefix =
        switch layout {
        case .cameraFolders: "\(source)/"
        case .seriesInClassFolders: "\(own)/\(source)_"
        case .oneFolder: ""
        case .randomFolders: "\(random.below(3))/"
        case .classFolders, .noisyClassFolders, .rareClassFolder: "\(own)/"
        }
      names.append(prefix + "\(number)")
    }
    let compute = try Compute()
    let targets = ProbeTargets(sizes: [4], classes: answers, probabilities: answers.map { _ in [] })
    let probe = LinearProbe(features, columns: 0..<24, targets, on: compute)
    let validation = BlockedValidation(probe, features, targets, on: compute)
    return AgreementGap(.folder, agreements: validation.acrossFolders(names.map(folder(ofImage:))))
      ?? AgreementGap(.series, agreements: validation.acrossSeries(names))
  }

  @Test(
    "finds cameras and series that a classifier has memorized, and nothing in independent images",
    arguments: Layout.allCases)
  func crossValidation(layout: Layout) throws {
    var random = SeededRandom(seed: 1)
    let right = try (0..<Self.draws).count { _ in
      try gap(in: layout, &random)?.relation == layout.expected
    }
    print("simulation: a gap in \(layout): right in \(right) of \(Self.draws)")
    #expect(right >= Self.draws - 1)
  }

  /// Of 200 images, the first 160 have a neighbor.
  private func neighborGap(near: Double, far: Double, _ random: inout SeededRandom) throws -> (
    gap: AgreementGap?, verdict: Verdict
  ) {
    let task = ImageTask(prompt: "?", answer: .choice(try Choices(["a", "b", "c", "d"])))
    var rows =
      World(kind: .balanced, images: 160).draw(agreement: near, &random)
      + World(kind: .balanced, images: 40).draw(agreement: far, &random)
    for index in rows.indices {
      rows[index].image = .init(name: "", digest: Digest(words: (UInt64(index), 0, 0, 0)))
    }
    let gap = AgreementGap(task, rows, neighbored: Set(rows.prefix(160).map(\.image.digest)))
    return (gap, Verdict(task, rows, training: ["a"], gaps: [gap].compactMap(\.self)))
  }

  @Test(
    "finds a student that agrees only near its training images, and rarely another",
    arguments: [(1.0, 0.7, 190...200), (0.95, 0.95, 0...4), (0.7, 0.7, 0...4)])
  func neighbors(near: Double, far: Double, expected: ClosedRange<Int>) throws {
    var random = SeededRandom(seed: 1)
    let found = try (0..<200).count { _ in try neighborGap(near: near, far: far, &random).gap != nil
    }
    print("simulation: \(near) with a neighbor, \(far) without: a gap in \(found) of 200")
    #expect(expected.contains(found))
  }

  @Test("shows both figures, and makes the verdict unknown only if the lower one misses the target")
  func verdict() throws {
    var random = SeededRandom(seed: 1)
    let task = ImageTask(prompt: "?", answer: .choice(try Choices(["a", "b", "c", "d"])))
    let rows = World(kind: .balanced, images: 200).draw(agreement: 1, &random)
    func verdict(across: Int) throws -> Verdict {
      let gap = AgreementGap(.folder, agreements: (0..<1_000).map { (true, $0 < across) })
      return Verdict(task, rows, training: ["a", "b", "c", "d"], gaps: [try #require(gap)])
    }
    let low = try verdict(across: 480)
    #expect(low.outcome == .unknown && low.cautions.isEmpty)
    #expect(low.wording.doubts[0].contains("100.0 % within folders, but 48.0 % across them"))
    let high = try verdict(across: 930)
    #expect(high.outcome == .goodEnough && high.wording.cautions[0].contains("--group-by folder"))
  }
}
