public import ComdData
public import ComdMessages
public import ComdSharedRules

/// What a student has learned from instructions: how far it agrees with its teacher on validation
/// images, before and after fine-tuning, in total and by skill.
///
/// A student can also gain agreement by learning the frequent answers. The **control** shows that:
/// it is the same student, given each question with another image (`ControlImages`). It can beat
/// that control by recognizing only the kind of scene, so a skill is tested against the **matched
/// control**, whose images are of the same kind (`MatchedImages`).
public struct InstructionVerdict: Codable, Equatable, Sendable {
  /// A student's answer to a validation question.
  public struct Answer: Codable, Equatable, Sendable {
    /// Who has compared an answer with the teacher's.
    public enum Grader: String, Codable, Sendable {
      /// Those of `ReferenceAnswer`.
      case rules
      case judge
      /// Only a reader could, and the judge was not asked.
      case nobody
      /// The judge was asked, and has given no scores.
      case judgeWithoutScores
    }

    public var text: String
    /// 1 if it agrees with the teacher's answer, and otherwise 0, also if it is not measured.
    public var agreement: Double
    public var gradedBy: Grader
    /// The judge's mean scores for it, and for the teacher's answer beside it.
    public var score: Double?
    public var teacherScore: Double?

    public init(_ text: String, agreement: Double, gradedBy: Grader = .rules) {
      self.text = text
      self.agreement = agreement
      self.gradedBy = gradedBy
    }

    public init(_ text: String, match: AnswerMatch) {
      self.init(
        text, agreement: match == .same ? 1 : 0, gradedBy: match == .undecided ? .nobody : .rules)
    }

    public var isMeasured: Bool { gradedBy != .nobody && gradedBy != .judgeWithoutScores }
  }

  /// A validation question that the teacher has answered.
  public struct Question: Codable, Equatable, Sendable {
    public var text: String
    public var images: [Digest]
    public var skill: String
    public var teacher: String
    /// The student's answer after each iteration. The first is that before fine-tuning.
    public var answers: [Answer]
    /// The saved student's answer about another image; absent if the run has no control.
    public var control: Answer?
    /// Its answers about other images of the same kind; absent if there are none.
    public var matched: [Answer]?
    /// See `Estimate.Observation.group`.
    public var group: Int?
    /// Whether the teacher's answer is too long for rules; absent if it is not.
    public var isLong: Bool?

    public init(text: String, images: [Digest], skill: String, teacher: String, answers: [Answer]) {
      self.text = text
      self.images = images
      self.skill = skill
      self.teacher = teacher
      self.answers = answers
    }

    /// The students' answers, then the control's, and then the matched control's.
    public var allAnswers: [Answer] { answers + (control.map { [$0] } ?? []) + (matched ?? []) }
  }

  /// The agreement on all questions, or on those of one skill.
  public struct Agreement: Codable, Equatable, Sendable {
    public var name: String
    public var questions: Int
    public var before: Estimate
    public var after: Estimate
    /// The paired difference, after minus before.
    public var change: Estimate
    /// The control's agreement, and the paired difference, after minus control. They are absent if
    /// no question has an image, or if the run has no control.
    public var control: Estimate?
    public var gainOverControl: Estimate?
    /// The same for the matched control. A skill's intervals are widened for the number of skills.
    public var matchedControl: Estimate?
    public var gainOverMatchedControl: Estimate?

    public var isBetter: Bool { change.lower > 0 }
    public var isWorse: Bool { change.upper < 0 }
    public var usesImage: Bool { gainOverControl.map { $0.lower > 0 } ?? false }

    /// Whether the student sees more than the kind of scene. A few matches are of another kind, and
    /// would leave any student a small part of its gain over the control. So half has to remain.
    public var beatsMatchedControl: Bool {
      guard let gain = gainOverMatchedControl else { return false }
      return gain.lower > 0 && 2 * gain.value >= gainOverControl?.value ?? 0
    }
  }

