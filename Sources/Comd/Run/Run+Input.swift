import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEnded
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTaskRules
import ComdTransformer

// `resolution: auto` for a vision-language student: performs an `InputTrial` in this process.

extension Run {
  /// The run with the input that its student needs. The teacher's answers go into the ledger, so
  /// the run does not ask for them again.
  func choosingInput() async throws -> Run {
    let starting = try StartingMark(on: folder)
    defer { starting.remove() }
    guard try measuresInput, let choice = try InputChoice(settings, reporter),
      try choice.hasAlternatives
    else { return self }
    guard let examples = try await examples(for: choice) else { return self }
    return try applying(choice.trial(on: examples), of: choice)
  }

  /// Nil if the run has no images.
  private func examples(for choice: InputChoice) async throws -> InputChoice.Examples? {
    let dryRun = try DryRun(
      settings, recipe: recipe, runFolder: folder, resultsFrom: resultsFrom, isQuiet: true,
      log: reporter.serviceLog("coordinator"))
    defer { dryRun.close() }
    let outcome = try dryRun.read()
    try outcome.requireNoProblem()
    guard let plan = outcome.plan else { return nil }
    switch try dryRun.sample(of: plan) {
    case let sample as ImageSample:
      guard let task = settings.task else { preconditionFailure("only a task samples images") }
      return try await choice.examples(of: task, from: sample)
    case let sample as InstructionSample:
      // Only the side is chosen. Trimming and padding would change the positions and sizes that
      // instructions may ask about.
      if sample.items.allSatisfy(\.images.isEmpty) { return nil }
      var answered: [InstructionSample.Example] = []
      do {
        if choice.canAskTeacher { answered = try await sample.examples(settings, reporter).value }
      } catch let shortage as MemoryShortage {
        reporter.warning("the teacher cannot be loaded here: \(shortage)")
      }
      return choice.examples(from: answered)
    default: return nil
    }
  }

  private func applying(_ trial: InputTrial, of choice: InputChoice) throws -> Run {
    let resolution = trial.chosen?.resolution ?? choice.unmeasuredResolution
    var run = self
    // The dry run has imported the earlier run's results.
    run.resultsFrom = nil
    run.settings.models.student.resolution = resolution
    let store = try RunStore(folder: folder)
    defer { store.close() }
    try store.setFact(RunSettings.resolutionFact, resolution.description)
    try store.setValue(inputTrialFact, trial)
    try run.settings.applyStudentResolution(in: store)
    reporter.info("the student will use --resolution \(resolution)")
    return run
  }

  /// Whether the input is still to be chosen, and the student's answers can tell which is best.
  private var measuresInput: Bool {
    get throws {
      guard settings.models.student.resolution == .auto, settings.classifier == nil,
        !settings.isExternal(.student), !settings.hasPretraining,
        try !RunStore(reading: folder).hasStarted()
      else { return false }
      // The student of an earlier task has been trained for the input that it has.
      return try TaskCard.read(inModel: settings.models.student.path) == nil
    }
  }
}

extension InputTrial.Input {
  fileprivate var resolution: TaskSettings.Resolution {
    .pixels(side, trims: trims == true, pads: pads)
  }
}
