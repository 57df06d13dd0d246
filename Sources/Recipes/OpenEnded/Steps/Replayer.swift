import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// Collects the untrained student's own answers for `Replay`.
struct Replayer {
  let run: RunContext
  let inputs: RunInputs
  let untrained: Digest

  private var settings: RunSettings { inputs.settings }
  private var seeds: Seeds { Seeds(run: settings.method.seed) }

  /// Has the untrained student answer other instructions about the images of the taught answers.
  func ask(iteration: Int, beside taught: () throws -> [AnsweredInstruction]) async throws {
    // A run of an earlier release may have planned this fine-tuning without replay.
    let isPlanned = try run.store.trainings().contains { $0.plan.training.iteration == iteration }
    guard settings.method.replays, !isPlanned, try run.store.untrainedStudentFollowsInstructions()
    else { return }

    try await run.phase(.replaying(iteration)) {
      let items = Replay.items(beside: try taught(), seeds: seeds)
      let limit = canTrainOnTruncated ? Replay.tokensMax : TokenLimits().answer
      let requests = Requests(.replayedAnswers, for: items, index: \.instruction.id.jobIndex) {
        [inputs, untrained] item in
        inputs.requests.greedyAnswer(of: untrained, to: item.instruction, within: limit)
      }
      try await run.ask(
        requests, as: Stage("Asking the untrained student", unit: "answers"),
        toleratesFailures: true)
    }
  }

  /// The answers from `ask` that join the taught ones which have passed the filters.
  func answers(beside taught: [AnsweredInstruction], accepted: [AnsweredInstruction]) throws
    -> [AnsweredInstruction]
  {
    let replies = try run.store.results(of: .replayedAnswers)
    if replies.isEmpty { return [] }
    let acceptedIDs = Set(accepted.map(\.instruction.id))
    return Replay.items(beside: taught, seeds: seeds).compactMap { item in
      guard acceptedIDs.contains(item.instruction.id),
        let reply = replies[item.instruction.id.jobIndex],
        canTrainOnTruncated || !reply.stop.isTruncated
      else { return nil }
      return item.answered(with: Optional(reply).answer, isTruncated: reply.stop.isTruncated)
    }
  }

  /// An external trainer would add an end-of-sequence token.
  private var canTrainOnTruncated: Bool { settings.engine?.train == nil }
}
