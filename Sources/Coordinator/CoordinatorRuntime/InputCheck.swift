public import CoordinatorCore
import Datasets
import Distillation
import Domain
import Foundation
import BlobStore
package import Logging
import PromptEncoding
public import Settings
import Store

/// Reads a run's inputs as its coordinator will, and reports how the run would use them.
///
/// The digests of files are kept in the run's folder, so a run that starts there does not read the
/// files again.
public final class InputCheck: Sendable {
  /// The approximate number of prompts and samples that are tokenized for length statistics.
  private static let countedMax = 10_000

  private let preparation: Preparation

  private var settings: ClusterSettings { preparation.settings }
  private var store: RunStore { preparation.store }
  private var fileDigests: FileDigestCache { preparation.fileDigests }

  /// - Parameter runFolder: created if it does not exist.
  /// - Throws: also if the folder is locked by another process, or has a run with other settings.
  package init(_ settings: ClusterSettings, io: any RecipeIO, runFolder: String, log: Logger) throws
  {
    preparation = try Preparation(settings, io: io, runFolder: runFolder, log: log)
  }

  /// The current preparation step.
  public var step: PreparationStep? { preparation.progress.current }

  public func close() throws { store.close() }

  /// Reads all inputs once.
  ///
  /// - Returns: the report, and a subset of the inputs for a trial run (nil if the inputs prevent a
  ///   run from starting).
  public func read() throws -> (report: InputReport, trial: TrialInputs?) {
    var report = InputReport()
    func attempt<Value>(_ body: () throws -> Value) -> Value? {
      do {
        return try body()
      } catch {
        report.add(error)
        return nil
      }
    }

    var models: PromptedModels = []
    var student: CheckedModel?
    for role in settings.localRoles {
      guard let named = settings.model(of: role),
        let checked = attempt({ try preparation.model(named, role).0 }) ?? nil
      else { continue }
      models.append((checked, named.chatTemplate))
      if role == .student { student = checked }
    }
    var evaluationSets: [LoadedEvaluationSet] = []
    for (evaluation, name) in zip(settings.evaluate, settings.evaluationTitles) {
      do {
        let read = try preparation.readEvaluationSet(evaluation, titled: name, for: models)
        evaluationSets.append(read)
        report.sources.append(
          InputReport.Source(name, evaluation.path, records: read.total, read.skipped))
      } catch {
        report.add(error, name, evaluation.path)
      }
    }
    let evaluated = evaluationSets.teacherRequests
    let evaluationSources = report.sources
    report.sources = []
    let pool = readPool(models, evaluated: evaluated, &report)
    report.sources += evaluationSources
    var first = pool
    if let limit = settings.method.maxTeacherRequests, !pool.isEmpty {
      let (asked, validation) = (report.firstInstructions, report.validation)
      let requests = attempt {
        try preparation.requestsForTraining(
          of: limit, firstInstructions: asked, evaluated: evaluated + validation)
      }
      report.requestsForTraining = requests
      if let requests {
        first = Pools(imported: preparation.divide(requests, among: pool).first).cache
      }
    }
    if settings.method.iterations > 0, !first.isEmpty {
      report.trainings.append(training(on: first))
    }
    var conversations: [[Turn<Digest>]] = []
    if let student {
      report.contextLength = student.contextLength
      report.questionTokens = InputReport.Spread(
        evenSubset(pool).map { question in
          student.length(
            of: preparation.run.prompts.answer(
              question.messages, in: settings.models.student.chatTemplate))
        })
      _ = attempt { try preparation.encoderTeacher(for: student) }
      if settings.hasPretraining { conversations = readPretrainingData(student, pool, &report) }
    }
    _ = attempt { try preparation.checkVision(models.map(\.0), asked: pool, evaluationSets) }
    let edges = fileDigests.imageEdges
    (report.images, report.imageEdges) = (edges.count, InputReport.Spread(edges))
    try fileDigests.save()
    let isReady = report.problems.isEmpty && !pool.isEmpty
    return (report, isReady ? TrialInputs(pool, conversations) : nil)
  }

  private func readPool(
    _ models: PromptedModels, evaluated: Int,
    _ report: inout InputReport
  ) -> [Instruction] {
    let file = settings.data.instructions
    do {
      let pool: ImportedPool
      if let first = try preparation.readImageFolder(for: models, evaluated: { evaluated }) {
        report.sources.append(
          InputReport.Source(
            first.skipped.phase, settings.data.images, records: first.files, first.skipped))
        report.firstInstructions = first.plan.jobs.count
        var placeholders = preparation
        let path = NSTemporaryDirectory() + "comd-placeholders-\(UUID().uuidString).json"
        defer { try? FileManager.default.removeItem(atPath: path) }
        try first.writePlaceholders(to: path)
        placeholders.settings.data.instructions = path
        pool = try preparation.io.readPool(placeholders, for: models)
      } else {
        pool = try preparation.io.readPool(preparation, for: models)
        report.sources.append(
          InputReport.Source(
            pool.skipped.phase, pool.source.path, records: pool.source.records, pool.skipped))
      }
      let later = pool.plan.map {
        $0.candidates.prefix($0.perIteration * (settings.method.iterations - 1))
      }
      let questions = pool.instructions + (later ?? []).map(\.instruction)
      report.questions = questions.count
      report.validation = pool.validation.count
      report.questionsWithImage = questions.count { !$0.images.isEmpty }
      report.repeatedQuestions = questions.count - Set(questions.map(\.messages)).count
      return questions
    } catch {
      report.add(error, "instructions", file)
      return []
    }
  }

