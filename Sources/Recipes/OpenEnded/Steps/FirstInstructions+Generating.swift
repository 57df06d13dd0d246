import ComdBlobStore
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

extension FirstInstructions {
  /// Has the teacher write the first instructions, and saves them as the instructions file. The run
  /// then reads that file like one from the user, who may edit it before resuming.
  ///
  /// This is not in the paper, which starts from a dataset of instructions.
  func generateInstructions(_ run: RunContext, _ inputs: RunInputs) async throws {
    let items = plan.items
    if let limit = settings.method.maxTeacherRequests {
      // This throws if the instructions would use up the requests that training needs.
      _ = try inputs.preparation.requestsForTraining(
        of: limit, firstInstructions: items.count, evaluated: inputs.benchmarkRequests)
    }
    try await inputs.begin(run, showing: plan.images.first)

    // Until the file is written, the user may add or remove images.
    let images = Digest(hashing: plan.images.flatMap(\.bytes) + [UInt8(plan.perImage)]).hex
    let earlierImages = try run.store.fact(Fact.bootstrapImages) ?? images
    try await run.enter(.bootstrapping, keepsJobs: earlierImages == images)
    try run.store.setFact(Fact.bootstrapImages, images)

    if let pilot = settings.method.pilot(of: items) {
      let decisions = try await decisions(
        on: pilot, followedBy: items.count - pilot.count, run, inputs)
      guard Pilot.passes(usable: decisions.usable) else { try fail(decisions, inputs) }
    }
    let decisions = try await decisions(on: items, followedBy: 0, run, inputs)
    guard decisions.usable > 0 else { try fail(decisions, inputs) }
    try save(decisions, in: run.store, inputs.preparation.folder, inputs.log)
    try inputs.preparation.pinInputs()
  }

  /// The report shows what the unusable replies have cost.
  private func fail(_ decisions: [FirstDecision], _ inputs: RunInputs) throws -> Never {
    try inputs.writeReport()
    throw UnusableInstructions(decisions)
  }

  private func decisions(
    on items: [BootstrapPlan.Item], followedBy others: Int, _ run: RunContext, _ inputs: RunInputs
  ) async throws -> [FirstDecision] {
    let requests = Requests(
      .firstInstructions, for: items, index: \.index, record: { [names] in names[$0.image] },
      request: inputs.requests.firstInstruction)
    let title = others > 0 ? "Testing the teacher" : "Writing the first instructions"
    try await run.ask(requests, as: Stage(title, unit: "instructions"), followedBy: others)
    let results = try run.store.results(of: .firstInstructions)
    let prompts = inputs.preparation.prompts
    let replies = items.map { item in
      let result = results[item.index]
      return FirstReply(
        image: item.image, turn: item.turn, type: prompts.instructionType(ofTurn: item.turn),
        text: result?.text, isTruncated: result?.stop.isTruncated ?? false)
    }
    return admitFirstInstructions(replies, method: settings.method, prompts: prompts)
  }
}

extension [FirstDecision] {
  fileprivate var usable: Int { count { $0.instruction != nil } }
}

/// The teacher cannot write instructions: all of its replies, or nearly all of a pilot, are
/// rejected.
struct UnusableInstructions: Error, CustomStringConvertible {
  let description: String

  init(_ decisions: [FirstDecision]) {
    let replies = decisions.count
    let problem =
      decisions.usable == 0
      ? "none of the teacher's \(replies) replies is a usable instruction"
      : "\(replies - decisions.usable) of the teacher's first \(replies) instructions are unusable"
    let example = decisions.first { $0.reply.text != nil && $0.instruction == nil }
    description =
      problem + (example.map { " (the first: \($0))" } ?? "")
      + ". Start a new run with another teacher, `--preset small-teacher`, "
      + "a higher --max-new-tokens or your "
      + "own \(PromptRole.bootstrap.fileName) in the `prompts` folder, or write the file "
      + "`data.instructions` yourself and rerun the command to resume"
  }
}
