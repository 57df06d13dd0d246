import ComdBasics
import ComdKernels
import Foundation
import TestSupport
import Testing

@testable import ComdLabeling
@testable import ComdTaskRules

/// A folder of synthetic features on which the real heads are fitted: a small first sample, the
/// iterations that `LabelingPlan` asks for, no validation set, and then the certificate.
private struct SimulatedFlow {
  private static let classes = ["common", "other", "rare"]
  private static let images = 800

  private var run: SimulatedLabeling
  private var features: [[Float]] = []
  private var teacher: [Int] = []
  private let names: ClassNames
  private let compute: Compute

  init(_ scenario: LabelingFlowSimulationTests.Scenario, seed: Int) throws {
    func axis(_ index: Int) -> [Float] { (0..<3).map { $0 == index ? 1 : 0 } }
    run = try SimulatedLabeling(seed: seed)
    compute = try Compute()
    names = ClassNames(embeddings: scenario.nameOrder.map(axis), columns: 0..<3)
    var random = SeededRandom(seed: UInt64(seed), "features")
    for _ in 0..<Self.images {
      let shown = random.unit() < 0.02 ? 2 : random.below(2)
      features.append(axis(shown).map { $0 + Float(scenario.spread * (random.unit() - 0.5)) })
      teacher.append(random.unit() < scenario.invisible ? 2 : shown)
    }
    run.add(Self.images) { [teacher] image, index, _ in image.teacher = Self.classes[teacher[index]]
    }
  }

  mutating func label() async throws -> (isFalse: Bool, requests: Int) {
    let first = LabelingPlan.firstSample(images: Self.images, limit: 100_000, isRefitted: true)
    var trained = Array(0..<first)
    for _ in 0..<LabelingPlan.iterations {
      let doubts = refit(on: trained)
      let known = Set(trained)
      let candidates = features.indices.filter { !known.contains($0) }
      let (count, _) = LabelingPlan.next(
        errors: candidates.map { doubts[$0].error }, unanswered: candidates.count,
        images: Self.images, agreement: 0.95, trained: trained.count, left: nil)
      if count == 0 { break }
      trained += candidates.sorted { doubts[$0].margin < doubts[$1].margin }.prefix(count)
    }
    for index in trained {
      run.answers.teacher[run.files[index].content] = .answer(Self.classes[teacher[index]])
    }
    let call = try #require(try await run.label())
    #expect(call.certificates.map(\.isMet) == [true])
    return (call.isFalse, trained.count + run.requests)
  }

  /// Makes new heads the folder's student.
  private mutating func refit(on trained: [Int]) -> [Uncertainty] {
    let examples = trained.map { features[$0] }
    let targets = ProbeTargets(
      sizes: [3], classes: trained.map { [teacher[$0]] }, probabilities: trained.map { _ in [] })
    let probe = LinearProbe(
      examples, columns: 0..<3, targets, names: names, lambdas: [1], on: compute)
    let fitted = probe.fit(examples, targets, on: compute)
    let weight = fitted.weight.array
    let bias = fitted.bias.array
    let noise = probe.noise
    var doubts: [Uncertainty] = []
    for (index, x) in features.enumerated() {
      func logit(_ row: Int) -> Double {
        var sum = bias[row] + weight[3 * row] * x[0]
        sum += weight[3 * row + 1] * x[1]
        sum += weight[3 * row + 2] * x[2]
        return Double(sum)
      }
      let logits = [logit(0), logit(1), logit(2)]
      let best = argmax(logits)
      let total = logits[best] + log(logits.reduce(0) { $0 + exp($1 - logits[best]) })
      run.files[index].student = Self.classes[best]
      run.files[index].confidence = Float(exp(logits[best] - total))
      doubts.append(Uncertainty([logits.map { $0 - total }], noise: noise))
    }
    return doubts
  }
}

@Suite("Labeling from a small first sample, in simulation")
struct LabelingFlowSimulationTests {
  struct Scenario {
    var title: String
    /// The class that each name really describes.
    var nameOrder = [0, 1, 2]
    /// The width of the features' noise. Above 1, the classes overlap.
    var spread = 1.0
    /// The fraction of the images whose answer no feature shows.
    var invisible = 0.0
  }

  static let scenarios = [
    Scenario(title: "overlapping classes", spread: 1.7),
    Scenario(title: "misleading names", nameOrder: [0, 2, 1], spread: 1.7),
    Scenario(title: "errors that the student cannot see", invisible: 0.08),
  ]

  @Test("gives a false certificate for at most a tenth of the seeds", arguments: scenarios)
  func holds(_ scenario: Scenario) async throws {
    let seeds = trials(15, of: 300)
    var results: [(isFalse: Bool, requests: Int)] = []
    for seed in 0..<seeds {
      var flow = try SimulatedFlow(scenario, seed: seed)
      results.append(try await flow.label())
    }
    let falseCount = results.count(where: \.isFalse)
    let median = results.map(\.requests).sorted()[seeds / 2]
    print("simulation: \(scenario.title): \(falseCount) of \(seeds) false, \(median) requests")
    #expect(falseCount <= mostEvents(at: Certificate.risk, in: seeds))
  }
}
