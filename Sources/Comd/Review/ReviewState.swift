import ComdDomain
import ComdSchemas
import Foundation
import ComdJSON
import ComdRecipes
import ComdStore
import ComdTasks

/// What `comd review` has drawn and what has been decided: `review.json` in the run's folder.
///
/// The file has none of the teacher's answers. They are read from the run's ledger.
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
      let bothAreRight = teacherIsRight && studentIsRight
      if cannotTell ?? bothAreRight { return .cannotTell }
      return .init(teacherIsRight: teacherIsRight, studentIsRight: studentIsRight)
    }
  }

  /// Random images beyond the validation set, in the order in which they were drawn.
  var drawn: [RunAnswers.Image] = []
  /// Where the teacher's answers about the drawn images are, by the image's digest in hexadecimal.
  var references: [String: AnswerReference] = [:]
  /// The other images on which the models disagree, the student's most confident answer first. Nil
  /// until they are asked for.
  var suspects: [RunAnswers.Image]?
  /// In the order in which they were made.
  var decisions: [Decision] = []

  /// The random sample. A label that the run was given is a decision, too.
  func sample(of run: RunAnswers, _ task: ImageTask)
    -> [(image: RunAnswers.Image, answers: Verdict.Review.Image)]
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
  func open(of run: RunAnswers, _ task: ImageTask, amongSuspects: Bool) -> [RunAnswers.Image] {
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
  func review(_ opinion: SecondOpinion?, of run: RunAnswers, _ task: ImageTask)
    -> (opinion: SecondOpinion?, open: [RunAnswers.Image])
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

extension ReviewState {
  /// Reads a run's review; it is empty if the run has none.
  init(of store: RunStore, _ run: RunAnswers, _ task: ImageTask) throws {
    let path = Self.path(in: store.folder)
    try requireRegularOrAbsent("the run", path)
    guard let data = FileManager.default.contents(atPath: path) else {
      self.init()
      return
    }
    let damaged = ComdError.failed("\(path) is damaged; to start again, delete it")
    guard let saved = try? JSONDecoder().decode(Self.self, from: data) else { throw damaged }
    self = saved

    var answers: [Digest: String] = [:]
    for image in run.all where image.teacher != nil { answers[image.digest] = image.teacher }
    var referenced = ReferencedAnswers(in: store.ledger, task: task)
    for (index, image) in drawn.enumerated() {
      guard let reference = references[image.digest.hex] else { continue }
      guard let answer = try referenced.answer(at: reference) else { throw damaged }
      answers[image.digest] = answer.text
      drawn[index].isCorrected = answer.isCorrected ? true : nil
    }
    setTeacherAnswers(answers)
  }

  func save(in runFolder: String) throws {
    var saved = self
    saved.setTeacherAnswers([:])
    try write(JSONEncoder().encode(saved), toFile: Self.path(in: runFolder))
  }

  private static func path(in runFolder: String) -> String { runFolder + "/review.json" }

  /// - Parameter answers: by the digest of their image.
  private mutating func setTeacherAnswers(_ answers: [Digest: String]) {
    func answered(_ image: RunAnswers.Image) -> RunAnswers.Image {
      var image = image
      image.teacher = answers[image.digest]
      return image
    }
    drawn = drawn.map(answered)
    suspects = suspects?.map(answered)
    for index in decisions.indices { decisions[index].image = answered(decisions[index].image) }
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