  /// The agreement on some of the questions.
  public struct Part: Codable, Equatable, Sendable {
    public var overall: Agreement
    /// With the highest agreement first.
    public var skills: [Agreement]
  }

  /// A point of the learning curve.
  public struct Point: Codable, Equatable, Sendable {
    /// The requests to teacher, judge and augmentor that this student's training data has taken.
    public var requests: Int
    public var agreement: Estimate
  }

  /// The iteration whose student is saved.
  public var iteration: Int
  /// The number of validation images.
  public var images: Int
  public var overall: Agreement
  /// With the highest agreement first.
  public var skills: [Agreement]
  /// Absent unless at least a tenth of the teacher's answers are long. With them, `shortAnswers`
  /// has the other questions, unless those are very few.
  public var sentences: Sentences?
  public var shortAnswers: Part?
  /// One point before fine-tuning, and one after each iteration.
  public var curve: [Point]
  /// The learning curve within the only iteration; absent if there are several, or if it is short.
  public var lossCurve: LossCurve?
  /// Questions of different skills that the saved student has learned, and that it gets wrong.
  /// Their last answer is that student's.
  public var learned: [Question]
  public var failures: [Question]
  /// Further validation questions, which the teacher or a student could not answer.
  public var unansweredQuestions = 0
  /// How many of those the teacher has refused; absent if none.
  public var refusedQuestions: Int?
  /// How many of the teacher's answers are too long to be simply right or wrong.
  public var longAnswers = 0
  /// How many of the saved student's answers the judge has compared with the teacher's, and how
  /// many nobody has; each is absent if none.
  public var judgedAnswers: Int?
  public var unmeasuredAnswers: Int?
  /// The same as `unmeasuredAnswers`, before fine-tuning and in the control.
  public var unmeasuredAnswersBefore: Int?
  public var unmeasuredControlAnswers: Int?
  /// How many answers of any student, or of the control, the judge has given no scores.
  public var answersWithoutScores: Int?
  /// How many of the questions the augmentor has written.
  public var augmentedQuestions = 0
  /// How many validation images look like training images: see `ImageGroups.lookalikes`.
  public var lookalikes: Int?
  /// The questions of which the judge has compared any answer; absent if none.
  public var judgedQuestions: Int?
  /// The saved student's agreement if it is not shown the images.
  public var withoutImages: Double?
  /// What the teacher's lists of answers were like; absent if the run has asked for none.
  public var lists: ListTrial?
  /// The skills in which its own yes-or-no questions mostly have the answer yes; absent if none.
  public var lopsidedSkills: [YesShare]?
  /// Absent unless the run has grown from an earlier one.
  public var earlierStudent: EarlierStudent?
  /// Absent without images, and if the untrained student follows no instructions.
  public var following: InstructionFollowing?
  /// How many of its own untrained answers the saved student was trained on; absent if none.
  public var replayedAnswers: Int?
  /// How the student's resolution was chosen.
  public var input: InputTrial?

  /// With fewer judged answers, they do not stand for the unmeasured ones.
  public static let judgedSampleMin = 5
  private static let examplesMax = 8
  /// Rarer skills than this many are reported together.
  private static let skillsMax = 20
  private static let weakSkillQuestionsMin = 20
  private static let masteredAgreement = 0.95

