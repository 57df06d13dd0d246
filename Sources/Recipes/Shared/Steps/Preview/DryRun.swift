import ComdBackends
import ComdBlobStore
package import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
package import ComdSettings
import ComdSharedRules
import ComdStore
package import Logging

/// Reads a run's inputs as its coordinator will, and has its recipe plan the run, without starting
/// it. Unlike a run, it continues after a problem, so that the user learns of all problems at once.
///
/// The digests of files are kept in the run's folder, so a run that starts there does not read the
/// files again.
package final class DryRun: Sendable {
  package struct Outcome: Sendable {
    package var report: InputReport
    /// What prevents the run from starting. The report has the same as text.
    package var problems: [any Error]
    /// Nil if there is a problem.
    package var plan: RecipePlan?
  }

  /// The approximate number of prompts and samples that are tokenized for length statistics.
  private static let countedMax = 10_000

  private let preparation: Preparation

  private var settings: RunSettings { preparation.settings }

  /// - Parameters:
  ///   - runFolder: created if it does not exist.
  ///   - resultsFrom: as for `DistillationProgram`.
  ///   - isQuiet: the run follows at once, and will log its plan itself.
  /// - Throws: also if the folder is locked by another process, or has a run with other settings.
  package init(
    _ settings: RunSettings, recipe: any Recipe, runFolder: String, resultsFrom: String? = nil,
    isQuiet: Bool = false,
    log: Logger
  ) throws {
    var own = log
    if isQuiet { own.logLevel = .error }
    preparation = try Preparation(
      settings, recipe: recipe, in: OpenedRun(folder: runFolder, format: .run), log: own)
    if let resultsFrom { try preparation.importResults(from: resultsFrom, loggingTo: log) }
  }

  /// What `read` is busy with.
  package var step: PreparationStep? { preparation.progress.current }

  package func close() { preparation.store.close() }

  /// Reads all inputs once.
  package func read() throws -> Outcome {
    if try !preparation.store.hasFixedInputs() { preparation.fileDigests.forgetChangedFiles() }
    let models = checkModels()
    let evaluation = readEvaluationSets(for: models.prompted)
    let training = planTraining(for: models.prompted, evaluation)
    let pretraining = readPretrainingData(for: models.student)
    let vision = checkVision(of: models.prompted, training.plan, evaluation)
    try preparation.fileDigests.save()

    var report = InputReport()
    var problems: [any Error] = []
    let findings = [
      models.findings, evaluation.findings, training.findings, pretraining.findings, vision,
    ]
    // Several inputs may have the same problem, such as a missing folder of images.
    for problem in findings.flatMap(\.problems) where !report.problems.contains("\(problem)") {
      report.problems.append("\(problem)")
      problems.append(problem)
    }
    report.sources = [training.findings, evaluation.findings, pretraining.findings]
      .flatMap(\.sources)
    report.trainings = [pretraining.training, training.plan.flatMap(firstFineTuning)]
      .compactMap(\.self)
    report.sampleTokens = pretraining.sampleTokens
    addStatistics(of: training.plan, for: models.student, to: &report)

    var plan = problems.isEmpty ? training.plan : nil
    if let work = pretraining.work {
      plan?.forecast?.removeAll { $0.phase == work.phase }
      plan?.forecast?.append(work)
    }
    return Outcome(report: report, problems: problems, plan: plan)
  }

  /// Opens the models as the run will, so that the sample's requests are the same as the run's.
  package func sample(of plan: RecipePlan) throws -> any PreviewSample {
    // `read` has logged everything that reading the inputs again would.
    var quiet = preparation
    quiet.log.logLevel = .error
    return try plan.makeSample(RunInputs(quiet))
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

  private func checkVision(
    of models: PromptedModels, _ plan: RecipePlan?, _ evaluation: EvaluationSets
  )
    -> Findings
  {
    var findings = Findings()
    do {
      try preparation.checkVision(models, asked: plan?.pool.instructions ?? [], evaluation.sets)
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

  // MARK: Training

  private func planTraining(for models: PromptedModels, _ evaluation: EvaluationSets)
    -> (plan: RecipePlan?, findings: Findings)
  {
    var findings = Findings()
    let benchmarks = evaluation.sets.flatMap { $0.asked.items + ($0.likelihood?.items ?? []) }
    do {
      let plan = try preparation.recipe.plan(
        PlanInputs(preparation: preparation, models: models, benchmarks: benchmarks))
      if let plan { findings.addSource(of: plan.pool, plan.file) }
      return (plan, findings)
    } catch {
      findings.add(error, reading: "instructions", settings.data.instructions)
      return (nil, findings)
    }
  }

  /// Nil if the teacher has yet to write a part of its data.
  private func firstFineTuning(of plan: RecipePlan) -> InputReport.Training? {
    guard settings.classifier == nil, settings.method.iterations > 0, !plan.addsToFirstIteration
    else { return nil }
    // The number of samples does not depend on the answers.
    let samples = groupByImage(
      plan.firstIteration.map { AnsweredInstruction($0, answer: "?") },
      turnsMax: settings.method.turnsMax,
      iteration: 1, seeds: Seeds(run: settings.method.seed)
    ).count
    let arguments = settings.fineTuning(samples: samples)
    let steps = arguments.steps(samples: samples)
    preparation.warnIfFew(fineTuningSteps: steps)
    return InputReport.Training(name: "iteration 1", samples: samples, steps: steps)
  }

  private struct Pretraining {
    var work: PhaseForecast?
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
      let perSample = (try? StudentCost(settings, like: .typical)).map { cost in
        cost.perImage + Double(arguments.epochs) * cost.perSample
      }
      pretraining.work = PhaseForecast(
        .pretraining, coreSeconds: perSample.map { $0 * Double(count) },
        workersMax: arguments.workersMax)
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
    of plan: RecipePlan?, for student: CheckedModel?, to report: inout InputReport
  ) {
    let instructions = plan?.pool.instructions ?? []
    report.firstInstructions = plan?.firstInstructionCount
    report.validation = plan?.pool.validation.count ?? 0
    report.questions = instructions.count
    report.questionsWithImage = instructions.count { !$0.images.isEmpty }
    report.repeatedQuestions = plan?.pool.repeated ?? 0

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
  private(set) var problems: [any Error] = []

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

  mutating func add(_ error: any Error) { problems.append(error) }

  /// Adds an unusable file, with the statistics about its records if the error has them.
  mutating func add(_ error: any Error, reading name: String, _ file: String) {
    add(error)
    if case .tooManySkipped(let skipped, let total, _, _)? = error as? PreparationError {
      addSource(name, file, records: total, skipped)
    }
  }
}
