import ComdBlobStore
public import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdDatasets
import ComdDistillation
import ComdDomain
import ComdPromptEncoding
package import ComdSettings
import ComdStore
import ComdTasks
import Foundation
package import Logging

/// Reads a run's inputs as its coordinator will, and reports how the run would use them. Unlike a
/// run, it continues after a problem, so that the user learns of all problems at once.
///
/// The digests of files are kept in the run's folder, so a run that starts there does not read the
/// files again.
public final class InputCheck: Sendable {
  /// The approximate number of prompts and samples that are tokenized for length statistics.
  private static let countedMax = 10_000

  let preparation: Preparation

  private var settings: RunSettings { preparation.settings }

  /// - Parameter runFolder: created if it does not exist.
  /// - Throws: also if the folder is locked by another process, or has a run with other settings.
  package init(_ settings: RunSettings, runFolder: String, log: Logger) throws {
    preparation = try Preparation(settings, runFolder: runFolder, log: log)
  }

  /// The current preparation step.
  public var step: PreparationStep? { preparation.progress.current }

  public func close() throws { preparation.store.close() }

  /// Reads all inputs once.
  ///
  /// - Returns: the report, and a subset of the inputs for a trial run (nil if the inputs prevent a
  ///   run from starting).
  public func read() throws -> (report: InputReport, trial: TrialInputs?) {
    let models = checkModels()
    let evaluation = readEvaluationSets(for: models.prompted)
    let evaluationRequests = evaluation.sets.teacherRequests
    let pool = readPool(for: models.prompted, evaluationRequests: evaluationRequests)
    let fineTuning = planFineTuning(on: pool, evaluationRequests: evaluationRequests)
    let pretraining = readPretrainingData(for: models.student)
    let vision = checkVision(of: models.prompted, pool, evaluation)
    try preparation.fileDigests.save()

    var report = InputReport()
    let findings = [
      models.findings, evaluation.findings, pool.findings, fineTuning.findings,
      pretraining.findings, vision,
    ]
    // Several inputs may have the same problem, such as a missing folder of images.
    for problem in findings.flatMap(\.problems) where !report.problems.contains(problem) {
      report.problems.append(problem)
    }
    report.sources = [pool.findings, evaluation.findings, pretraining.findings].flatMap(\.sources)
    report.trainings = [pretraining.training, fineTuning.training].compactMap(\.self)
    report.requestsForTraining = fineTuning.requests
    report.sampleTokens = pretraining.sampleTokens
    addStatistics(of: pool, for: models.student, to: &report)

    let isReady = report.problems.isEmpty && !pool.instructions.isEmpty
    return (report, isReady ? TrialInputs(pool.instructions, pretraining.conversations) : nil)
  }

  // MARK: Models

  private struct Models {
    var prompted: PromptedModels = []
    /// Nil if the student has a problem, or is no vision-language model that comd opens.
    var student: CheckedModel?
    var findings = Findings()
  }

  private func checkModels() -> Models {
    var models = Models()
    for role in settings.localRoles {
      guard let configured = settings.model(of: role) else { continue }
      do {
        let (opened, _) = try preparation.model(configured, role)
        guard let opened else { continue }
        models.prompted.append((opened, configured.chatTemplate))
        if role == .student { models.student = opened }
      } catch {
        models.findings.add(error)
      }
    }
    return models
  }

  private func checkVision(of models: PromptedModels, _ pool: Pool, _ evaluation: EvaluationSets)
    -> Findings
  {
    var findings = Findings()
    do {
      try preparation.checkVision(models, asked: pool.instructions, evaluation.sets)
    } catch {
      findings.add(error)
    }
    return findings
  }

  // MARK: Evaluation sets

  private struct EvaluationSets {
    var sets: [LoadedEvaluationSet] = []
    var findings = Findings()
  }

  private func readEvaluationSets(for models: PromptedModels) -> EvaluationSets {
    var evaluation = EvaluationSets()
    for (configured, title) in zip(settings.evaluate, settings.evaluationTitles) {
      do {
        let set = try preparation.readEvaluationSet(configured, titled: title, for: models)
        evaluation.sets.append(set)
        evaluation.findings.addSource(title, configured.path, records: set.total, set.skipped)
      } catch {
        evaluation.findings.add(error, reading: title, configured.path)
      }
    }
    return evaluation
  }

