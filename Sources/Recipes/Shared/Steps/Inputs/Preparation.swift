package import ComdBackends
import ComdBlobStore
package import ComdChat
import ComdCoordinatorCore
package import ComdCoordinatorRuntime
package import ComdData
package import ComdMessages
package import ComdOpenEndedRules
package import ComdSettings
import ComdSharedRules
package import ComdStore
import Foundation
package import Logging

/// The local models that will be prompted, each with its chat template.
package typealias PromptedModels = [(CheckedModel, ChatTemplate)]

/// A run's folder with its settings, and the means to read the user's files into it. Its extensions
/// read each kind of input completely, and report problems before anything is computed.
package struct Preparation: Sendable {
  package var settings: RunSettings
  package let recipe: any Recipe
  package let prompts: PromptSet
  package let store: RunStore
  package let reader: RecordReader
  package let folder: RunFolder
  package let progress: PreparationProgress
  package var log: Logger

  package var fileDigests: FileDigestCache { reader.fileDigests }

  /// Pins the run's inputs, and stores its present limits.
  ///
  /// - Throws: `PreparationError.otherInputs` if the run was started with other inputs.
  init(_ settings: RunSettings, recipe: any Recipe, in run: OpenedRun, log: Logger) throws {
    self.settings = settings
    self.recipe = recipe
    self.log = log
    store = run.store
    progress = run.progress
    prompts = try settings.loadPrompts()
    folder = RunFolder(path: store.folder)
    let images = ImageFolder(settings.data.images, roots: settings.reading.imageRoots)
    reader = RecordReader(fileDigests: run.fileDigests, folder: images, progress: progress)
    try pinInputs()
    try store.setValue(SpendingLimits.fact, SpendingLimits(settings))
  }

  /// Copies what another run has paid for: the models' results, and a person's decisions.
  func importResults(from other: String, loggingTo log: Logger) throws {
    let count = try store.importResults(from: other)
    log.notice("imported \(count) results from \(other)")
    guard try !store.hasStarted() else { return }
    try store.setValue(Fact.hasImportedResults, true)
    try recipe.importDecisions(from: RunStore(reading: other), into: store)
  }

  /// If any prompt has an image, all models need a vision tower.
  package func checkVision(
    _ models: PromptedModels, asked pool: [Instruction], _ evaluationSets: [LoadedEvaluationSet]
  ) throws {
    let hasImages =
      pool.contains { !$0.images.isEmpty }
      || evaluationSets.contains { $0.asked.items.contains { !$0.images.isEmpty } }
    if hasImages { for (model, _) in models { try model.requireVision() } }
  }

  /// Instructions whose images were changed or removed since the run started are unusable. A few
  /// are skipped, like those with corrupt images at the start.
  package func checkImages() throws {
    let changed = fileDigests.changedFiles()
    guard let first = changed.first else { return }
    let total = fileDigests.count
    let what = "\(changed.count) of \(total) files since changed or removed (first: \(first))"
    if changed.count > max(10, Int(settings.reading.badRecords * Double(total))) {
      throw PreparationError.otherInputs(folder: folder.path, changed: [what])
    }
    for file in changed {
      log.warning(
        "\(file) was changed or removed since the run started; skipping its instructions")
    }
  }

  /// Returns a problem if a prompt leaves no room for an answer in a model's context.
  package func tooLong(
    _ messages: [Message<Digest>], for models: PromptedModels
  ) -> DataProblem.Kind? {
    for (model, template) in models {
      guard let size = model.oversize(of: prompts.answer(messages, in: template)) else { continue }
      return size.problem(limit: model.contextLength - 1)
    }
    return nil
  }
}

extension RunSettings {
  /// Names of the evaluation sets in reports. A table is named after its file. Duplicate names,
  /// including the validation set's, are numbered.
  var evaluationTitles: [String] {
    var uses = [RunReport.validationSet: 1]
    return evaluate.map { evaluation in
      let file = URL(filePath: evaluation.path).deletingPathExtension().lastPathComponent
      let title = evaluation.name == .table ? file : evaluation.name.rawValue
      let number = (uses[title] ?? 0) + 1
      uses[title] = number
      return number == 1 ? title : "\(title)-\(number)"
    }
  }
}

extension CheckedModel.Oversize {
  /// - Parameter limit: the tokens that would fit.
  func problem(limit: Int) -> DataProblem.Kind {
    switch self {
    case .tokens(let tokens): .tooLong(tokens: tokens, limit: limit)
    case .textBytes(let bytes): .farTooLong(bytes: bytes, limit: limit)
    }
  }
}

extension CheckedModel {
  /// - Throws: `PreparationError.model` if the model has no vision tower.
  package func requireVision() throws {
    if seesImages { return }
    throw PreparationError.model(
      path: path,
      what: lacksImageProcessor
        ? "preprocessor_config.json is missing, so the model cannot process images; download it"
        : "the run has images, but this model has no vision tower; `comd model assemble` combines "
          + "a vision tower with a language model, and a GGUF file needs the mmproj.gguf that "
          + "`comd model convert` wrote with it")
  }
}
