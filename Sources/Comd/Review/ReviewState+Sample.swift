import ComdBasics
import ComdMessages
import ComdTask
import ComdTaskRules
import Foundation

// What a review's decisions show, and which images it still has to show.
extension ReviewState {
  /// The random sample. A label that the run was given is a decision, too.
  func sample(of run: AnsweredImages, _ task: ImageTask)
    -> [(image: AnsweredImages.Image, answers: Verdict.Review.Image)]
  {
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
  func open(of run: AnsweredImages, _ task: ImageTask, amongSuspects: Bool) -> [AnsweredImages
    .Image]
  {
    if amongSuspects {
      let decided = Set(decisions.map(\.image.digest))
      return (suspects ?? []).filter { !decided.contains($0.digest) }
    }
    let undecided = sample(of: run, task).filter { _, answers in
      answers.decision == nil && !task.agree(answers.teacher, answers.student)
    }
    return undecided.map(\.image)
  }

  /// A run's second opinion with the decisions so far, and the disputes that it may still need.
  func review(_ opinion: SecondOpinion?, of run: AnsweredImages, _ task: ImageTask)
    -> (opinion: SecondOpinion?, open: [AnsweredImages.Image])
  {
    guard var reviewed = opinion?.unreviewed, let heads = task.heads, !run.disputes.isEmpty else {
      return (opinion, [])
    }
    var open = run.disputes[...]
    while !reviewed.isDecided, let image = open.first,
      let decision = decisions.last(where: { $0.image.digest == image.digest })
    {
      open.removeFirst()
      guard let teacher = image.teacher.flatMap(heads.classes),
        let names = image.student.flatMap(heads.classes)
      else { continue }
      reviewed.record(
        SecondOpinion.Answers(teacher: teacher, names: names),
        label: decision.label.flatMap(heads.classes), heads, isLast: open.isEmpty)
    }
    return (reviewed, reviewed.isDecided ? [] : Array(open))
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

extension AnsweredImages.Image {
  /// Whether the page shows the teacher's answer first. It is the same after a reload.
  var showsTeacherFirst: Bool { digest.bytes[31].isMultiple(of: 2) }
}
