import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

/// Question `n` has the text `n`, and these many questions share an image.
private func drafts(_ count: Int, perImage: Int = 1) -> [InstructionDraft] {
  (0..<count).map { number in
    InstructionDraft(
      images: [Digest(words: (UInt64(number / perImage), 0, 0, 0))], text: "\(number)",
      type: .conversation, lineage: .imported(record: "\(number)", turn: 0))
  }
}

private func method(seed: UInt64 = 1, answersPerRequest: Int = 1) -> Method {
  var method = Method(iterations: 3, seed: seed)
  method.selection = .margin
  method.answersPerRequest = answersPerRequest
  return method
}

@Suite("The candidates of an iteration")
struct CandidateDrawTests {
  private func draw(_ method: Method, from candidates: [InstructionDraft]) -> CandidateDraw {
    let plan = RequestPlan(total: 48, perIteration: 16, candidates: candidates)
    return method.drawCandidates(forRequests: 16, from: plan, used: [], iteration: 1)
  }

  @Test("are an eighth at random, and several for each other request")
  func shares() {
    var method = method()
    method.candidatesPerAnswer = 3
    let draw = draw(method, from: drafts(100))
    #expect([draw.random.count, draw.toChoose, draw.scored.count] == [2, 14, 42])
    #expect(Set(draw.random + draw.scored).count == 44)
  }

  @Test("are all random if the student does not choose")
  func random() {
    var method = method()
    method.selection = .random
    let draw = draw(method, from: drafts(100))
    #expect(draw.random.count == 16 && draw.scored.isEmpty)
  }

  @Test("keep the questions together that one request answers")
  func lists() {
    let draw = draw(method(answersPerRequest: 15), from: drafts(200, perImage: 4))
    #expect(draw.random.count + draw.toChoose == 16)
    for request in draw.random + draw.scored {
      #expect(request.count == 4 && Set(request.map(\.images)).count == 1)
    }
  }

  @Test("are planned by requests, and not by instructions")
  func planned() {
    var method = method(answersPerRequest: 15)
    method.candidatesPerAnswer = 3
    let (first, plan) = method.plan(30, for: drafts(1_000, perImage: 4)) { _ in false }
    #expect(first.count == 10 * 4 && plan.candidates.count == 3 * 20 * 4)
  }

  /// The student loses on the 160 of 400 questions with the lowest numbers, and always chooses
  /// those. Of the candidates that it leaves for the last iteration, it loses on only a quarter.
  @Test("have a random share on which the student does as well as on all instructions")
  func unbiased() {
    let plan = RequestPlan(total: 288, perIteration: 96, candidates: drafts(400))
    func number(_ request: [InstructionDraft]) -> Int { Int(request[0].text) ?? 0 }
    var losses: [Bool] = []
    for seed in 0..<UInt64(200) {
      let method = method(seed: seed)
      let second = method.drawCandidates(forRequests: 96, from: plan, used: [], iteration: 1)
      let chosen = second.scored.sorted { number($0) < number($1) }.prefix(second.toChoose)
      let used = Set((second.random + chosen).joined())
      let third = method.drawCandidates(forRequests: 96, from: plan, used: used, iteration: 2)
      #expect(third.random.count == 12 && used.isDisjoint(with: third.scored.joined()))
      losses += third.random.map { number($0) < 160 }
    }
    // The standard error is 0.01.
    #expect(abs(Double(losses.count { $0 }) / Double(losses.count) - 0.4) < 0.03)
  }
}

@Suite("The least certain candidates")
struct LeastCertainTests {
  /// A lower index has a smaller margin.
  private func candidates(skill: (Int) -> String, group: (Int) -> String?) -> [ScoredCandidate] {
    (0..<100).map { ScoredCandidate(margin: Float($0), skill: skill($0), imageGroup: group($0)) }
  }

  @Test("are those with the smallest margins, also if all have one skill and no image")
  func smallest() {
    let all = candidates(skill: { _ in "other" }, group: { _ in nil })
    #expect(leastCertain(20, among: all.reversed()) == Array(80..<100))
    #expect(leastCertain(200, among: all).count == 100 && leastCertain(5, among: []).isEmpty)
  }

  @Test("leave half to others if a quarter of the candidates have one skill")
  func skill() {
    let all = candidates(skill: { $0 < 25 ? "counting" : "color" }, group: { "\($0)" })
    #expect(leastCertain(20, among: all) == Array(0..<10) + Array(25..<35))
  }

  @Test("leave half to others if a quarter of the images look alike")
  func group() {
    let all = candidates(skill: { _ in "other" }, group: { $0 < 25 ? "video" : "\($0)" })
    #expect(leastCertain(20, among: all) == Array(0..<10) + Array(25..<35))
  }

  @Test("fill all requests even if the quotas do not allow that")
  func conflictingQuotas() {
    // The first 17 use up the quotas of their skill and of their group, and every other candidate
    // has one of the two.
    let all = candidates(
      skill: { $0 < 70 ? "color" : "counting" },
      group: { (40..<70).contains($0) ? "form" : "video" })
    #expect(leastCertain(20, among: all) == Array(0..<20))
  }

  @Test("have the mean of their questions' known margins, and the least certain one's skill")
  func list() {
    var questions = drafts(3, perImage: 3).map(\.instruction)
    questions[1].text = "How many cups are there?"
    let answered = zip(questions, [-1, -3, Float.infinity]).map { (question: $0, margin: $1) }
    #expect(
      ScoredCandidate(answered, imageGroup: nil) == ScoredCandidate(margin: -2, skill: "counting"))
    #expect(ScoredCandidate([answered[2]], imageGroup: nil).margin == .infinity)
  }
}

@Suite("The outcome of a competition")
struct CompetitionOutcomeTests {
  @Test(
    "follows from the mean scores of both orders",
    arguments: [
      (9.0, 2.0, 2.0, CompetitionOutcome.loss), (3, 9, 9, .win), (9, 8, 8, .tie), (2, 2.5, 2, .tie),
      (5, 9, 1, .tie),
    ])
  func outcome(teacher: Double, student: Double, swapped: Double, expected: CompetitionOutcome) {
    let assessment = assess(
      teacherFirst: ScorePair(teacher: teacher, student: student),
      studentFirst: ScorePair(teacher: teacher, student: swapped), threshold: 0.33)
    #expect(CompetitionOutcome(assessment) == expected)
    #expect(CompetitionOutcome(.unjudged(lastText: "")) == nil)
  }
}
