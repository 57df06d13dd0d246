import ComdBasics
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// Runs the teacher's `ListTrial`, on the first lists that the run needs.
struct ListTester {
  /// Sends the first `count` of those lists, and returns their usable questions. The run's later
  /// request for all lists finds these answered.
  typealias AskLists = (_ count: Int, _ stage: Stage) async throws -> [ListedAnswer]

  private let run: RunContext
  private let inputs: RunInputs
  private let hasLongAnswers: Bool

  private var method: Method { inputs.settings.method }

  /// - Parameter hasLongAnswers: those are not asked for again, because no rule could compare them.
  init(_ run: RunContext, _ inputs: RunInputs, hasLongAnswers: Bool = false) {
    self.hasLongAnswers = hasLongAnswers
    self.run = run
    self.inputs = inputs
  }

  /// The outcome of the run's one trial. It is called inside a phase.
  ///
  /// - Parameter lists: how many the caller is going to send; at least one.
  func trial(on lists: Int, _ ask: AskLists) async throws -> ListTrial {
    try await run.once(Fact.listTrial) {
      let stage = Stage("Testing the teacher's lists", unit: "lists")
      let pilotLists = min(lists, ListTrial.pilotLists)
      let pilot = ListTrial(lists: pilotLists, try await ask(pilotLists, stage))
      guard pilot.hasPairs else {
        await warnOfFailure(pilot)
        return pilot
      }
      let count = min(lists, method.listsForListTrial)
      let listed = try await ask(count, stage)
      var trial = ListTrial(lists: count, listed)
      guard trial.hasPairs else {
        await warnOfFailure(trial)
        return trial
      }
      let singles = try await compareWithSingleAnswers(listed, in: &trial)
      if trial.contradictsItself {
        trial.isDistrusted = true
        try keep(singles)
        await warnOfFailure(trial)
      } else {
        await warnIfLopsided(listed)
      }
      return trial
    }
  }

  /// Records the single answers to the user's questions, so that those are not paid for again. The
  /// teacher's own questions are discarded with their lists.
  private func keep(_ singles: [ListedAnswer]) throws {
    try run.record(
      singles.filter { $0.instruction.record != nil }.compactMap { single in
        single.answer.map { .listedAnswer(to: single.instruction.id, $0) }
      })
  }

  /// - Returns: the questions that were asked again, with those answers that are complete.
  private func compareWithSingleAnswers(_ listed: [ListedAnswer], in trial: inout ListTrial)
    async throws -> [ListedAnswer]
  {
    var random = SeededRandom(seed: method.seed, "list trial")
    let answered = listed.filter { entry in
      entry.answer.map {
        !hasLongAnswers || ReferenceAnswer($0, to: entry.instruction.text).isShort
      } ?? false
    }
    let sample = Array(random.shuffled(answered).prefix(method.requestsForListTrial))
    let requests = Requests(
      .listTrial, count: sample.count, record: { sample[$0].instruction.record },
      request: { [inputs] in inputs.requests.greedyTeacherAnswer(to: sample[$0].instruction) })
    try await run.ask(
      requests, as: Stage("Checking the teacher's lists", unit: "questions"),
      toleratesFailures: true, maxMissing: 0)

    let replies = try run.store.results(of: .listTrial)
    for (index, pair) in sample.enumerated() {
      let question = pair.instruction.text
      guard let answer = pair.answer, let single = ReferenceAnswer(replies[index], to: question)
      else { continue }
      let match = ReferenceAnswer(answer, to: question).match(single.text)
      if match == .undecided { continue }
      trial.compared += 1
      if match == .same { continue }
      trial.contradicted += 1
      trial.example =
        trial.example
        ?? ListTrial.Contradiction(
          question: excerpt(question), listed: excerpt(answer), single: excerpt(single.text))
    }
    return sample.enumerated().map { index, pair in
      let isComplete = replies[index]?.stop.isTruncated == false
      return ListedAnswer(pair.instruction, answer: isComplete ? replies[index].answer : nil)
    }
  }

  // MARK: Warnings

  private func warnOfFailure(_ trial: ListTrial) async {
    let limit = method.maxTeacherRequests.map { limit in
      " The limit of \(limit) requests then gives far fewer answers. For more, start a new run "
        + "with a higher --max-teacher-requests and `--set method.answers_per_request=1`."
    }
    var reason = "the teacher's first \(trial.lists) lists have \(trial.answers) usable answers"
    if let example = trial.example {
      reason = """
        the teacher contradicts itself: \(example.question.debugDescription) gets \
        \(example.listed.debugDescription) in a list, and \(example.single.debugDescription) \
        alone. The two answers differ in \(trial.contradicted) of \(trial.compared) checks
        """
    }
    await run.show(
      .warning("\(reason), so the run continues with one answer for each request.\(limit ?? "")"))
  }

  private func warnIfLopsided(_ listed: [ListedAnswer]) async {
    // The user's own questions have the answers that they have.
    let written = listed.filter { $0.instruction.record == nil }
    let share = YesShare(written.compactMap(\.isYes))
    if share.isLopsided {
      await run.show(
        .warning(
          """
          the teacher's questions are lopsided: \(share.yes) of its first \(share.questions) \
          yes-or-no questions have the answer yes, so the student would learn to say yes. To \
          avoid that, stop this run, and start a new one with another teacher, or with your own \
          \(PromptRole.pairList.fileName) in the `prompts` folder
          """))
    }
  }
}

extension ListedAnswer {
  /// Nil unless the answer is a yes or a no.
  var isYes: Bool? { answer.flatMap { ReferenceAnswer($0, to: instruction.text).isYes } }
}

extension RunStore {
  /// Nil until the run has needed a list.
  func listTrial() throws -> ListTrial? { try value(Fact.listTrial) }

  /// The skills in which the teacher's own yes-or-no questions mostly have the answer yes.
  ///
  /// Every report reads the answers again, so it takes a random sample if there are many.
  func lopsidedSkills(upTo iteration: Int) throws -> [YesShare] {
    let answers = try listedAnswers()
    if answers.isEmpty { return [] }
    let sampleMax = 10_000
    var random = SeededRandom(seed: 0, "lopsided skills")
    let written = try (1...iteration).flatMap(instructions).filter { $0.record == nil }
    var bySkill: [String: [Bool]] = [:]
    for instruction in random.shuffled(written).prefix(sampleMax) {
      guard let isYes = ListedAnswer(instruction, answer: answers[instruction.id]).isYes else {
        continue
      }
      bySkill[EvaluationQuestion(instruction).skill, default: []].append(isYes)
    }
    return bySkill.sorted { $0.key < $1.key }.map { YesShare(skill: $0.key, $0.value) }
      .filter(\.isLopsided)
  }
}
