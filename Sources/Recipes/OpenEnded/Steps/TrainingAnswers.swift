import ComdCoordinatorRuntime
import ComdMessages
package import ComdSharedRules
import ComdSharedSteps
package import ComdStore

/// The answers that an open-ended run has collected for training, read from its store alone. The
/// validation questions are in no pool, so they are never among them.
package struct TrainingAnswers {
  /// Those that have passed the filters for a fine-tuning run.
  package var accepted: [AnsweredInstruction] = []
  /// The teacher's answers for an iteration whose filters have left no record: its fine-tuning has
  /// not begun, or comd 4.0 or earlier has planned it.
  package var unfiltered: [AnsweredInstruction] = []
  /// The untrained student's own answers in the last of those fine-tuning runs.
  package var replayed: [AnsweredInstruction] = []

  /// All but the replayed ones.
  package var all: [AnsweredInstruction] { accepted + unfiltered }

  /// - Parameter last: the last iteration whose instructions are read.
  package init(in store: RunStore, through last: Int = .max) throws {
    var acceptedNumbers: Set<Int64> = []
    var pools: [(instructions: [Instruction], isFiltered: Bool)] = []
    for iteration in try store.iterationsWithInstructions() where iteration <= last {
      let numbers: [Int64]? = try store.largeValue(Fact.acceptedAnswers(iteration: iteration))
      acceptedNumbers.formUnion(numbers ?? [])
      pools.append((try store.instructions(iteration: iteration), numbers != nil))
      if numbers != nil { replayed = try store.replayedAnswers(iteration: iteration) }
    }
    let answers = try store.teacherAnswers(to: pools.flatMap(\.instructions))
    let taught = Dictionary(answers.map { ($0.instruction.id, $0) }) { first, _ in first }
    for pool in pools {
      for instruction in pool.instructions {
        let answer = taught[instruction.id]
        if acceptedNumbers.contains(instruction.id.number) {
          // With `method.answers: references`, the teacher was not asked.
          let given = instruction.reference.map { AnsweredInstruction(instruction, answer: $0) }
          if let answer = answer ?? given, !answer.isBlank { accepted.append(answer) }
        } else if !pool.isFiltered, let answer, !answer.isBlank {
          unfiltered.append(answer)
        }
      }
    }
  }

  /// Notes which answers an iteration trains on. Later, the filters could not be applied again,
  /// because one of them is the user's command.
  static func record(
    _ accepted: [AnsweredInstruction], replayed: [AnsweredInstruction], iteration: Int,
    in store: RunStore
  ) throws {
    try store.setLargeValue(Fact.replayedAnswers(iteration: iteration), replayed)
    try store.setLargeValue(
      Fact.acceptedAnswers(iteration: iteration), accepted.map(\.instruction.id.number))
  }
}

extension RunStore {
  func replayedAnswers(iteration: Int) throws -> [AnsweredInstruction] {
    try largeValue(Fact.replayedAnswers(iteration: iteration)) ?? []
  }

  /// The teacher's answers to those of the instructions that have one, without its reasoning.
  func teacherAnswers(to instructions: some Sequence<Instruction>) throws -> [AnsweredInstruction] {
    let listed = try listedAnswers()
    let replies = try results(of: .teacherAnswers)
    let truncated: Set<Int64> = try largeValue(Fact.truncatedEarlierAnswers) ?? []
    return instructions.compactMap { instruction in
      if let answer = listed[instruction.id] {
        return AnsweredInstruction(
          instruction, answer: answer, isTruncated: truncated.contains(instruction.id.number))
      }
      return replies[instruction.id.jobIndex].map { reply in
        AnsweredInstruction(
          instruction, answer: withoutReasoning(reply.text) ?? "",
          isTruncated: reply.stop.isTruncated, logprobs: reply.logprobs)
      }
    }
  }
}
