@testable import CoordinatorCore
import Distillation
import Domain
import TestSupport
import Testing

@Suite("A run")
struct PhaseTests {
  /// Replies that make every instruction difficult and every proposal new.
  private func replies(_ job: Job) -> String? {
    switch job.purpose {
    case .firstInstruction, .judgeCheck, .candidate, .features, .prediction, .teacherAnswer,
      .evaluation,
      .fineTuning:
      "an answer"
    case .studentAnswer: "something else"
    case .judgement(_, _, .teacherFirst, _): "9 2"
    case .judgement(_, _, .studentFirst, _): "2 9"
    case .newInstruction(let from, let iteration):
      "entirely fresh words \(from.number) round \(iteration) here"
    }
  }

  @Test("runs its phases in order, and augments after every iteration but the last")
  func phases() {
    let run = Conductor(
      instructions: 2, images: 2, change: { $0.method.iterations = 2 }, reply: replies)
    #expect(
      run.phases == [
        .pretraining, .evaluating(iteration: 0), .answering(iteration: 1),
        .fineTuning(iteration: 1), .evaluating(iteration: 1), .assessing(iteration: 1),
        .augmenting(iteration: 1), .answering(iteration: 2), .fineTuning(iteration: 2),
        .evaluating(iteration: 2), .assessing(iteration: 2), .finished,
      ])
    #expect(run.requests.last == .finish(.allIterations))
    #expect(run.drained == [alice])
  }

  @Test("requests one teacher answer per instruction, whatever the number of iterations")
  func teacherOnce() {
    let run = Conductor(
      instructions: 3, images: 3, change: { $0.method.iterations = 3 }, reply: replies)
    var asked: [InstructionID] = []
    for job in run.jobs {
      if case .teacherAnswer(let id) = job.purpose { asked.append(id) }
    }
    #expect(asked.count == Set(asked).count)
    #expect(asked.count == run.driver.machine.state.pools.cache.count)
  }

  @Test(
    "reuses the request for an unchanged judgment in each iteration, unless it is sampled",
    arguments: [(ScoreSource.expected, 2), (.written, 4)])
  func repeatedJudgement(scores: ScoreSource, distinct: Int) {
    let run = Conductor(
      instructions: 1,
      change: {
        $0.method.iterations = 2
        $0.scores = scores
      },
      reply: { job in
        if case .studentAnswer = job.purpose { "another answer" } else { replies(job) }
      })
    let judgements = run.jobs.filter {
      if case .judgement(InstructionID(1), _, _, _) = $0.purpose { true } else { false }
    }
    #expect(judgements.count == 4)
    #expect(Set(judgements.map(\.address)).count == distinct)
  }

  @Test("judges an instruction in the turn in which its second answer arrives")
  func judgingAtOnce() throws {
    let run = Conductor(instructions: 2, reply: replies)
    func place(_ what: String, _ matches: (Change) -> Bool) throws -> Int {
      let found = run.changes.firstIndex(where: matches)
      return try #require(found, "\(what)")
    }
    func answered(_ id: Int64) throws -> Int {
      let job = try #require(
        run.jobs.first { $0.purpose == .studentAnswer(InstructionID(id), iteration: 1) })
      return try place("answer \(id)") {
        if case .accepted(let report, _) = $0 { report.job == job.id } else { false }
      }
    }
    func asked(_ id: Int64) throws -> Int {
      try place("judgements of \(id)") { change in
        guard case .jobsCreated(let jobs) = change else { return false }
        let orders = jobs.compactMap { job -> PresentationOrder? in
          guard case .judgement(InstructionID(id), 1, let order, 1) = job.purpose else {
            return nil
          }
          return order
        }
        return orders == [.teacherFirst, .studentFirst]
      }
    }
    #expect(try answered(1) < asked(1))
    #expect(try asked(1) < answered(2))
    #expect(try answered(2) < asked(2))
  }

  @Test("fine-tunes the student with an external command, if configured, and uses the result")
  func fineTunedExternally() {
    let run = Conductor(
      instructions: 2,
      change: {
        $0.finetune.epochs = 3
        $0.fineTuningCommand = "train.sh"
      }
    ) { job in
      guard case .fineTuning(let iteration) = job.purpose else { return replies(job) }
      return digest(UInt64(60 + iteration)).hex
    }
    let fineTunings = run.jobs.filter { if case .fineTuning = $0.purpose { true } else { false } }
    guard case .fineTuning(let fineTuning) = fineTunings.first?.request else {
      Issue.record("no fine-tuning request")
      return
    }
    #expect(fineTuning.student == testInput().student && fineTuning.samples == digest(5))
    #expect(fineTuning.epochs == 3 && fineTuning.command == "train.sh")
    let answering = run.jobs.first { if case .studentAnswer = $0.purpose { true } else { false } }
    #expect(answering?.request.model == digest(61))
    #expect(run.isFinished)
  }

  @Test("shows the judge the image, the instruction and both answers, in both orders")
  func judgesPrompt() throws {
    let run = Conductor(instructions: 1) { job in
      switch job.purpose {
      case .teacherAnswer: "what the teacher says"
      case .studentAnswer: "what the student says"
      case .firstInstruction, .judgeCheck, .candidate, .features, .prediction, .judgement,
        .evaluation,
        .fineTuning,
        .newInstruction:
        replies(job)
      }
    }
    var shown: [PresentationOrder: GenerationRequest] = [:]
    for job in run.jobs {
      if case .judgement(_, _, let order, _) = job.purpose { shown[order] = job.request.generation }
    }
    for order in PresentationOrder.allCases {
      let request = try #require(shown[order])
      #expect(request.model == testInput().teacher)
      #expect(request.prompt.image == digest(0))
      let text = request.prompt.parts.map {
        if case .text(let text) = $0 { text } else { "" }
      }.joined()
      #expect(text.contains("question 0"))
      // Each answer appears once; the student's is either before or after the teacher's.
      let around = text.split(separator: "what the teacher says", omittingEmptySubsequences: false)
      let hasStudent = around.map { $0.contains("what the student says") }
      #expect(hasStudent == (order == .teacherFirst ? [false, true] : [true, false]))
    }
  }

  @Test(
    "uses the scores of both orders, and retries replies that cannot be parsed",
    arguments: [0, 0.7])
  func judging(temperature: Double) {
    let run = Conductor(
      instructions: 1, change: { $0.roles.judge.sampling.temperature = temperature }
    ) { job in
      switch job.purpose {
      case .judgement(_, _, .teacherFirst, let attempt): attempt < 3 ? "hm" : "8 4"
      case .judgement(_, _, .studentFirst, _): "3 9"
      case .teacherAnswer: "what the teacher says"
      case .firstInstruction, .judgeCheck, .candidate, .features, .prediction, .studentAnswer,
        .evaluation,
        .fineTuning,
        .newInstruction:
        "text"
      }
    }
    let judgements = run.jobs.filter {
      if case .judgement = $0.purpose { true } else { false }
    }
    #expect(judgements.count == 4)
    // Identical requests would get the first one's unparsable reply.
    #expect(Set(judgements.map(\.address)).count == 4)
    let expected = assess(
      teacherFirst: ScorePair(teacher: 8, student: 4),
      studentFirst: ScorePair(teacher: 9, student: 3), threshold: 0.33)
    #expect(run.changes.contains(.assessed(InstructionID(1), iteration: 1, expected)))
  }

  @Test("marks an instruction unjudged if no reply can be parsed or the judge keeps failing")
  func unjudged() {
    let unreadable = Conductor(instructions: 2) { job in
      if case .judgement(InstructionID(1), _, _, _) = job.purpose {
        "no numbers"
      } else {
        replies(job)
      }
    }
    #expect(
      unreadable.changes.contains(
        .assessed(InstructionID(1), iteration: 1, .unjudged(lastText: "no numbers"))))
    let failing = Conductor(instructions: 2) { job in
      if case .judgement(InstructionID(1), _, _, _) = job.purpose { nil } else { replies(job) }
    }
    #expect(failing.isFinished)
    #expect(
      failing.changes.contains(
        .assessed(InstructionID(1), iteration: 1, .unjudged(lastText: ""))))
  }

  @Test("skips an instruction whose student answer fails")
  func unanswerable() {
    let run = Conductor(instructions: 2) { job in
      if case .studentAnswer(InstructionID(1), _) = job.purpose { nil } else { replies(job) }
    }
    #expect(run.isFinished)
    let assessed = run.changes.compactMap {
      if case .assessed(let id, _, _) = $0 { id } else { nil }
    }
    #expect(assessed == [InstructionID(2)])
  }

  @Test("replaces the tuning pool, grows the cache pool, and balances easy and difficult")
  func pools() {
    let twoDifficult: (Job) -> String? = { job in
      switch job.purpose {
      case .judgement(let id, _, .teacherFirst, _): id.number <= 2 ? "9 1" : "9 9"
      case .judgement(let id, _, .studentFirst, _): id.number <= 2 ? "1 9" : "9 9"
      case .firstInstruction, .judgeCheck, .candidate, .features, .prediction, .teacherAnswer,
        .studentAnswer,
        .evaluation,
        .fineTuning,
        .newInstruction:
        replies(job)
      }
    }
    let run = Conductor(
      instructions: 6, images: 6,
      change: { ($0.method.iterations, $0.method.minNewInstructions) = (2, 0) }, reply: twoDifficult
    )
    let proposals = run.count { if case .newInstruction = $0 { true } else { false } }
    #expect(proposals == 4)
    let pools = run.driver.machine.state.pools
    #expect(pools.cache.count == 10)
    #expect(pools.tuning.count == 4)
    #expect(run.count { if case .teacherAnswer = $0 { true } else { false } } == 10)
  }

  @Test(
    "requests as many new instructions as it started with, unless configured otherwise",
    arguments: [(nil, [6, 6]), (5, [5, 5]), (100, [6, 12])])
  func minNewInstructions(least: Int?, expected: [Int]) {
    let run = Conductor(
      instructions: 6, images: 6,
      change: { ($0.method.iterations, $0.method.minNewInstructions) = (3, least) },
      reply: { job in
        if case .studentAnswer = job.purpose { "an answer" } else { replies(job) }
      })
    let asked = (1...2).map { iteration in
      run.count { if case .newInstruction(_, iteration) = $0 { true } else { false } }
    }
    #expect(asked == expected)
    // A judge would have found both answers equal.
    #expect(run.count { if case .judgement = $0 { true } else { false } } == 0)
    #expect(run.changes.count { if case .assessed = $0 { true } else { false } } > 6)
  }

  @Test("judges all instructions before selecting, and only a sample in the last iteration")
  func lastAssessment() {
    let run = Conductor(
      instructions: 501, images: 501,
      change: { ($0.method.iterations, $0.method.minNewInstructions) = (2, 0) }, reply: replies)
    let judged = (1...2).map { iteration in
      Set(
        run.changes.compactMap { change in
          if case .assessed(let id, iteration, _) = change { id } else { nil }
        })
    }
    #expect(judged.map(\.count) == [501, 100])
    #expect(judged[1].contains { $0.number > 501 }, "from all iterations")
  }

  @Test("stores the workers' latest compute times when it ends")
  func busy() {
    let run = Conductor(instructions: 2, reply: replies)
    #expect(
      run.changes.contains {
        if case .workerBusy(alice, milliseconds: 40) = $0 { true } else { false }
      })
  }

  @Test("creates the jobs of a large phase on demand, and ends the phase after the last one")
  func askedAhead() throws {
    var driver = Driver(instructions: 100) { settings in
      settings.limits.askedAheadMax = 8
      settings.limits.heldJobsMax = 2
    }
    var queue = (driver.join(alice) + driver.beat(alice, credit: 2)).assignments(to: alice)
    // The jobs created in the first turn.
    var created = 8
    for done in 0..<100 {
      let status = driver.machine.status()
      #expect(status.phase == "answering 1")
      #expect(status.jobs.done == done && status.jobs.leased == queue.count)
      #expect(status.jobs.waiting == 100 - done - queue.count)
      let effects = driver.report(try #require(queue.first), "a", from: alice)
      queue = queue.dropFirst() + effects.assignments(to: alice)
      for case .jobsCreated(let jobs) in effects.persisted { created += jobs.count }
      #expect(created <= done + 1 + 8 + 2)
    }
    #expect(created == 100)
    #expect(driver.machine.phase == .fineTuning(iteration: 1))
  }

  @Test("stops early when two iterations do not improve on the validation set")
  func noGain() {
    func end(validation: Int?, _ scores: [Int]) -> (last: RunPhase?, Request?) {
      var input = testInput(items: 1)
      input.validation = validation
      let run = Conductor(
        instructions: 2, images: 2, input: input, scores: scores,
        change: { ($0.method.iterations, $0.method.rougeLMax) = (4, 1) }, reply: replies)
      return (run.phases.dropLast().last, run.requests.last)
    }
    #expect(
      end(validation: 0, [90, 60, 40, 60, 99])
        == (.evaluating(iteration: 3), .finish(.noGain(inIteration: 3))))
    #expect(
      end(validation: 0, [0, 40, 45, 50, 30]) == (.assessing(iteration: 4), .finish(.allIterations))
    )
    #expect(
      end(validation: nil, [0, 40, 30]) == (.assessing(iteration: 4), .finish(.allIterations)))
  }

  @Test("scores agreement with the teacher once the teacher's answers exist")
  func scoredTogether() {
    for validation in [0, nil] {
      var input = testInput(items: 2)
      input.validation = validation
      let run = Conductor(instructions: 1, input: input, reply: replies)
      let ended = zip(run.requests, run.endedBefore).compactMap { request, ended in
        if case .scoreEvaluation(_, _, iteration: 0) = request { ended } else { nil }
      }
      // The teacher's two answers and the student's, which are not generated again without images.
      #expect(ended == (validation == 0 ? [4, 4, 4] : [2, 4, 4]))
    }
  }

  @Test("ends early, with the reason, when no new instruction is admitted")
  func nothingNew() {
    let repeating: (Job) -> String? = { job in
      if case .newInstruction = job.purpose { "question 0" } else { replies(job) }
    }
    let run = Conductor(
      instructions: 2, change: { $0.method.iterations = 4 }, reply: repeating)
    #expect(run.requests.last == .finish(.nothingNew(afterIteration: 1)))
    #expect(run.phases.suffix(2) == [.augmenting(iteration: 1), .finished])
    let outcomes = run.changes.compactMap {
      if case .proposed(_, _, let outcome) = $0 { outcome } else { nil }
    }
    let rejected = ProposalOutcome.rejected(.tooSimilar(to: InstructionID(1), rougeL: 1))
    #expect(outcomes == [rejected, rejected])
  }

  @Test("evaluates the teacher once, the student and the blind student every time")
  func evaluation() {
    var input = testInput(items: 1)
    input.evaluationSets[0].items[0] = EvaluationQuestion(images: [digest(3)], text: "item")
    let run = Conductor(instructions: 1, input: input, reply: replies)
    func jobs(of wanted: EvaluationSubject) -> [Job] {
      run.jobs.filter {
        if case .evaluation(wanted, _, _, _) = $0.purpose { true } else { false }
      }
    }
    #expect(jobs(of: .teacher).count == 1)
    #expect(jobs(of: .student).count == 2)
    #expect(jobs(of: .studentBlind).count == 2)
    #expect(jobs(of: .studentBlind).allSatisfy { $0.request.image == nil })
    #expect(jobs(of: .student).allSatisfy { $0.request.image == digest(3) })
    #expect(run.driver.machine.state.evaluations.count == 5)
  }

  @Test("asks teacher and student in their own wording, with the answer's prefix and all images")
  func wording() {
    var input = testInput(items: 1)
    input.evaluationSets[0].teacherItems = input.evaluationSets[0].items
    input.evaluationSets[0].items[0] = EvaluationQuestion(
      images: [digest(3), digest(4)], text: "Which?", answerPrefix: "Answer:")
    for job in Conductor(instructions: 1, input: input, reply: replies).jobs {
      guard case .evaluation(let subject, _, _, _) = job.purpose else { continue }
      let parts = job.request.generation?.prompt.parts ?? []
      #expect("\(parts.suffix(1))".contains("Answer:") == (subject != .teacher))
      #expect(parts.contains(.image(digest(4))) == (subject == .student))
    }
  }
}
