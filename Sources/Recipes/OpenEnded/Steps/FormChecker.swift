import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// Asks students the instructions of `FormCheck`. That takes no request to the teacher.
struct FormChecker {
  let run: RunContext
  let data: InstructionData

  /// Asks the student of an iteration, within the phase that evaluates it. A fine-tuned student is
  /// asked only if the untrained one had something to lose.
  func check(_ student: Digest, after iteration: Int) async throws {
    let inputs = data.inputs
    if iteration == 0 {
      _ = try await run.once(Fact.checkedImages) { try images() }
    } else if try !run.store.untrainedStudentFollowsInstructions() {
      return
    }
    let checks = try run.store.formChecks()
    if checks.isEmpty { return }
    let requests = Requests(.formChecks(iteration: iteration), count: checks.count) {
      inputs.requests.greedyAnswer(
        of: student, to: checks[$0].question.instruction(id: InstructionID(Int64($0))),
        within: FormCheck.tokensMax)
    }
    try await run.ask(
      requests, as: Stage("Checking instruction following", unit: "answers"),
      toleratesFailures: true)
    guard iteration == 0, inputs.settings.method.replays,
      try !run.store.untrainedStudentFollowsInstructions()
    else { return }
    await run.show(
      .notice("the untrained student ignores most requests for a format, so it gets no replay"))
  }

  /// Those of the validation set, which are encoded anyway, or else training images. Without a
  /// validation set there is no verdict, so the checks only decide about replay.
  private func images() throws -> [Digest] {
    var images = Set(try data.plan.validationQuestions(in: run.store).flatMap(\.images))
    if images.isEmpty, data.inputs.settings.method.replays {
      images = Set(data.importedPools.cache.flatMap(\.images))
    }
    return Array(images.sorted().prefix(FormCheck.imagesMax))
  }
}

extension RunStore {
  /// Empty if the run has no images, or has not been checked.
  fileprivate func formChecks() throws -> [FormCheck] {
    FormCheck.all(about: try value(Fact.checkedImages) ?? [])
  }

  private func checkReplies(iteration: Int) throws -> [Int: String] {
    try results(of: .formChecks(iteration: iteration)).mapValues { Optional($0).answer }
  }

  func untrainedStudentFollowsInstructions() throws -> Bool {
    try FormCheck.areMostlyPassed(formChecks(), by: checkReplies(iteration: 0))
  }

  /// Nil unless the student of this iteration has been checked.
  func instructionFollowing(after iteration: Int) throws -> InstructionFollowing? {
    try InstructionFollowing(
      formChecks(), before: checkReplies(iteration: 0), after: checkReplies(iteration: iteration))
  }
}
