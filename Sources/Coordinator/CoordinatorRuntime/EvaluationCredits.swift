import Datasets
import Distillation
package import Domain
import Evaluation
import Foundation
import BlobStore
import Store

/// How each of the student's answers to an evaluation set was graded, so that runs can be compared
/// question by question.
package struct EvaluationCredits: Codable, Equatable, Sendable {
  /// The digest of the ordered questions. Grades are comparable only if the digests match.
  package var questions: Digest
  /// From 0 to 1; nil for a rotation, and where only a judge can grade.
  package var credits: [Double?]

  init(_ answers: [String?], to items: [EvaluationItem]) {
    questions = Self.digest(of: items.map { ($0.images, $0.question) })
    credits = Tally(answers, to: items).credits
  }

  /// - Parameter credits: by item.
  init(_ credits: [Int: Double], for items: [EvaluationQuestion]) {
    questions = Self.digest(of: items.map { ($0.images.map(\.hex), $0.text) })
    self.credits = items.indices.map { credits[$0] }
  }

  private static func digest(of questions: [(images: [String], text: String)]) -> Digest {
    let texts = questions.map { $0.images.joined(separator: "\n") + "\n" + $0.text }
    return Digest(hashing: texts.joined(separator: "\0").utf8)
  }

  /// Reads them from a run's folder.
  ///
  /// - Parameter set: the name of the evaluation set.
  /// - Returns: nil if the student was not evaluated.
  package init?(runFolder: String, set: String, iteration: Int) throws {
    let key = Fact.credits(set: set, iteration: iteration)
    guard let kept: Self = try RunStore(reading: runFolder).largeValue(key) else { return nil }
    self = kept
  }

  func keep(set: String, iteration: Int, in store: RunStore) throws {
    try store.setLargeValue(Fact.credits(set: set, iteration: iteration), self)
  }
}
