import ClusterFixtures
import ComdClients
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdShapes
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Testing

@testable import ComdOpenEnded

/// A teacher whose questions all have a yes or a no as their answer.
private struct Teacher: Sendable {
  /// The fraction of the questions that it writes with the answer yes.
  var yesShare = 0.5
  /// The fractions of its listed answers that differ from its single ones, and that are missing.
  var contradictions = 0.0
  var omissions = 0.0
  /// Whether the student's answers are such that only a judge can compare them.
  var needsJudge = false

  var workers: Workers {
    Workers { job in
      if needsJudge, job.role == .student { return "Among assorted wares we notice bulky goods." }
      guard job.role != .student, job.role != .judge else { return job.plausibleResult.text }
      let items = job.listItems
      if items.isEmpty { return answer(to: job.text) }
      var random = SeededRandom(seed: job.address.words.0)
      let lines = items.map { item in
        guard job.role == .augmentor else { return listed(answer(to: item), &random) }
        let word = madeUpWord(random.unit() < yesShare ? "seen" : "missing", random.below(100_000))
        let question = "Is there a \(word)?"
        guard job.asksForPairs else { return question }
        return "\(question) Answer: \(listed(answer(to: question), &random))"
      }
      return zip(1..., lines).map { "\($0). \($1)" }.joined(separator: "\n")
    }
  }

  private func answer(to question: String) -> String { question.contains("seen") ? "yes" : "no" }

  private func listed(_ answer: String, _ random: inout SeededRandom) -> String {
    if random.unit() < omissions { return "LONG" }
    return (random.unit() < contradictions) == (answer == "yes") ? "no" : "yes"
  }
}

extension MemoryRun {
  fileprivate var requests: Int { events.computed.count { $0.job.role != .student } }

  fileprivate func hasSaid(_ text: String) -> Bool {
    (said.lines + events.warnings).contains { $0.contains(text) }
  }

  fileprivate func trainedAnswers() throws -> Int {
    try store().listedAnswers().count + store().results(of: .teacherAnswers).count
  }
}

@Suite("A teacher that gives many answers in a reply", .timeLimit(.minutes(20)))
struct AnswerListTests {
  private func makeRun(
    _ teacher: Teacher = Teacher(), images: Int = 120, perImage: Int = 1, limit: Int = 200,
    seed: Int = 1, extra: String = ""
  ) throws -> MemoryRun {
    let inputs = try TinyInputs(
      instructions: 12 * perImage, perImage: perImage, unusedImages: images - 12,
      method: "answers_per_request: 15, max_teacher_requests: \(limit), seed: \(seed)", extra: extra
    )
    return try MemoryRun(inputs, teacher.workers)
  }

  @Test("writes and answers 15 questions about each new image, which share one training sample")
  func pairs() async throws {
    let run = try makeRun(images: 200)
    let outcome = try await run.finish()
    let lists = run.jobs(of: .answeredInstructions(iteration: 0))
    #expect(lists.count > 80 && Set(lists.map(\.request.image)).count == lists.count)
    #expect(try run.store().listedAnswers().count == 15 * lists.count)
    #expect(run.jobs(of: .teacherAnswers).count == 12 && run.requests <= 200)
    #expect(outcome.cachePool.count == 12 + 15 * lists.count)
    let images = Set(outcome.cachePool.flatMap(\.images))
    #expect(run.hasSaid("fine-tuning 1: \(images.count) samples"))
    #expect(run.hasSaid("of the requests are lists"))

    // Validation questions are asked as the student will be used.
    let validation = run.jobs(of: .evaluation(.teacher, set: 0, iteration: 0))
    #expect(validation.count > 20 && validation.allSatisfy(\.listItems.isEmpty))
    #expect(images.isDisjoint(with: validation.compactMap(\.request.image)))
  }

  /// A run whose teacher is an endpoint, and whose user has 100 questions.
  private func servedRun(_ teacher: Teacher, perImage: Int = 1, iterations: Int = 1) throws
    -> MemoryRun
  {
    let inputs = try TinyInputs(
      instructions: 100, perImage: perImage, unusedImages: 60,
      method: "answers_per_request: 15, max_teacher_requests: 300, iterations: \(iterations)")
    let run = try MemoryRun(inputs, teacher.workers)
    run.settings.endpoints[.teacher] = EndpointSettings(url: "http://127.0.0.1:1/v1", model: "m")
    return run
  }

