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
    overall = Agreement("all", on: questions, after: iteration, tail: tail, matchedTail: tail)
    // Likewise, the skills share a risk of 5 % of beating the matched control by chance.
    let bySkill = Self.bySkill(questions)
    let matchedTail = min(tail, 2 * tail / Double(bySkill.count))
    skills = bySkill.map {
      Agreement($0.key, on: $0.value, after: iteration, tail: tail, matchedTail: matchedTail)
    }
    skills.sort { ($1.after.value, $0.name) < ($0.after.value, $1.name) }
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

  /// Whether the student is better than before, and that is not owed to guessing.
  public var hasImproved: Bool { overall.isBetter && (overall.usesImage || images == 0) }

  /// The skills in which the student beats both its earlier self and the matched control. There are
  /// none unless it beats the control overall.
  public var learnedSkills: [Agreement] {
    guard overall.usesImage || images == 0 else { return [] }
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

  private static func bySkill(_ questions: [Question]) -> [String: [Question]] {
    let counts = Dictionary(grouping: questions, by: \.skill).mapValues(\.count)
    let mostFrequentFirst = counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
    let listed = Set(mostFrequentFirst.prefix(skillsMax).map(\.key))
    return Dictionary(grouping: questions) { listed.contains($0.skill) ? $0.skill : "other" }
  }

  /// Random questions, in which no skill repeats before all have occurred.
  private static func examples(of questions: [Question], upTo iteration: Int) -> [Question] {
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

extension InstructionVerdict.Agreement {
  fileprivate init(
    _ name: String, on asked: [InstructionVerdict.Question], after iteration: Int, tail: Double,
    matchedTail: Double
  ) {
    self.name = name
    questions = asked.count
    before = asked.estimate(tail: tail) { ($0.answers[0], nil) }
    after = asked.estimate(tail: tail) { ($0.answers[iteration], nil) }
    change = asked.estimate(tail: tail) { ($0.answers[iteration], $0.answers[0]) }
      .moved(to: after.value - before.value)
    guard asked.contains(where: { $0.control != nil }) else { return }
    // A question without an image is its own control.
    let control = asked.estimate(tail: tail) { ($0.control ?? $0.answers[iteration], nil) }
    let gain = asked.estimate(tail: tail) {
      ($0.answers[iteration], $0.control ?? $0.answers[iteration])
    }
    self.control = control
    gainOverControl = gain.moved(to: after.value - control.value)

    guard asked.contains(where: { $0.matched != nil }) else { return }
    // Each question is paired with as many matches, and those pairs are not independent.
    let repeats = MatchedImages.matchesMax
    let pairs = asked.enumerated().flatMap { position, question in
      (0..<repeats).map { rank -> InstructionVerdict.Question in
        var pair = question
        pair.group = question.group ?? -1 - position
        pair.control = question.matched.flatMap { $0.dropFirst(rank).first ?? $0.first }
        return pair
      }
    }
    let matched = pairs.estimate(tail: matchedTail, repeats: repeats) {
      ($0.control ?? $0.answers[iteration], nil)
    }
    let matchedGain = pairs.estimate(tail: matchedTail, repeats: repeats) {
      ($0.answers[iteration], $0.control ?? $0.answers[iteration])
    }
    matchedControl = matched
    gainOverMatchedControl = matchedGain.moved(to: after.value - matched.value)
  }
}

extension Estimate {
  /// With a judged sample, a paired difference weights the questions otherwise than its two terms
  /// do. This gives it their difference as its value, and an interval that holds for both values.
  fileprivate func moved(to difference: Double) -> Estimate {
    let shift = difference - value
    guard abs(shift) > 1e-9 else { return self }
    return Estimate(
      value: difference, lower: max(-1, lower + min(0, shift)), upper: min(1, upper + max(0, shift))
    )
  }
}

extension [InstructionVerdict.Question] {
  fileprivate typealias Answer = InstructionVerdict.Answer

  /// The mean agreement of one answer to each question, or its gain over a baseline.
  ///
  /// The judge reads a random sample of the questions that need it, which stands for the rest of
  /// them. Any other unmeasured answer counts as a disagreement, and the interval reaches from the
  /// case that is worst for the student to the best. That includes those of the sample without
  /// scores, because a judge does not fail at random.
  ///
  /// - Parameter repeats: how often each question occurs.
  fileprivate func estimate(
    tail: Double, repeats: Int = 1, _ select: (Element) -> (answer: Answer, baseline: Answer?)
  )
    -> Estimate
  {
    let rows = map { question in
      let (answer, baseline) = select(question)
      return Row(answer: answer, baseline: baseline, group: question.group)
    }
    let unasked = rows.count { $0.grader == .nobody }
    let sampled = rows.count(where: \.isSampled)
    let hasSample =
      rows.count { $0.grader == .judge } >= repeats * InstructionVerdict.judgedSampleMin
    let counted = hasSample ? rows.filter { $0.grader != .nobody } : rows
    let sampleWeight = hasSample ? Double(sampled + unasked) / Double(sampled) : 1
    func estimate(of value: (Row) -> Double) -> Estimate {
      let observations = counted.map {
        Estimate.Observation(value($0), group: $0.group, weight: $0.isSampled ? sampleWeight : 1)
      }
      return rows[0].baseline == nil
        ? Estimate(ofCredits: observations, tail: tail)
        : Estimate(ofChanges: observations, tail: tail)
    }
    let measured = estimate(of: \.value)
    if counted.allSatisfy({ $0.range.lowerBound == $0.range.upperBound }) { return measured }
    let worst = estimate(of: \.range.lowerBound)
    let best = estimate(of: \.range.upperBound)
    return Estimate(value: measured.value, lower: worst.lower, upper: best.upper)
  }

  private struct Row {
    var answer: Answer
    var baseline: Answer?
    var group: Int?

    /// Two equal answers agree with the teacher equally, whether or not they are measured.
    private var isTie: Bool { answer == baseline }

    var value: Double { answer.agreement - (baseline?.agreement ?? 0) }

    /// The values that are possible.
    var range: ClosedRange<Double> {
      if isTie { return 0...0 }
      let lowest = baseline?.isMeasured == false ? value - 1 : value
      let highest = answer.isMeasured ? value : value + 1
      return lowest...highest
    }

    var grader: Answer.Grader {
      let graders = isTie ? [] : [answer.gradedBy, baseline?.gradedBy]
      let leastKnownFirst: [Answer.Grader] = [.nobody, .judgeWithoutScores, .judge]
      return leastKnownFirst.first { graders.contains($0) } ?? .rules
    }

    var isSampled: Bool { grader == .judge || grader == .judgeWithoutScores }
  }
}
