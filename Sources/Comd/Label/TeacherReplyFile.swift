import BlobStore
import CoordinatorRuntime
import Domain
import Foundation
import JSON
import Locks
import Store
import Tasks

/// `label/teacher.jsonl` of a run: the teacher's replies since the student was frozen. The user
/// may delete a line to have its image sent again.
final class TeacherReplyFile: Sendable {
  /// The replies that the file had when it was opened.
  let replies: [ContentID: TeacherReply]
  private let file: Mutex<PredictionFile>
  private let task: ImageTask

  /// - Parameter teacher: the digest of the run's teacher.
  /// - Throws: `ComdError` if the file is in use, has the replies of another teacher or to another
  ///   task, or has a line that is not a reply.
  init(_ path: String, task: ImageTask, teacher: Digest?, _ reporter: Reporter) throws {
    let settings = [
      "the teacher": teacher?.hex ?? "",
      "the task": Digest(hashing: try RunReport.encoder().encode(task)).hex,
    ]
    // comd 2.0.0 recorded no settings, and did not check whose replies it added to the file. Those
    // of the run's own teacher are still in the ledger, and cost nothing.
    let earlier = JSONDecoder().decode([String: String].self, fromFile: path + ".settings")
    if earlier == [:], rename(path, path + ".old") == 0 {
      reporter.info("moved the replies of an earlier version of comd to \(path).old")
    }
    let file = try PredictionFile(path, settings: settings)
    var replies: [ContentID: TeacherReply] = [:]
    try file.forEachPrediction { number, _, members in
      guard let line = StudentLines.Line(members, isDocument: task.schema != nil) else {
        throw ComdError.invalidInput("\(path):\(number): not a reply; remove the line")
      }
      if let answer = line.answer, task.choices?.names.contains(answer) == false {
        throw ComdError.invalidInput("\(path):\(number): not one of the choices; remove the line")
      }
      replies[line.content] =
        line.answer.map { .answer($0, isTruncated: line.isTruncated) } ?? .unanswered
    }
    self.replies = replies
    self.file = Mutex(file)
    self.task = task
  }

  func append(_ reply: TeacherReply, about line: StudentLines.Line) throws {
    var members: [(String, JSONValue)] = [("image", .string(line.image))]
    switch reply {
    case .answer(let text, let isTruncated):
      members += [("answer", task.value(of: text)), ("source", "teacher")]
      if isTruncated { members.append(("truncated", .bool(true))) }
    case .unanswered:
      members += [("answer", .null), ("invalid", .bool(true))]
    }
    members.append(("digest", .string(line.digest)))
    let value = JSONValue.members(members)
    try file.withLock { try $0.append(value) }
  }
}
