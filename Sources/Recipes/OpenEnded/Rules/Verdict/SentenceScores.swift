import ComdData
import ComdMessages

extension InstructionVerdict {
  /// How the student does on the questions to which the teacher has given a long answer. Each score
  /// varies by degrees, and has the form of an `Agreement`.
  public struct Sentences: Codable, Equatable, Sendable {
    /// The similarity of its answers to the teacher's, from 0 to 1, which needs no judge.
    public var rougeL: Agreement
    /// The same by CIDEr, from 0 to 10. It decides nothing.
    public var cider: Agreement
    /// The judge's scores for the student, divided by those for the teacher. It is absent unless
    /// the judge has read enough of the questions.
    ///
    /// - Source: Li et al. 2023, section 4.1; Liu et al. 2023, Visual Instruction Tuning.
    public var relativeScore: Agreement?
    /// ROUGE-L by skill, with the highest first.
    public var skills: [Agreement]
    /// ROUGE-L before fine-tuning, and after each iteration.
    public var curve: [Point]
    /// Random questions of different skills. Their last answer is the saved student's.
    public var examples: [Question]

    /// Fewer questions say too little about a student.
    public static let questionsMin = 10

    /// Nil if the questions are few, or all about one image.
    ///
    /// - Parameter tail: the risk that ROUGE-L and the judge's scores share.
    init?(_ questions: [Question], requests: [Int], iteration: Int, tail: Double) {
      guard questions.count >= Self.questionsMin else { return nil }
      let judged = Self.judgedSample(of: questions, after: iteration)
      let tail = judged.isEmpty ? tail : tail / 2
      let metrics = CaptionMetrics(references: questions.map { [$0.teacher] })
      func scores(_ items: [Int], by metric: @escaping (String, Int) -> Double) -> Scores {
        { answer in
          items.map { item in
            let question = questions[item]
            return Estimate.Observation(metric(answer(question).text, item), group: question.group)
          }
        }
      }
      func summary(_ name: String, _ items: [Int], by metric: @escaping (String, Int) -> Double)
        -> Agreement?
      {
        Agreement(
          name, on: items.map { questions[$0] }, after: iteration, tail: tail,
          scores: scores(items, by: metric))
      }

      let all = Array(questions.indices)
      guard let rougeL = summary("ROUGE-L", all, by: metrics.rougeL),
        let cider = summary("CIDEr", all, by: metrics.cider)
      else { return nil }
      self.rougeL = rougeL
      self.cider = cider
      skills = InstructionVerdict.bySkill(questions).compactMap {
        summary($0.key, $0.value, by: metrics.rougeL)
      }
      skills.sort { ($1.after.value, $0.name) < ($0.after.value, $1.name) }
      curve = requests.enumerated().compactMap { index, requests in
        let scores = scores(all, by: metrics.rougeL)({ $0.answers[index] })
        return Estimate(ofScores: scores, tail: tail).map {
          Point(requests: requests, agreement: $0)
        }
      }
      examples = InstructionVerdict.examples(of: questions, upTo: iteration)
      relativeScore = Agreement(
        "relative score", on: judged.map(\.question), after: iteration, tail: tail
      ) { answer in
        let pairs = judged.map { answer($0.question).scorePair }
        let student = zip(pairs, judged).map {
          Estimate.Observation($0.student, group: $1.question.group, weight: $1.weight)
        }
        return ratioTerms(of: student, over: pairs.map(\.teacher))
      }
    }

    /// The questions whose answers all have scores, each with the number that it stands for. There
    /// are none if they are few, or if the judge has often failed, which it does not do at random.
    private static func judgedSample(of questions: [Question], after iteration: Int)
      -> [(question: Question, weight: Double)]
    {
      func compared(_ question: Question) -> [Answer] {
        [question.answers[0], question.answers[iteration], question.control].compactMap(\.self)
      }
      let byRules = questions.filter { compared($0).allSatisfy { $0.gradedBy == .rules } }
      let read = questions.filter { question in
        let others = compared(question).filter { $0.gradedBy != .rules }
        return !others.isEmpty && others.allSatisfy { $0.score != nil }
      }
      let failed = questions.count { compared($0).contains { $0.gradedBy == .judgeWithoutScores } }
      guard read.count >= questionsMin, 10 * failed <= read.count else { return [] }
      let weight = Double(questions.count - byRules.count) / Double(read.count)
      return byRules.map { ($0, 1) } + read.map { ($0, weight) }
    }
  }

  /// The scores of one of the answers to each question.
  fileprivate typealias Scores = (_ answer: (Question) -> Answer) -> [Estimate.Observation]
}

extension InstructionVerdict.Answer {
  /// Rules have compared an answer that equals the teacher's, is empty, or is a refusal.
  fileprivate var scorePair: ScorePair {
    guard let score, let teacherScore else { return agreementScores(agreement) }
    return ScorePair(teacher: teacherScore, student: score)
  }
}

extension InstructionVerdict.Agreement {
  fileprivate init?(
    _ name: String, on asked: [InstructionVerdict.Question], after iteration: Int, tail: Double,
    scores: InstructionVerdict.Scores
  ) {
    if asked.isEmpty { return nil }
    let saved = scores { $0.answers[iteration] }
    func gain(over baseline: [Estimate.Observation]) -> Estimate? {
      let differences = zip(saved, baseline).map {
        Estimate.Observation($0.value - $1.value, group: $0.group, weight: $0.weight)
      }
      return Estimate(ofScores: differences, tail: tail)
    }
    let first = scores { $0.answers[0] }
    guard let before = Estimate(ofScores: first, tail: tail),
      let after = Estimate(ofScores: saved, tail: tail), let change = gain(over: first)
    else { return nil }
    self.init(name: name, questions: asked.count, before: before, after: after, change: change)
    guard asked.contains(where: { $0.control != nil }) else { return }
    // A question without an image is its own control.
    let control = scores { $0.control ?? $0.answers[iteration] }
    self.control = Estimate(ofScores: control, tail: tail)
    gainOverControl = gain(over: control)
  }
}
