import CoordinatorRuntime
import Distillation
import Domain
import Foundation
import Logging
import Probing
import Schemas
import Settings
import Store
import Tasks
import Transformer

// Active learning: heads are fitted to the answers so far, and choose the teacher's next images.

extension ClassifierProber {
  /// Images are chosen from this many times as many with the smallest margins, but from at most
  /// `EncoderSearch.imagesMax`.
  private static let shortlistFactor = 4
  /// The features of this many candidates are in memory at a time.
  private static let chunk = 500

  /// - Returns: nil if the teacher is to get no more training images.
  func select(with extractor: Extractor, without failed: Set<Digest>) throws -> ProbeStep? {
    guard let requestPlan else { return nil }
    let split = try store.split(of: io.plan(in: store), upTo: iteration)
    let unused = Set((split.candidates ?? []).map(\.digest)).subtracting(failed)
    let candidates = requestPlan.candidates.indices.filter {
      unused.contains(requestPlan.candidates[$0].images[0])
    }
    if candidates.isEmpty { return nil }
    let images = candidates.map { requestPlan.candidates[$0].images[0] }
    try requireFeatures(
      of: examples.map(\.image) + images + asked.filter { !failed.contains($0) }, from: extractor)
    let (doubts, noise) = try uncertainties(of: images, extractor)
    let count =
      try io.task.agreement.map { try labelingCount(doubts, noise: noise, split, agreement: $0) }
      ?? requestPlan.perIteration
    if count == 0 { return nil }

    let method = io.settings.method
    let margins = Dictionary(
      uniqueKeysWithValues: doubts.map { Float($0.margin) }.enumerated().map { ($0, $1) })
    let size = min(Self.shortlistFactor * count, EncoderSearch.imagesMax)
    let isDiverse = method.selection == .margin && size > count
    var chosen = method.selection.select(
      isDiverse ? size : count, margins: margins,
      seed: Seeds(run: method.seed).selection(iteration: iteration))
    if isDiverse {
      chosen = try diverseSample(
        count, margins: chosen.map { doubts[$0].margin },
        features: features(of: chosen.map { images[$0] }, from: extractor), on: compute
      ).map { chosen[$0] }
    }
    return .selected(chosen.map { candidates[$0] }.sorted())
  }

  private func uncertainties(of images: [Digest], _ extractor: Extractor) throws -> (
    [Uncertainty], noise: [Double]
  ) {
    let known = try features(of: examples.map(\.image), from: extractor)
    let count = min(known.count, EncoderSearch.imagesMax)
    let probe = LinearProbe(
      Array(known.prefix(count)), columns: 0..<extractor.jobs.count, targets(of: count), on: compute
    )
    let (weight, bias) = probe.fit(known, targets(of: known.count), on: compute)
    let (linear, noise) = (LinearHeads(sizes: heads.sizes, weight: weight, bias: bias), probe.noise)
    let all = try stride(from: 0, to: images.count, by: Self.chunk).flatMap { start in
      try Task.checkCancellation()
      return try features(of: Array(images[start...].prefix(Self.chunk)), from: extractor).map {
        Uncertainty(linear.logprobs($0, on: compute), noise: noise)
      }
    }
    return (all, noise)
  }

  /// Also forecasts the requests, and warns if labeling will save little.
  private func labelingCount(
    _ doubts: [Uncertainty], noise: [Double], _ split: TaskSplit, agreement: Double
  ) throws -> Int {
    let known = split.evaluation.count + split.training.count
    let outlook = try Budget(io.settings, store: store).outlook()
    let paid = split.evaluation.count + split.training.count { $0.label == nil }
    let (count, forecast) = LabelingPlan.next(
      errors: doubts.map(\.error), unanswered: max(0, split.images - known), images: split.images,
      agreement: agreement, trained: examples.count,
      left: min(outlook.answers ?? .max, io.task.maxTeacherRequests - paid))
    let total = known + forecast
    let cost = outlook.cost.map { String(format: ", which cost %.2f", $0 * Double(total)) } ?? ""
    preparation.log.notice(
      """
      forecast after \(known) answers: \(total) in all for \(split.images) images\(cost); fewer if \
      the student improves
      """)
    // The first forecasts are high even where the student learns well.
    guard iteration >= 4, 4 * total > 3 * split.images, try store.fact("warned_of_cost") == nil
    else {
      return count
    }
    try store.setFact("warned_of_cost", "true")
    let random = 1 - noise.reduce(1) { $0 * (1 - $1) }
    let cause =
      random > 1 - agreement
      ? "about \(Int(100 * random)) % of the teacher's answers look random: it contradicts itself, "
        + "or sees something that the student cannot"
      : "the student is still unsure of most images"
    preparation.log.warning(
      """
      little will be saved, because \(cause). Lower --agreement, or improve the prompt; \
      `comd review` shows the disagreements
      """)
    return count
  }
}
