import ComdBlobStore
import ComdCoordinatorRuntime
import ComdDomain
import ComdTasks

/// Puts the questions of a `FolderCertification` to the teacher, and records each image as soon
/// as its reply arrives.
struct CertifyingTeacher: Sendable {
  /// A longer round is asked in parts, so that the progress is reported meanwhile.
  private static let partSize = 500

  let model: TaskModel
  /// The folder of images.
  let images: String
  let lines: StudentLines
  let asked: AskedImages
  let isHuman: Bool
  let reporter: Reporter

  /// Continues a certification until it needs no more answers, and reports the progress.
  ///
  /// - Parameter save: see `FolderCertification.certify`.
  func complete(_ paused: FolderCertification, save: (CertificationHistory) throws -> Void)
    async throws -> FolderCertification
  {
    let progress = reporter.progress("checking with the teacher", unit: "images", total: nil)
    var certification = paused
    var sent = 0
    try await certification.certify(
      ask: { questions in
        let before = sent
        let total = before + questions.forecast
        progress.update(before, of: total)
        return try await replies(to: questions) { done in
          sent = before + done
          progress.update(sent, of: total)
        }
      }, save: save)
    progress.update(sent, of: sent, isFinal: true)
    return certification
  }

  /// See `FolderCertification.Ask`.
  ///
  /// - Parameter onProgress: receives the number of the questions that are done.
  private func replies(to questions: FolderCertification.Questions, onProgress: (Int) -> Void)
    async throws
    -> [TeacherReply?]
  {
    var replies: [TeacherReply?] = []
    while replies.count < questions.images.count, !replies.contains(nil) {
      let part = Array(questions.images[replies.count...].prefix(Self.partSize))
      replies += try await mapConcurrently(part) { index in
        try await reply(about: lines[index], repetition: questions.repetition)
      }
      onProgress(replies.count { $0 != nil })
    }
    return replies + Array(repeating: nil, count: questions.images.count - replies.count)
  }

  /// Nil if the budget does not allow the request.
  private func reply(about line: StudentLines.Line, repetition: Int) async throws -> TeacherReply? {
    let path = images + "/" + line.image
    guard let image = try? InputImage(file: path), image.digest.abbreviated == line.digest else {
      throw ComdError.failed("\(path) was changed or removed meanwhile; rerun the command")
    }
    var hasReply = false
    do {
      var attempt = try await model.attempt(image)
      hasReply = true
      // The ledger has kept the invalid reply, so a second attempt needs another request.
      if attempt.answer == nil, repetition > 0 {
        attempt = try await model.attempt(image, repetition: repetition)
      }
      let answer = try attempt.validAnswer(about: image)
      try asked.addAnswered(line, in: attempt)
      return TeacherReply(answer)
    } catch ComdError.unanswered(let problem) {
      if !isHuman { reporter.warning("the teacher gave no answer about \(problem)") }
      try asked.addUnanswered(line, hasReply: hasReply)
      return .unanswered
    } catch Budget.End.limit {
      return nil
    }
  }
}
