import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdSettings
import ComdStore

/// The teacher's answers to instructions. With `method.answers: references`, an instruction's own
/// answer takes the teacher's place, both for training and for the judge.
struct InstructionTeacher {
  private let run: RunContext
  private let inputs: RunInputs

  init(_ run: RunContext, _ inputs: RunInputs) {
    self.run = run
    self.inputs = inputs
  }

  /// Answers the tuning pool.
  ///
  /// - Source: Li et al. 2023, section 3.3.1.
  func answer(_ pools: Pools, iteration: Int) async throws {
    try await run.phase(.answering(iteration)) {
      let references = pools.tuning.count { reference(of: $0) != nil }
      try await run.askTeacher(requests(pools.tuning), given: references)
    }
  }

  /// The answer that the student's is compared with; nil if its job has no result, or if the
  /// reply has nothing but reasoning.
  func storedAnswer(to instruction: Instruction) throws -> String? {
    if let reference = reference(of: instruction) { return reference }
    let reply = try run.store.result(of: JobArray.teacherAnswers[instruction.id.jobIndex])
    return reply.flatMap { withoutReasoning($0.text) }
  }

  /// The answers that an iteration trains on. The teacher's have to pass the filters, and lose the
  /// reasoning that a worker may have left in them. The user's own answers are not filtered.
  func trainingAnswers(to pools: Pools, noting skips: inout SkipReport) throws
    -> [AnsweredInstruction]
  {
    let instructions =
      inputs.settings.method.trainsOnAllInstructions ? pools.cache[...] : pools.tuning
    let replies = try run.store.results(of: .teacherAnswers)
    let taught = instructions.compactMap { instruction in
      replies[instruction.id.jobIndex].map { reply in
        AnsweredInstruction(
          instruction, answer: withoutReasoning(reply.text) ?? "",
          isTruncated: reply.stop.isTruncated, logprobs: reply.logprobs)
      }
    }
    let given = instructions.compactMap { instruction in
      reference(of: instruction).map { AnsweredInstruction(instruction, answer: $0) }
    }
    skips.total = taught.count + given.count
    return try AnswerFiltering(inputs.preparation).accepted(of: taught, noting: &skips) + given
  }

  private func reference(of instruction: Instruction) -> String? {
    inputs.settings.answers == .references ? instruction.reference : nil
  }

  private func requests(_ instructions: ArraySlice<Instruction>) throws -> Requests {
    let unaffordable = try run.store.verdictReserve().unanswered
    let asked = instructions.filter {
      inputs.settings.asksTeacher(about: $0) && !unaffordable.contains($0.id.jobIndex)
    }[...]
    return Requests(.teacherAnswers, about: asked, inputs.requests.teacherAnswer)
  }
}

extension Requests {
  /// One request for each instruction, indexed by its number.
  init(
    _ array: JobArray, about instructions: ArraySlice<Instruction>,
    _ request: @escaping (Instruction) -> GenerationRequest
  ) {
    self.init(array, for: instructions, index: \.id.jobIndex, record: \.record, request: request)
  }
}

extension RunStore {
  /// The instructions for which the teacher could not give an answer.
  func unansweredInstructions() throws -> Set<InstructionID> {
    try Set(quarantinedIndices(of: .teacherAnswers).map { InstructionID(Int64($0)) })
  }
}
