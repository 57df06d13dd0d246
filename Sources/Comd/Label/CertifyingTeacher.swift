import BlobStore
import CoordinatorRuntime
import Domain
import Tasks

/// Puts the questions of a `FolderCertification` to the teacher, and stores each reply as soon as
/// it arrives.
struct CertifyingTeacher: Sendable {
  /// A longer round is asked in parts, so that the progress is reported meanwhile.
  private static let partSize = 500

  let model: TaskModel
  /// The folder of images.
  let images: String
  let lines: StudentLines
  let file: TeacherReplyFile
  let reporter: Reporter

  /// See `FolderCertification.Ask`.
  ///
  /// - Parameter onProgress: receives the number of the questions that are done.
  func replies(to questions: FolderCertification.Questions, onProgress: (Int) -> Void) async throws
    -> [TeacherReply?]
  {
    var replies: [TeacherReply?] = []
    while replies.count < questions.images.count, !replies.contains(nil) {
      let part = Array(questions.images[replies.count...].prefix(Self.partSize))
      replies += try await Reporter { _ in }.map(part, "", unit: "") { index in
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
    var reply = TeacherReply.unanswered
    do {
      var (answer, result) = try await model.attempt(image)
      if answer == nil, repetition > 0 {
        (answer, result) = try await model.attempt(image, repetition: repetition)
      }
      guard let answer else { throw ComdError(invalid: result, about: image) }
      reply = .answer(answer.text, isTruncated: answer.isTruncated)
    } catch ComdError.unanswered(let problem) {
      reporter.warning("the teacher gave no answer about \(problem)")
    } catch Budget.End.spent, Budget.End.requests {
      return nil
    }
    try file.append(reply, about: line)
    return reply
  }
}