  // MARK: Instructions

  private struct Pool {
    var instructions: [Instruction] = []
    var validationCount = 0
    /// How many instructions the teacher will write; nil if the run has instructions or a task.
    var firstInstructionCount: Int?
    var findings = Findings()
  }

  /// The instructions come from a task's images, from the teacher, or from the user's file.
  private func readPool(for models: PromptedModels, evaluationRequests: Int) -> Pool {
    let data = settings.data
    var pool = Pool()
    do {
      let imported: ImportedPool
      if let task = settings.task {
        imported = try importImages(of: task, for: models)
        pool.findings.addSource(of: imported, data.images)
      } else if let first = try preparation.readImageFolder(
        for: models, evaluated: evaluationRequests)
      {
        pool.firstInstructionCount = first.plan.items.count
        pool.findings.addSource(
          first.skipped.phase, data.images, records: first.files, first.skipped)
        imported = try importPlaceholders(of: first, for: models)
      } else {
        imported = try preparation.readInstructions(for: models)
        pool.findings.addSource(of: imported, data.instructions)
      }
      pool.instructions = imported.instructions
      pool.validationCount = imported.validation.count
    } catch {
      pool.findings.add(error, reading: "instructions", data.instructions)
    }
    return pool
  }

  /// A task's images as the instructions that a vision-language model would read, so that they can
  /// be measured and tried in the same way. They include as many candidates as will be selected.
  private func importImages(of task: TaskSettings, for models: PromptedModels) throws
    -> ImportedPool
  {
    let planner = TaskPlanner(task, preparation)
    let plan = try planner.plan(for: models)
    let split = plan.split
    let selected = (split.perIteration ?? 0) * (settings.method.iterations - 1)
    let images = split.training + (split.candidates ?? []).prefix(max(0, selected))
    let validation = plan.validation(of: task.definition).images.map { image in
      InstructionDraft(
        images: [image], text: task.definition.prompt, type: .conversation,
        lineage: .imported(record: "", turn: 0))
    }
    return ImportedPool(
      instructions: images.numbered(after: 0, iteration: 1).map(task.definition.instruction),
      validation: validation, records: split.images, skipped: planner.skipped)
  }

  /// The teacher has not written its instructions yet, so placeholders are measured instead.
  private func importPlaceholders(of first: FirstInstructions, for models: PromptedModels) throws
    -> ImportedPool
  {
    let file = NSTemporaryDirectory() + "comd-placeholders-\(UUID().uuidString).json"
    defer { try? FileManager.default.removeItem(atPath: file) }
    try first.writePlaceholders(to: file)
    var withPlaceholders = preparation
    withPlaceholders.settings.data.instructions = file
    return try withPlaceholders.readInstructions(for: models)
  }

  // MARK: Training

  /// The first iteration's fine-tuning.
  private struct FineTuning {
    /// What the limit on the teacher's requests leaves for training data; nil without a limit.
    var requests: Int?
    var training: InputReport.Training?
    var findings = Findings()
  }

  private func planFineTuning(on pool: Pool, evaluationRequests: Int) -> FineTuning {
    var fineTuning = FineTuning()
    var answered = pool.instructions
    if let limit = settings.method.maxTeacherRequests, !pool.instructions.isEmpty {
      do {
        let requests = try preparation.requestsForTraining(
          of: limit, firstInstructions: pool.firstInstructionCount,
          evaluated: evaluationRequests + pool.validationCount)
        fineTuning.requests = requests
        let division = preparation.divide(requests, among: pool.instructions)
        answered = Pools(imported: division.first).cache
      } catch {
        fineTuning.findings.add(error)
      }
    }
    guard settings.method.iterations > 0, !answered.isEmpty else { return fineTuning }

    // The number of samples does not depend on the answers.
    let samples = groupByImage(
      answered.map { AnsweredInstruction($0, answer: "?") }, turnsMax: Method.turnsMax,
      iteration: 1, seeds: Seeds(run: settings.method.seed)
    ).count
    let arguments = settings.finetune.extended(to: settings.minSteps.finetune, samples: samples)
    let steps = arguments.steps(samples: samples)
    if settings.classifier == nil { preparation.warnIfFew(fineTuningSteps: steps) }
    fineTuning.training = InputReport.Training(name: "iteration 1", samples: samples, steps: steps)
    return fineTuning
  }

