public import ComdSharedRules

/// What the teacher's first lists of answers are like. They are sent ahead of the others, so that
/// the rest is not paid for if they are of no use.
///
/// The first few show whether the teacher writes such lists at all. A random sample of their
/// questions is then asked again singly, because that is how the student will be used.
public struct ListTrial: Codable, Equatable, Sendable {
  /// A question whose answer in a list differs from the one that it gets alone.
  public struct Contradiction: Codable, Equatable, Sendable {
    public var question: String
    public var listed: String
    public var single: String

    public init(question: String, listed: String, single: String) {
      self.question = question
      self.listed = listed
      self.single = single
    }
  }

  /// The lists that decide whether any others are requested.
  public static let pilotLists = 4
  /// With 60 pairs, `contradictsItself` misses 1 in 75 teachers that differ on 30 % of their pairs,
  /// and holds for 1 in 30 of those that differ on 10 %.
  public static let checksMax = 60

  public var lists: Int
  /// The usable questions of those lists, and how many of them have an answer.
  public var questions: Int
  public var answers: Int
  /// The pairs whose two answers the rules could compare, and how many of those differ.
  public var compared = 0
  public var contradicted = 0
  public var example: Contradiction?
  /// True if the run has given up lists because of those contradictions, and otherwise absent.
  public var isDistrusted: Bool?

  public init(lists: Int, _ listed: [ListedAnswer]) {
    self.lists = lists
    questions = listed.count
    answers = listed.count { $0.answer != nil }
  }

  /// Whether a list gives at least as many answers as a single request would.
  public var hasPairs: Bool { answers >= max(1, lists) }

  /// Whether the run uses lists. Otherwise it asks for one answer in each request.
  public var isPassed: Bool { hasPairs && isDistrusted != true }

  /// The fraction of a list's questions that have to be asked singly.
  public var unansweredFraction: Double {
    questions > 0 ? min(1, max(0, 1 - Double(answers) / Double(questions))) : 0
  }

  public var contradictsItself: Bool {
    contradicted >= 2 && Double(contradicted) > Double(compared) / 6
  }
}

extension Method {
  /// How many pairs are asked again singly.
  public var requestsForListTrial: Int {
    guard usesAnswerLists else { return 0 }
    return min(ListTrial.checksMax, (maxTeacherRequests ?? .max) / 10)
  }

  /// How many lists those pairs are drawn from. Answers about one image are not independent.
  public var listsForListTrial: Int { max(ListTrial.pilotLists, requestsForListTrial / 5) }
}

/// How often the teacher's own yes-or-no questions have the answer yes. A model that writes a
/// question about what it sees tends to favor those, and its student then learns to say yes.
public struct YesShare: Codable, Equatable, Sendable {
  /// See `EvaluationQuestion.skill`; nil for all questions.
  public var skill: String?
  public var yes: Int
  public var questions: Int

  public init(skill: String? = nil, _ answers: [Bool]) {
    self.skill = skill
    yes = answers.count { $0 }
    questions = answers.count
  }

  /// Whether at least four in five answers are yes. Of 15 balanced answers, that holds in under 2 %
  /// of the cases.
  public var isLopsided: Bool { questions >= 15 && Double(yes) >= 0.8 * Double(questions) }
}