  /// Nil without questions.
  ///
  /// - Parameter requests: `Point.requests` for each of a question's answers.
  /// - Precondition: every question has an answer at index `iteration`.
  public init?(_ questions: [Question], requests: [Int], iteration: Int) {
    if questions.isEmpty { return nil }
    self.iteration = iteration
    images = Set(questions.flatMap(\.images)).count
    // The saved student is the best of these, so each interval has to hold for all (Bonferroni).
    let tail = Estimate.standardTail / Double(max(1, requests.count - 1))
    let all = Part(questions, after: iteration, tail: tail)
    overall = all.overall
    skills = all.skills
    let long = questions.filter { $0.isLong == true }
    let short = questions.filter { $0.isLong != true }
    if 10 * long.count >= questions.count {
      sentences = Sentences(long, requests: requests, iteration: iteration, tail: tail)
    }
    if sentences != nil, short.count >= Sentences.questionsMin {
      shortAnswers = Part(short, after: iteration, tail: tail)
    }
    curve = requests.enumerated().map { index, requests in
      Point(
        requests: requests, agreement: questions.estimate(tail: tail) { ($0.answers[index], nil) })
    }

    func count(_ answers: [Answer], where isIncluded: (Answer) -> Bool) -> Int? {
      let count = answers.count(where: isIncluded)
      return count > 0 ? count : nil
    }
    let saved = questions.map { $0.answers[iteration] }
    let controls = questions.compactMap(\.control)
    judgedAnswers = count(saved) { $0.gradedBy == .judge }
    unmeasuredAnswers = count(saved) { !$0.isMeasured }
    unmeasuredAnswersBefore = count(questions.map { $0.answers[0] }) { !$0.isMeasured }
    unmeasuredControlAnswers = count(controls) { !$0.isMeasured }
    answersWithoutScores = count(questions.flatMap(\.allAnswers)) {
      $0.gradedBy == .judgeWithoutScores
    }
    let judged = questions.count { $0.allAnswers.contains { $0.gradedBy == .judge } }
    judgedQuestions = judged > 0 ? judged : nil

    func disagrees(_ answer: Answer) -> Bool { answer.isMeasured && answer.agreement < 0.5 }
    let gained = questions.filter {
      $0.answers[iteration].agreement >= 0.5 && disagrees($0.answers[0])
        && $0.control.map(disagrees) != false && $0.matched?.first.map(disagrees) != false
    }
    learned = Self.examples(of: gained, upTo: iteration)
    failures = Self.examples(
      of: questions.filter { disagrees($0.answers[iteration]) }, upTo: iteration)
  }

  /// The skills in which the student beats both its earlier self and the matched control. There are
  /// none unless it beats the control overall.
  public var learnedSkills: [Agreement] {
    guard usesImage || images == 0 else { return [] }
    return skills.filter { $0.isBetter && ($0.beatsMatchedControl || $0.control == nil) }
  }

  /// The skills in which the student certainly makes mistakes, and does not clearly beat the
  /// matched control. A skill with few questions or unmeasured answers could not show either.
  public var weakSkills: [Agreement] {
    skills.filter { skill in
      let isTested = skill.matchedControl != nil && skill.questions >= Self.weakSkillQuestionsMin
      return isTested && !skill.beatsMatchedControl && skill.after.upper < Self.masteredAgreement
    }
  }

  /// The indices of each skill's questions.
  static func bySkill(_ questions: [Question]) -> [String: [Int]] {
    let counts = Dictionary(grouping: questions, by: \.skill).mapValues(\.count)
    let mostFrequentFirst = counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
    let listed = Set(mostFrequentFirst.prefix(skillsMax).map(\.key))
    return Dictionary(grouping: questions.indices) {
      listed.contains(questions[$0].skill) ? questions[$0].skill : "other"
    }
  }

  /// Random questions, in which no skill repeats before all have occurred.
  static func examples(of questions: [Question], upTo iteration: Int) -> [Question] {
    var random = SeededRandom(seed: 1, "verdict examples")
    var occurrences: [String: Int] = [:]
    let ranked = random.shuffled(questions).map { question in
      occurrences[question.skill, default: 0] += 1
      return (rank: occurrences[question.skill, default: 0], question: question)
    }
    return ranked.sorted { $0.rank < $1.rank }.prefix(examplesMax).map { _, question in
      var example = question
      example.answers = Array(question.answers[...iteration])
      return example
    }
  }
}