  private struct Pretraining {
    var conversations: [[Turn<Digest>]] = []
    var training: InputReport.Training?
    var sampleTokens: InputReport.Spread?
    var findings = Findings()
  }

  private func readPretrainingData(for student: CheckedModel?) -> Pretraining {
    var pretraining = Pretraining()
    guard let student, settings.data.hasTextForPretraining else { return pretraining }
    let name = InputReport.pretrainingName
    let file = settings.data.conversations ?? settings.data.captions ?? ""
    do {
      let builder = SampleBuilder(preparation, student: student)
      var skips = SkipReport(.pretraining)
      let drafts = try builder.pretrainingDrafts(&skips)
      let samples = try builder.samples(from: drafts, &skips)
      let count = samples.count
      let arguments = settings.pretrain.extended(to: settings.minSteps.pretrain, samples: count)
      let steps = arguments.steps(samples: count)
      pretraining.conversations = drafts.map(\.turns)
      pretraining.training = InputReport.Training(name: name, samples: count, steps: steps)
      pretraining.sampleTokens = lengths(of: samples) { student.length(of: $0) }
      pretraining.findings.addSource(name, file, records: skips.total, skips.skipped)
    } catch {
      pretraining.findings.add(error, reading: name, file)
    }
    return pretraining
  }

  // MARK: Statistics

  private func addStatistics(
    of pool: Pool, for student: CheckedModel?, to report: inout InputReport
  ) {
    let instructions = pool.instructions
    report.firstInstructions = pool.firstInstructionCount
    report.validation = pool.validationCount
    report.questions = instructions.count
    report.questionsWithImage = instructions.count { !$0.images.isEmpty }
    report.repeatedQuestions = instructions.count - Set(instructions.map(\.messages)).count

    let edges = preparation.fileDigests.imageEdges
    report.images = edges.count
    report.imageEdges = InputReport.Spread(edges)

    guard let student else { return }
    let template = settings.models.student.chatTemplate
    report.contextLength = student.contextLength
    report.questionTokens = lengths(of: instructions) { instruction in
      student.length(of: preparation.prompts.answer(instruction.messages, in: template))
    }
  }

  /// Measures an evenly spaced subset, which is small enough to be tokenized quickly.
  private func lengths<Element>(of elements: [Element], _ length: (Element) -> Int)
    -> InputReport.Spread?
  {
    let step = max(1, elements.count / Self.countedMax)
    let indices = stride(from: 0, to: elements.count, by: step)
    return InputReport.Spread(indices.map { length(elements[$0]) })
  }
}

/// The files that one part of the check has read, and its problems.
private struct Findings {
  /// The report lists this many of a file's skipped records.
  private static let examplesMax = 20

  private(set) var sources: [InputReport.Source] = []
  private(set) var problems: [String] = []

  mutating func addSource(_ name: String, _ file: String, records: Int, _ skipped: SkippedRecords) {
    let examples = skipped.records.prefix(Self.examplesMax).map(\.description)
    sources.append(
      InputReport.Source(
        name: name, file: file, records: records, skipped: skipped.count, reasons: skipped.reasons,
        examples: examples))
  }

  mutating func addSource(of pool: ImportedPool, _ file: String) {
    addSource(pool.skipped.phase, file, records: pool.records, pool.skipped)
  }

  mutating func add(_ error: any Error) { problems.append("\(error)") }

  /// Adds an unusable file, with the statistics about its records if the error has them.
  mutating func add(_ error: any Error, reading name: String, _ file: String) {
    add(error)
    if case .tooManySkipped(let skipped, let total, _, _)? = error as? PreparationError {
      addSource(name, file, records: total, skipped)
    }
  }
}