  /// The first iteration's fine-tuning.
  private func training(on instructions: [Instruction]) -> InputReport.Training {
    let samples = groupByImage(
      instructions.map { AnsweredInstruction($0, answer: "?") }, turnsMax: settings.method.turnsMax,
      iteration: 1, seeds: Seeds(run: settings.method.seed)
    ).count
    let arguments = settings.finetune.extended(to: settings.minSteps.finetune, samples: samples)
    return InputReport.Training(
      name: "iteration 1", samples: samples, steps: arguments.steps(samples: samples))
  }

  private func readPretrainingData(
    _ student: CheckedModel, _ pool: [Instruction], _ report: inout InputReport
  ) -> [[Turn<Digest>]] {
    let builder = SampleBuilder(preparation, student: student)
    let file = settings.data.conversations ?? settings.data.captions ?? ""
    func addTraining(samples count: Int) {
      let arguments = settings.pretrain.extended(to: settings.minSteps.pretrain, samples: count)
      let steps = arguments.steps(samples: count)
      report.trainings.insert(.init(name: "stage 1", samples: count, steps: steps), at: 0)
    }
    do {
      if settings.encoderDistillation != nil {
        addTraining(samples: try builder.imageSamples(of: pool).count)
        return []
      }
      var material = try builder.pretrainingMaterial()
      let samples = try builder.samples(from: &material)
      report.sources.append(
        InputReport.Source("stage 1", file, records: material.total, material.skipped))
      addTraining(samples: samples.count)
      report.sampleTokens = InputReport.Spread(evenSubset(samples).map { student.length(of: $0) })
      return material.candidates.map(\.turns)
    } catch {
      report.add(error, "stage 1", file)
      return []
    }
  }

  /// An evenly spaced subset, small enough to be tokenized quickly.
  private func evenSubset<Element>(_ elements: [Element]) -> [Element] {
    let step = max(1, elements.count / Self.countedMax)
    return stride(from: 0, to: elements.count, by: step).map { elements[$0] }
  }

  // MARK: - Trial run

  /// Writes a subset of the inputs as the dataset of a separate run.
  ///
  /// - Returns: the settings of that run: one iteration without evaluation sets.
  public func writeTrial(
    _ inputs: TrialInputs, questions: Int, conversations: Int, to folder: String
  ) throws -> ClusterSettings {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    func path(_ image: Digest) -> String {
      fileDigests.file(of: image)?.path ?? store.blobs.path(image)
    }
    func write(_ records: [ChatRecord], _ name: String) throws -> String {
      let path = folder + "/" + name
      try JSONEncoder().encode(records).write(to: URL(filePath: path))
      return path
    }
    let data = DataSettings(
      instructions: try write(
        inputs.questions.prefix(questions).map {
          ChatRecord(
            [Turn(prompt: $0.messages, answer: $0.reference ?? "").mapImages(path)],
            type: "\($0.type)")
        }, "instructions.json"),
      images: "/")
    var trial = settings.trial(on: data)
    if conversations > 0, !inputs.conversations.isEmpty {
      trial.data.conversations = try write(
        inputs.conversations.prefix(conversations).map {
          ChatRecord($0.map { $0.mapImages(path) })
        }, "conversations.json")
    }
    trial.encoderDistillation?.maxImages = max(1, conversations)
    trial.reading.encoding = .utf8
    // The records already are what `method.turns` made of them.
    trial.turns = .context
    return trial
  }
}

/// A random subset of a run's inputs. Instructions about one image stay together: they are much
/// faster than the same number about different images.
public struct TrialInputs: Sendable {
  public static let most = 2_000

  let questions: [Instruction]
  let conversations: [[Turn<Digest>]]

  init(_ questions: [Instruction], _ conversations: [[Turn<Digest>]]) {
    var random = SeededRandom(seed: 1, "trial")
    let keys = questions.map { $0.images.first?.words.0 ?? random.next() }
    let order = questions.indices.sorted { (keys[$0], $0) < (keys[$1], $1) }
    self.questions = order.prefix(Self.most).map { questions[$0] }
    self.conversations = Array(random.shuffled(conversations).prefix(Self.most))
  }
}

extension InputReport {
  /// Adds a problem, unless another input has already caused the same one.
  fileprivate mutating func add(_ error: any Error) {
    let problem = "\(error)"
    if !problems.contains(problem) { problems.append(problem) }
  }

  /// Adds an unusable file, with the available statistics about its records.
  fileprivate mutating func add(_ error: any Error, _ name: String, _ file: String) {
    add(error)
    if case .tooManySkipped(let skipped, let total, _, _)? = error as? PreparationError {
      sources.append(Source(name, file, records: total, skipped))
    }
  }
}

extension InputReport.Source {
  fileprivate init(_ name: String, _ file: String, records: Int, _ skipped: SkippedRecords) {
    self.init(
      name: name, file: file, records: records, skipped: skipped.count, reasons: skipped.reasons,
      examples: skipped.records.prefix(20).map(\.description))
  }
}