  @Test(
    "gets only requests ahead of their phase that the run then makes",
    arguments: [
      Teacher(), Teacher(omissions: 0.3), Teacher(omissions: 1), Teacher(contradictions: 0.5),
      Teacher(needsJudge: true), Teacher(omissions: 0.3, needsJudge: true),
    ], [(1, 1), (4, 1), (1, 2)])
  fileprivate func prefetched(teacher: Teacher, shape: (perImage: Int, iterations: Int))
    async throws
  {
    let run = try servedRun(teacher, perImage: shape.perImage, iterations: shape.iterations)
    try await run.finish()
    let prefetched = Set(run.events.prefetched.map(\.request.address))
    #expect(!prefetched.isEmpty && prefetched.isSubset(of: run.events.jobs.map(\.address)))
    #expect(run.requests <= 300)
  }

  @Test("gets most training requests before the student is evaluated, unless there is a budget")
  func early() async throws {
    let run = try servedRun(Teacher())
    try await run.finish()
    let early = run.events.prefetched.filter { $0.phase == .augmenting(0) }.map(\.request.address)
    let late = run.events.computed.filter { $0.phase.kind == "answering" }.map(\.job.address)
    #expect(2 * Set(early).intersection(late).count > late.count)

    let limited = try servedRun(Teacher())
    limited.settings.budget = 1_000
    try await limited.finish()
    #expect(limited.events.prefetched.isEmpty)
  }

  @Test("is asked about an image again only after all others, and never a third time")
  func secondLists() async throws {
    func listsPerImage(images: Int) async throws -> Set<Int> {
      let run = try makeRun(images: images)
      let trained = Set(try await run.finish().cachePool.flatMap(\.images))
      let lists = run.jobs(of: .answeredInstructions(iteration: 0))
      return Set(trained.map { image in lists.count { $0.request.image == image } })
    }
    #expect(try await listsPerImage(images: 90) == [1, 2])
    #expect(try await listsPerImage(images: 30) == [2])
  }

  @Test("answers the user's questions about one image together")
  func givenQuestions() async throws {
    let run = try makeRun(perImage: 4)
    let outcome = try await run.finish()
    let lists = run.jobs(of: .listedAnswers(iteration: 1))
    #expect(lists.map(\.listItems.count) == Array(repeating: 4, count: 12))
    #expect(run.jobs(of: .teacherAnswers).isEmpty)
    #expect(try run.trainedAnswers() == outcome.cachePool.count)
    #expect(try run.store().story(of: 1)?.teacher == "no")
  }

  @Test("is asked singly for what its lists leave open, within the limit")
  func omissions() async throws {
    let run = try makeRun(Teacher(omissions: 0.2))
    let outcome = try await run.finish()
    let listed = try run.store().listedAnswers()
    let singles = run.jobs(of: .teacherAnswers).map { InstructionID(Int64($0.label.index)) }
    #expect(singles.count > 60 && singles.allSatisfy { listed[$0] == nil })
    #expect((160...200).contains(run.requests))
    #expect(try 10 * run.trainedAnswers() > 9 * outcome.cachePool.count)
  }

  @Test("gives one answer for each request if its first lists have no pairs", arguments: [1, 4])
  func fallback(perImage: Int) async throws {
    let run = try makeRun(Teacher(omissions: 1), perImage: perImage)
    let outcome = try await run.finish()
    #expect(run.jobs(of: .answeredInstructions(iteration: 0)).count == ListTrial.pilotLists)
    #expect(run.jobs(of: .listedAnswers(iteration: 1)).isEmpty)
    #expect(run.hasSaid("continues with one answer for each request"))
    #expect(run.jobs(of: .teacherAnswers).count == outcome.cachePool.count)
    #expect((180...200).contains(run.requests))
    #expect(outcome.instructionVerdict?.lists?.hasPairs == false)
  }

