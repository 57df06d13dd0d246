package import ComdMessages
package import ComdStore
package import ComdTaskRules

/// What `comd review` has drawn and what has been decided. It is a fact of the run.
///
/// The fact has none of the teacher's answers. They are read from the run's ledger.
package struct ReviewState: Codable, Sendable {
  package struct Decision: Codable, Sendable {
    package var image: AnsweredImages.Image
    package var teacherIsRight = false
    package var studentIsRight = false
    /// The correct answer, if there is one and it is known.
    package var label: String?
    package var cannotTell = false

    package init(about image: AnsweredImages.Image) { self.image = image }

    package var finding: Verdict.Review.Decision {
      if cannotTell { return .cannotTell }
      return .init(teacherIsRight: teacherIsRight, studentIsRight: studentIsRight)
    }
  }

  static let fact = "review_state"

  /// Random images beyond the validation set, in the order in which they were drawn.
  package var drawn: [AnsweredImages.Image] = []
  /// The addresses of the teacher's valid answers about the drawn images, by the image's digest in
  /// hexadecimal.
  package var requests: [String: Digest] = [:]
  /// The other images on which the models disagree, the student's most confident answer first. Nil
  /// until they are asked for.
  package var suspects: [AnsweredImages.Image]?
  /// In the order in which they were made.
  package var decisions: [Decision] = []

  /// The images about which both answers were found wrong, and no label was given.
  package var rejectedImages: Set<ContentID> {
    let rejections = decisions.filter { $0.finding == .neither }
    return Set(rejections.filter { $0.label == nil }.map(\.image.digest.contentID))
  }
}

extension ReviewState {
  /// Reads a run's review; it is empty if the run has none.
  ///
  /// - Throws: `StoreError.corrupt` if the ledger lacks one of its answers.
  package init(of store: RunStore, _ run: AnsweredImages, _ task: ImageTask) throws {
    self = try store.value(Self.fact) ?? ReviewState()
    var answers: [Digest: String] = [:]
    for image in run.all where image.teacher != nil { answers[image.digest] = image.teacher }
    let replies = try store.ledger.results(for: Array(requests.values))
    for (index, image) in drawn.enumerated() {
      guard let request = requests[image.digest.hex] else { continue }
      guard let reply = replies[request],
        let answer = task.answer(in: reply, prior: run.teacherPrior)
      else {
        throw StoreError.corrupt(path: store.ledger.path, reason: "its review lacks an answer")
      }
      answers[image.digest] = answer.text
      drawn[index].isCorrected = answer.isCorrected ? true : nil
    }
    setTeacherAnswers(answers)
  }

  package func save(in store: RunStore) throws {
    var saved = self
    saved.setTeacherAnswers([:])
    try store.setValue(Self.fact, saved)
  }

  /// - Parameter answers: by the digest of their image.
  private mutating func setTeacherAnswers(_ answers: [Digest: String]) {
    func answered(_ image: AnsweredImages.Image) -> AnsweredImages.Image {
      var image = image
      image.teacher = answers[image.digest]
      return image
    }
    drawn = drawn.map(answered)
    suspects = suspects?.map(answered)
    for index in decisions.indices { decisions[index].image = answered(decisions[index].image) }
  }
}

extension Digest {
  /// The first 64 bits, which files of answers have in hexadecimal.
  package var contentID: ContentID { bytes.prefix(8).reduce(0) { $0 << 8 | ContentID($1) } }
}
