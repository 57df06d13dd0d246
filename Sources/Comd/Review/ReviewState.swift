import Domain
import Foundation
import JSON
import RecipeFiles
import Tasks

/// What `comd review` has drawn and what has been decided: `review.json` in the run's folder.
struct ReviewState: Codable, Sendable {
  struct Decision: Codable, Sendable {
    var image: RunAnswers.Image
    var teacherIsRight: Bool
    var studentIsRight: Bool
    /// The correct answer, if there is one and it is known.
    var label: String?
    /// Absent in the decisions of comd 2.0.0, which had one key for "both" and "can't tell".
    var cannotTell: Bool?

    var finding: Verdict.Review.Decision {
      if cannotTell ?? (teacherIsRight && studentIsRight) { return .cannotTell }
      return .init(teacherIsRight: teacherIsRight, studentIsRight: studentIsRight)
    }
  }

  /// Random images beyond the validation set, in the order in which they were drawn.
  var drawn: [RunAnswers.Image] = []
  /// The other images on which the models disagree, the student's most confident answer first. Nil
  /// until they are asked for.
  var suspects: [RunAnswers.Image]?
  /// In the order in which they were made.
  var decisions: [Decision] = []

  /// The random sample. A label that the run was given is a decision, too.
  func sample(of run: RunAnswers, _ task: ImageTask) -> [(
    image: RunAnswers.Image, Verdict.Review.Image
  )] {
    let decided = Dictionary(decisions.map { ($0.image.digest, $0.finding) }) { $1 }
    return (run.validation + drawn).compactMap { image in
      guard let teacher = image.teacher else { return nil }
      let student = image.student ?? ""
      let given = image.label.map {
        Verdict.Review.Decision(
          teacherIsRight: task.agree($0, teacher), studentIsRight: task.agree($0, student))
      }
      let decision = task.agree(teacher, student) ? nil : decided[image.digest] ?? given
      return (image, .init(teacher: teacher, student: student, decision: decision))
    }
  }

  /// The disagreements that are not decided yet, in order.
  func open(of run: RunAnswers, _ task: ImageTask, amongSuspects: Bool) -> [RunAnswers.Image] {
    if amongSuspects {
      let decided = Set(decisions.map(\.image.digest))
      return (suspects ?? []).filter { !decided.contains($0.digest) }
    }
    return sample(of: run, task).filter {
      $1.decision == nil && !task.agree($1.teacher, $1.student)
    }
    .map(\.image)
  }

  /// The decisions as a file for `--labels`.
  func labels(_ task: ImageTask) -> Data {
    let lines = decisions.compactMap { decision in
      decision.label.map { label in
        JSONValue.members([
          ("image", .string(decision.image.name)), ("label", task.value(of: label)),
          ("digest", decision.image.digest.json),
        ]).encoded(indented: false) + "\n".utf8
      }
    }
    return Data(lines.joined())
  }
}

extension ReviewState {
  /// Reads a run's review; it is empty if the run has none.
  init(run folder: String) throws {
    let path = folder + "/review.json"
    try requireRegularOrAbsent("the run", path)
    guard let data = FileManager.default.contents(atPath: path) else {
      self.init()
      return
    }
    do {
      self = try JSONDecoder().decode(Self.self, from: data)
    } catch {
      throw ComdError.failed("\(path) is damaged; to start again, delete it")
    }
  }

  /// The images about which both answers were found wrong, and no label was given.
  var rejectedImages: Set<ContentID> {
    let rejections = decisions.filter { $0.finding == .neither }
    return Set(rejections.filter { $0.label == nil }.map(\.image.digest.contentID))
  }
}

extension RunAnswers.Image {
  /// Whether the page shows the teacher's answer first. It is the same after a reload.
  var showsTeacherFirst: Bool { digest.bytes[31].isMultiple(of: 2) }
}
