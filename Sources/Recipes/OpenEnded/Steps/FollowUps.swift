import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// Has the teacher fill in its turns of the conversations that have only the user's. Each follow-up
/// becomes an instruction, or a validation question, with the teacher's earlier answers as context.
///
/// Both calls belong inside a phase.
struct FollowUps {
  /// A conversation up to the question that was asked last.
  private struct Thread {
    var asked: Instruction
    /// Never empty.
    var remaining: ArraySlice<Message<Digest>>
  }

  private let run: RunContext
  private let inputs: RunInputs
  private let examples: UserExamples

  init(_ run: RunContext, _ inputs: RunInputs, _ examples: UserExamples) {
    self.run = run
    self.inputs = inputs
    self.examples = examples
  }

  /// Asks the follow-ups of these instructions, and records them at the end of the tuning pool.
  ///
  /// - Parameters:
  ///   - limit: the most requests.
  ///   - answer: the teacher's stored answer.
  func askForTraining(
    after openings: [Instruction], in pools: Pools, iteration: Int, limit: Int?,
    answer: (Instruction) throws -> String?
  ) async throws {
    let added = try await follow(
      openings, named: "follow-ups \(iteration)", from: pools.nextID, limit: limit,
      iteration: iteration - 1
    ) { _, threads in
      try threads.map { try answer($0) }
    } asking: { followUps in
      let reached = try await run.ask(
        Requests(.teacherAnswers, about: followUps[...], inputs.requests.teacherAnswer),
        as: Stage("Asking follow-ups", unit: "instructions"), maxMissing: followUps.count)
      if let reached { try run.store.setFact(Fact.reachedLimit, reached.name) }
    }
    if added.isEmpty { return }
    _ = try await run.once(Fact.firstFollowUp(iteration: iteration)) { pools.nextID.number }
    try run.record([.instructions(added, iteration: iteration)])
  }

  /// The follow-ups of these validation questions. The teacher's evaluation sends the same requests
  /// for the earlier turns, so it finds them in the ledger.
  func askForValidation(after questions: [EvaluationQuestion]) async throws -> [EvaluationQuestion]
  {
    let openings = questions.map { $0.instruction(id: InstructionID(0)) }
    let added = try await follow(openings, named: "validation follow-ups") { turn, asked in
      let set = inputs.settings.validationQuestions(asked.map(EvaluationQuestion.init))
      let requests = Requests(.validationTurns(turn), count: asked.count) { _ in
        "a conversation of \(RunReport.validationSet)"
      } request: { [inputs] item in
        inputs.requests.evaluation(
          item: item, of: set, at: inputs.validationIndex, by: .teacher,
          model: inputs.models.teacher, iteration: 0)
      }
      try await run.ask(requests, as: Stage("Asking the teacher (validation)", unit: "answers"))
      let replies = try run.store.results(of: .validationTurns(turn))
      return asked.indices.map { replies[$0].answer }
    } asking: { _ in
    }
    return added.map(EvaluationQuestion.init)
  }

  /// Continues all conversations by one turn at a time.
  ///
  /// - Parameters:
  ///   - name: begins the names of the facts that say which conversations continue.
  ///   - iteration: of the lineage of a follow-up whose opening is not the user's own.
  ///   - answers: the teacher's answers to the questions of a turn, which counts from 1.
  ///   - ask: called with each turn's follow-ups.
  /// - Returns: all follow-ups, numbered from `first`.
  private func follow(
    _ openings: [Instruction], named name: String, from first: InstructionID = InstructionID(1),
    limit: Int? = nil, iteration: Int = 0,
    answers: (_ turn: Int, [Instruction]) async throws -> [String?],
    asking ask: ([Instruction]) async throws -> Void
  ) async throws -> [Instruction] {
    var threads = openings.flatMap { opening in
      examples.opened(by: opening.messages).filter { !$0.followUps.isEmpty }.map {
        Thread(asked: opening, remaining: $0.followUps[...])
      }
    }
    var added: [Instruction] = []
    var skipped = 0
    var turn = 1
    while !threads.isEmpty {
      let said = try await answers(turn, threads.map(\.asked)).map { trimmedAnswer($0 ?? "") }
      let prompts = zip(threads, said).map { thread, answer in
        thread.asked.messages + [.assistant(answer)] + thread.remaining.prefix(1)
      }
      let positions = try await run.once("\(name), turn \(turn)") {
        let usable = threads.indices.filter {
          !said[$0].isEmpty && !isRefusal(said[$0])
            && inputs.preparation.tooLong(prompts[$0], for: inputs.models.prompted) == nil
        }
        return Array(usable.prefix(max(0, (limit ?? .max) - added.count)))
      }
      let continued = Set(positions)
      // Conversations that begin alike share those turns.
      var byPrompt: [[Message<Digest>]: Instruction] = [:]
      var next: [Thread] = []
      for (index, thread) in threads.enumerated() {
        guard continued.contains(index) else {
          skipped += thread.remaining.count
          continue
        }
        let followUp =
          byPrompt[prompts[index]]
          ?? Instruction(
            id: InstructionID(first.number + Int64(added.count)), messages: prompts[index],
            type: thread.asked.type, lineage: lineage(after: thread.asked, iteration: iteration))
        if byPrompt.updateValue(followUp, forKey: prompts[index]) == nil { added.append(followUp) }
        let remaining = thread.remaining.dropFirst()
        if !remaining.isEmpty { next.append(Thread(asked: followUp, remaining: remaining)) }
      }
      if !byPrompt.isEmpty { try await ask(Array(added.suffix(byPrompt.count))) }
      threads = next
      turn += 1
    }
    if skipped > 0 {
      await run.show(
        .notice(
          "\(skipped) follow-ups are skipped, because an earlier turn has no answer, or the "
            + "conversation exceeds the context length or the request limit"))
    }
    return added
  }

  private func lineage(after previous: Instruction, iteration: Int) -> Lineage {
    switch previous.lineage {
    case .imported(let record, let turn): .imported(record: record, turn: turn + 1)
    case .augmented: .augmented(from: previous.id, iteration: iteration)
    }
  }
}
