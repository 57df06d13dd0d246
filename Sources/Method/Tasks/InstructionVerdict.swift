public import ComdDomain

/// What a student has learned from instructions: how far it agrees with its teacher on validation
/// images, before and after fine-tuning, in total and by skill.
public struct InstructionVerdict: Codable, Equatable, Sendable {
  /// A student's answer to a validation question.
  public struct Answer: Codable, Equatable, Sendable {
    public var text: String
    /// The agreement with the teacher's answer, from 0 to 1.
    public var agreement: Double

    public init(_ text: String, agreement: Double) {
      self.text = text
      self.agreement = agreement
    }
  }

  /// A validation question that the teacher has answered.
  public struct Question: Codable, Equatable, Sendable {
    public var text: String
    public var images: [Digest]
    public var skill: String
    public var teacher: String
    /// The student's answer after each iteration. The first is that before fine-tuning.
    public var answers: [Answer]

    public init(text: String, images: [Digest], skill: String, teacher: String, answers: [Answer]) {
      self.text = text
      self.images = images
      self.skill = skill
      self.teacher = teacher
      self.answers = answers
    }
  }

  /// The agreement on all questions, or on those of one skill.
  public struct Agreement: Codable, Equatable, Sendable {
    public var name: String
    public var questions: Int
    public var before: Estimate
    public var after: Estimate
    /// The paired difference, after minus before.
    public var change: Estimate

    public var isBetter: Bool { change.lower > 0 }
    public var isWorse: Bool { change.upper < 0 }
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
  /// Questions of different skills that the saved student has learned, and that it gets wrong.
  /// Their last answer is that student's.
  public var learned: [Question]
  public var failures: [Question]
  /// Further validation questions, which the teacher or a student could not answer.
  public var unansweredQuestions = 0
  /// How many of the teacher's answers are too long to be simply right or wrong.
  public var longAnswers = 0
  /// How many of the questions the augmentor has written.
  public var augmentedQuestions = 0
  /// How many validation images were found to look like training images: see `countLookalikes`.
  public var lookalikes: Int?
  /// The saved student's agreement if it is not shown the images.
  public var withoutImages: Double?
  /// How the student's resolution was chosen.
  public var input: InputTrial?

  private static let examplesMax = 8
  /// Rarer skills than this many are reported together.
  private static let skillsMax = 20

  /// Nil without questions.
  ///
  /// - Parameter requests: `Point.requests` for each of a question's answers.
  /// - Precondition: every question has an answer at index `iteration`.
  public init?(_ questions: [Question], requests: [Int], iteration: Int) {
    if questions.isEmpty { return nil }
    self.iteration = iteration
    images = Set(questions.flatMap(\.images)).count
    overall = Agreement("all", on: questions, after: iteration)
    skills = Self.bySkill(questions).map { Agreement($0.key, on: $0.value, after: iteration) }
    skills.sort { ($1.after.value, $0.name) < ($0.after.value, $1.name) }
    curve = requests.enumerated().map { index, requests in
      let credits = questions.byImage { $0.answers[index].agreement }
      return Point(requests: requests, agreement: Estimate(ofCredits: credits))
    }

    func agrees(_ question: Question, after iteration: Int) -> Bool {
      question.answers[iteration].agreement >= 0.5
    }
    let gained = questions.filter { agrees($0, after: iteration) && !agrees($0, after: 0) }
    learned = Self.examples(of: gained, upTo: iteration)
    failures = Self.examples(
      of: questions.filter { !agrees($0, after: iteration) }, upTo: iteration)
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
  fileprivate init(_ name: String, on asked: [InstructionVerdict.Question], after iteration: Int) {
    self.name = name
    questions = asked.count
    before = Estimate(ofCredits: asked.byImage { $0.answers[0].agreement })
    after = Estimate(ofCredits: asked.byImage { $0.answers[iteration].agreement })
    change = Estimate(
      ofChanges: asked.byImage { $0.answers[iteration].agreement - $0.answers[0].agreement })
  }
}

extension [InstructionVerdict.Question] {
  /// A value of each question, grouped by image. A question without an image is its own group.
  fileprivate func byImage(_ value: (Element) -> Double) -> [[Double]] {
    var groups: [[Double]] = []
    var groupOf: [[Digest]: Int] = [:]
    for question in self {
      if let group = groupOf[question.images] {
        groups[group].append(value(question))
      } else {
        if !question.images.isEmpty { groupOf[question.images] = groups.count }
        groups.append([value(question)])
      }
    }
    return groups
  }
}