  @Test(
    "gives single answers once it has contradicted itself, and none of its lists is trained on",
    arguments: [(images: 120, perImage: 1), (120, 4), (12, 20)])
  func distrusted(images: Int, perImage: Int) async throws {
    let run = try makeRun(Teacher(contradictions: 1), images: images, perImage: perImage)
    let outcome = try await run.finish()
    let lists =
      run.jobs(of: .answeredInstructions(iteration: 0)) + run.jobs(of: .listedAnswers(iteration: 1))
    #expect(lists.count == ListTrial.pilotLists && (170...200).contains(run.requests))
    #expect(run.hasSaid("continues with one answer for each request"))
    #expect(outcome.instructionVerdict?.lists?.isPassed == false)
    // The checks of the user's questions are kept, and not asked for again.
    let kept = try run.store().listedAnswers()
    let singles = run.jobs(of: .teacherAnswers).map { InstructionID(Int64($0.label.index)) }
    let checksGiven = run.jobs(of: .answeredInstructions(iteration: 0)).isEmpty
    #expect(kept.count == (checksGiven ? 20 : 0) && kept.values.allSatisfy { $0 == "no" })
    #expect(singles.count > 50 && singles.allSatisfy { kept[$0] == nil })
  }

  @Test("leaves a student and a verdict if the budget ends among the lists")
  func budget() async throws {
    let run = try makeRun()
    run.workers.limit = 100
    let outcome = try await run.finish()
    #expect(try outcome.instructionVerdict != nil && run.trainedAnswers() > 300)
  }

  @Test("is tested again once a budget that has ended the trial is raised")
  func budgetInTrial() async throws {
    let run = try makeRun()
    run.workers.limit = ListTrial.pilotLists + 1
    await #expect(throws: (any Error).self) { try await run.finish() }
    run.workers.limit = nil
    #expect(try await run.finish().instructionVerdict?.lists?.compared == 20)
  }

  @Test("only answers the questions of another augmentor")
  func ownAugmentor() async throws {
    let run = try makeRun()
    run.settings.method.hasOwnAugmentor = true
    try await run.finish()
    #expect(run.jobs(of: .answeredInstructions(iteration: 0)).isEmpty)
    #expect(run.jobs(of: .listedAnswers(iteration: 1)).count > 10 && run.requests <= 200)
  }

  @Test(
    "is reported before a fifth of the plan is spent, if it contradicts itself or favors yes",
    arguments: [(0.0, 0.5), (0.3, 0.5), (0, 0.9)])
  func warnings(contradictions: Double, yesShare: Double) async throws {
    let teacher = Teacher(yesShare: yesShare, contradictions: contradictions)
    let run = try makeRun(teacher, images: 400, limit: 600)
    try await run.advance { try $0.listTrial() != nil }
    #expect(run.requests <= 600 / 5)
    #expect(run.hasSaid("contradicts itself") == (contradictions > 0))
    #expect(run.hasSaid("are lopsided") == (yesShare > 0.5))

    let verdict = try #require(try await run.finish().instructionVerdict)
    #expect(verdict.lists?.compared == 60)
    #expect(verdict.lists?.contradictsItself == (contradictions > 0))
    #expect(verdict.lopsidedSkills?.map(\.skill) == (yesShare > 0.5 ? ["presence"] : nil))
  }

  @Test("is rarely suspected by chance, and rarely missed")
  func errorRates() {
    var random = SeededRandom(seed: 1)
    func rate(_ isReported: (inout SeededRandom) -> Bool) -> Double {
      Double((0..<4_000).count { _ in isReported(&random) }) / 4_000
    }
    func contradiction(_ share: Double) -> Double {
      rate { random in
        var trial = ListTrial(lists: 1, [])
        trial.compared = ListTrial.checksMax
        trial.contradicted = (0..<trial.compared).count { _ in random.unit() < share }
        return trial.contradictsItself
      }
    }
    func lopsided(_ share: Double, of count: Int) -> Double {
      rate { random in YesShare((0..<count).map { _ in random.unit() < share }).isLopsided }
    }
    #expect(contradiction(0.3) > 0.97 && contradiction(0.1) < 0.05)
    #expect(lopsided(0.9, of: 60) > 0.98 && lopsided(0.9, of: 15) > 0.92)
    #expect(lopsided(0.5, of: 60) < 0.001 && lopsided(0.5, of: 15) < 0.03)
  }
}
