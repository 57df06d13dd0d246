import ComdBasics
import ComdBlobStore
import ComdMessages
import ComdSettings
import ComdSharedSteps
package import ComdStore
import ComdTaskRules
import Logging

/// A random training image on which the class names contradict the teacher.
struct NameDispute: Codable, Sendable {
  var image: Digest
  /// See `SecondOpinion.alternative`.
  var alternative: String
}

extension RunStore {
  /// The `SecondOpinion` with the decisions of this run's review.
  package static let reviewedOpinionFact = "reviewed_second_opinion"
  /// The reviewed `SecondOpinion` that came with the imported answers.
  fileprivate static let importedOpinionFact = "earlier_second_opinion"

  /// Copies the outcome of another run's review, or else the one which that run has imported.
  func importSecondOpinion(from other: RunStore) throws {
    let reviewed = try other.fact(Self.reviewedOpinionFact) ?? other.fact(Self.importedOpinionFact)
    if let reviewed { try setFact(Self.importedOpinionFact, reviewed) }
  }
}

// The class names as a second opinion on the teacher. One run finds the disputes, `comd review`
// decides them, and the next run follows the winner.
extension Probing {
  private typealias Compared = (image: Digest, answers: SecondOpinion.Answers)

  private static let comparedImagesMax = 500

  /// What a review has decided about this teacher and these names; nil if none has.
  func decidedOpinion() throws -> SecondOpinion? {
    guard var opinion: SecondOpinion = try task.store.value(RunStore.importedOpinionFact),
      opinion.subject == subject
    else { return nil }
    guard opinion.isDecided else {
      log.notice("no review has decided between the teacher and the zero-shot classifier yet")
      return nil
    }
    opinion.overruledAnswers = nil
    return opinion
  }

  /// Replaces the teacher's answers that the names overrule.
  ///
  /// - Returns: the names' own encoder, or nil if this student follows the teacher.
  func followNames(_ opinion: inout SecondOpinion?) async throws -> EncoderChoice? {
    guard let decided = opinion, decided.favorsNames else { return nil }
    guard task.parameters.mayFollowClassNames, let encoder = encoderWithTextTower,
      try classNames.names(for: features.extractor(encoder), on: compute) != nil
    else {
      log.warning(
        """
        a review has favored the class names, but this student follows the teacher: only \
        `comd run` with all layers of a SigLIP 2 encoder can follow the names
        """)
      return nil
    }
    try await computeFeatures(of: examples.images + task.validation.images, with: encoder)
    var overruled: [Digest: [Int]] = [:]
    for (image, answers) in try compare(taughtImages(upTo: iteration), with: encoder) {
      let classes = decided.winningClasses(of: answers, heads)
      if classes != answers.teacher { overruled[image] = classes }
    }
    examples.overruleTeacher(with: overruled)
    opinion?.overruledAnswers = overruled.count
    return try bestAtFullDepth(of: encoder)
  }

  /// Compares the teacher with the names on the first iteration's images, which are random, as far
  /// as the search has computed their features.
  ///
  /// - Returns: nil if the two rarely disagree, if no encoder with a text tower was tried, or if
  ///   the first iteration has imported answers about images that were selected as difficult.
  func findDisputes() throws -> (opinion: SecondOpinion, disputes: [NameDispute])? {
    guard !task.settings.hasHumanTeacher, let encoder = encoderWithTextTower,
      try features.hasTried(encoder)
    else { return nil }
    if task.plan.reusesSelectedImages == true { return nil }
    let taught = try taughtImages(upTo: 1)
    let missing = try Set(features.extractor(encoder).withoutFeatures(taught))
    let sample = taught.filter { !missing.contains($0) }.prefix(Self.comparedImagesMax)
    let compared = try compare(Array(sample), with: encoder)
    guard let opinion = SecondOpinion(on: compared.map(\.answers), heads, subject: subject) else {
      return nil
    }
    if !task.parameters.printsVerdict { log.warning("\(opinion.sentences.joined(separator: " "))") }
    let disputes = compared.compactMap { image, answers in
      opinion.alternative(to: answers, heads).map { NameDispute(image: image, alternative: $0) }
    }
    return (opinion, Array(disputes.prefix(SecondOpinion.decisionsMax)))
  }

  private var encoderWithTextTower: Int? { features.encoders.firstIndex(where: \.hasTextTower) }

  /// See `SecondOpinion.subject`. The teacher's digest stands in for the request's image.
  private var subject: Digest {
    let teacher = task.inputs.models.teacher
    let request = task.options.teacherPrompt(in: task.settings).request(about: teacher, to: teacher)
    let parts = [Digest(of: request).hex] + classNames.captions
    return Digest(hashing: parts.joined(separator: "\0").utf8)
  }

  /// The examples whose answer is the teacher's and not a label, in random order.
  private func taughtImages(upTo iteration: Int) throws -> [Digest] {
    let unlabeled = try task.store.trainingImages(upTo: iteration).filter { $0.label == nil }
    return examples.images.filter(Set(unlabeled.map(\.digest)).contains)
  }

  /// It is empty if the text tower cannot be read.
  private func compare(_ images: [Digest], with encoder: Int) throws -> [Compared] {
    let extractor = try features.extractor(encoder)
    guard let names = try classNames.names(for: extractor, on: compute) else { return [] }
    let taught = Dictionary(zip(examples.images, examples.classes)) { first, _ in first }
    return try zip(images, extractor.features(of: images)).compactMap { image, vector in
      guard let teacher = taught[image] else { return nil }
      let zeroShot = heads.zeroShotClasses(
        of: vector.values, by: names, describedAs: task.options.descriptions)
      return (image, SecondOpinion.Answers(teacher: teacher, names: zeroShot))
    }
  }
}
