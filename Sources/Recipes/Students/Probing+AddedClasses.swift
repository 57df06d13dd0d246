import ComdDomain
import ComdSchemas
import ComdTasks
import Foundation
import Logging

// After classes were added to a task, most of the earlier answers are still right. Heads that know
// only the new answers and the class names decide which ones: they have not been taught to give the
// images of a new class an old answer.
extension Probing {
  /// An outdated answer is kept if the classes that it could not name are less probable than this.
  private static let plausibleProbability = 0.1

  /// Adds the candidates' outdated answers to the examples, where a new class is implausible. The
  /// other images stay candidates, so the teacher gets them again if the student is unsure.
  func keepOutdatedAnswers(with encoder: Int) async throws {
    guard keptAnswers == nil, let outdated else { return }
    let candidates = try task.unusedCandidates(after: iteration)
    var answered = try candidates.compactMap { image in
      try outdated.answer(about: image.digest).map { (image: image, answer: $0) }
    }
    try await computeFeatures(of: examples.images + answered.map(\.image.digest), with: encoder)
    answered.removeAll { !features.isReadable($0.image.digest) }

    let logprobs = try predict(answered.map(\.image), with: bestAtFullDepth(of: encoder)) { $0 }
    var kept: [String] = []
    for ((image, answer), own) in zip(answered, logprobs) {
      guard probability(of: answer.missingClasses, in: own) < Self.plausibleProbability,
        let classes = heads.classes(of: answer.text)
      else { continue }
      examples.append(image, classes: classes)
      kept.append(answer.text)
    }
    keptAnswers = kept
    log.notice(
      """
      keeping \(kept.count) of \(answered.count) answers from before classes were added; the other \
      images may be of a new class
      """)
  }

  func warnOfNewClassesWithoutExamples() {
    for (head, added) in (outdated?.newestClasses ?? []).enumerated() {
      let seen = Set(examples.classes.map { $0[head] })
      let unseen = added.filter { !seen.contains($0) }.map { heads.heads[head].labels[$0] }
      if unseen.isEmpty { continue }
      log.warning(
        """
        the student may miss these new classes, of which no training image was found: \
        \(unseen.prefix(20).joined(separator: ", ")). Pass examples as --labels, or set --recall
        """)
    }
  }

  /// The candidates that are most likely of the new classes. A random sample may have no example of
  /// a rare class, and margin sampling does not look for one.
  func likelyExamples(
    of newClasses: [[Int]], count: Int, among candidates: [TaskSplit.Item], _ choice: EncoderChoice
  ) throws -> [TaskSplit.Item] {
    let scores = try predict(candidates, with: choice) { probability(of: newClasses, in: $0) }
    let ranking = candidates.indices.sorted { scores[$0] > scores[$1] }
    return ranking.prefix(count).sorted().map { candidates[$0] }
  }

  /// The probabilities of some classes of each head, added up.
  private func probability(of classes: [[Int]], in logprobs: [[Double]]) -> Double {
    zip(classes, logprobs).flatMap { own, head in own.map { PortableMath.exp(head[$0]) } }.reduce(
      0, +)
  }
}
