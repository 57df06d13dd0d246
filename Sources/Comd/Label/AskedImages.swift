import ComdRecipes
import ComdBlobStore
import ComdCoordinatorRuntime
import ComdDomain
import Foundation
import ComdJSON
import ComdLocks
import ComdStore
import ComdTasks

/// The images that the teacher has been asked about since the student was frozen.
///
/// The replies themselves are in the run's ledger. In the run's folder `label`,
/// - `asked.jsonl` has a line for each answered image, with an `AnswerReference`;
/// - `teacher.jsonl` has a line for each image without a valid answer. The user may delete it to
///   have the image sent again. If the request itself has failed, the line says `"retry": true`.
final class AskedImages: Sendable {
  private struct Files {
    var answered: PredictionFile
    var unanswered: PredictionFile
    var answers: ReferencedAnswers
    /// The digests of the lines that `forgetFailedRequests` has deleted.
    var retried: Set<String> = []
  }

  private let files: Mutex<Files>

  /// Opens or creates both files, and locks them.
  ///
  /// - Parameter ledger: the run's.
  /// - Throws: `ComdError` if a file is in use, or is about another teacher or another task.
  init(in folder: String, task: ImageTask, ledger: Ledger) throws {
    let settings = [
      "the teacher": try ledger.pinnedTeacher()?.hex ?? "",
      "the task": Digest(hashing: try RunReport.encoder().encode(task)).hex,
    ]
    files = Mutex(
      Files(
        answered: try PredictionFile(folder + "/asked.jsonl", settings: settings),
        unanswered: try PredictionFile(folder + "/teacher.jsonl", settings: settings),
        answers: ReferencedAnswers(in: ledger, task: task)))
  }

  /// What the teacher has replied about each of the images.
  ///
  /// - Throws: `ComdError.invalidInput` for a line that comd has not written.
  func replies(_ reporter: Reporter) throws -> [ContentID: TeacherReply] {
    try files.withLock { files in
      var replies: [ContentID: TeacherReply] = [:]
      let unanswered = files.unanswered
      try unanswered.forEachPrediction { number, _, members in
        guard let content = members.content, members["invalid"] != nil else {
          throw Self.invalidLine(number, of: unanswered)
        }
        replies[content] = .unanswered
      }
      let answered = files.answered
      var lost = Set<ContentID>()
      try answered.forEachPrediction { number, _, members in
        guard let content = members.content, let request = members.digest(named: "request") else {
          throw Self.invalidLine(number, of: answered)
        }
        let reference = AnswerReference(request: request, prior: members.digest(named: "prior"))
        if let answer = try files.answers.answer(at: reference) {
          replies[content] = TeacherReply(answer)
        } else {
          lost.insert(content)
        }
      }
      let missing = lost.count { replies[$0] == nil }
      if missing > 0 {
        reporter.warning(
          "the run's database lacks \(missing) answers that \(answered.path) lists, so their "
            + "images count as not asked")
      }
      return replies
    }
  }

  /// - Precondition: the attempt has a valid answer.
  func addAnswered(_ line: StudentLines.Line, in attempt: TaskModel.Attempt) throws {
    try files.withLock { files in
      let reference = try files.answers.reference(to: attempt)
      var members: [(String, JSONValue)] = [
        ("image", .string(line.image)),
        ("digest", .string(line.digest)),
        ("request", .string(reference.request.hex)),
      ]
      if let prior = reference.prior { members.append(("prior", .string(prior.hex))) }
      try files.answered.append(.members(members))
    }
  }

  /// - Parameter hasReply: false if the request has failed. It is retried only once, or else the
  ///   images that always fail could stop every later call.
  func addUnanswered(_ line: StudentLines.Line, hasReply: Bool) throws {
    try files.withLock { files in
      var members: [(String, JSONValue)] = [
        ("image", .string(line.image)),
        ("answer", .null),
        ("invalid", .bool(true)),
        ("digest", .string(line.digest)),
      ]
      if !hasReply, !files.retried.contains(line.digest) { members.append(("retry", .bool(true))) }
      try files.unanswered.append(.members(members))
    }
  }

  /// Deletes the lines of the requests that have failed, so that their images are sent again.
  ///
  /// - Returns: whether there were any.
  func forgetFailedRequests() throws -> Bool {
    try files.withLock { files in
      var edits: [Int: PredictionFile.Edit] = [:]
      var digests: Set<String> = []
      try files.unanswered.forEachPrediction { number, _, members in
        guard members["retry"] != nil, case .string(let digest) = members["digest"] else { return }
        edits[number] = .remove
        digests.insert(digest)
      }
      try files.unanswered.apply(edits)
      files.retried.formUnion(digests)
      return !edits.isEmpty
    }
  }

  private static func invalidLine(_ number: Int, of file: PredictionFile) -> ComdError {
    .invalidInput("\(file.path):\(number): comd has not written this line; remove it")
  }
}

extension TeacherReply {
  init(_ answer: TaskAnswer) {
    self = .answer(answer.text, isTruncated: answer.isTruncated, isCorrected: answer.isCorrected)
  }
}

extension JSONValue {
  /// The content of the image that a line is about.
  fileprivate var content: ContentID? {
    if case .string(let hex) = self["digest"] { ContentID(hex, radix: 16) } else { nil }
  }

  fileprivate func digest(named name: String) -> Digest? {
    if case .string(let hex) = self[name] { Digest(hex: hex) } else { nil }
  }
}
