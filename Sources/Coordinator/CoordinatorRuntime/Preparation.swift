package import ChatTemplates
import CoordinatorCore
package import Datasets
package import Distillation
package import Domain
import Foundation
import BlobStore
package import Logging
package import PromptEncoding
package import Settings
package import Store

/// A run's inputs, read from the user's files.
package struct PreparedRun: Sendable {
  package var input: RunInput
  var pool: [Instruction]
  /// With the expected answers, in the order of `input.evaluationSets`, without the validation set.
  var evaluationSets: [Datasets.EvaluationSet]
  /// Nil if only external engines and trainers load the student.
  var student: CheckedModel?
  /// Set, and `pool` empty, if the teacher has to generate the first instructions.
  var first: FirstInstructions?
}

/// The local models that will be prompted, each with its chat template.
package typealias PromptedModels = [(CheckedModel, ChatTemplate)]

/// Reads models, pool and evaluation sets completely, reports problems before anything is computed,
/// and hashes the files that workers will fetch.
package struct Preparation: Sendable {
  package var settings: ClusterSettings
  let io: any RecipeIO
  let run: RunSettings
  package let store: RunStore
  package let reader: RecordReader
  package let folder: RunFolder
  package let progress: PreparationProgress
  package let log: Logger

  package var fileDigests: FileDigestCache { reader.fileDigests }

  init(
    _ settings: ClusterSettings, io: any RecipeIO, store: RunStore, fileDigests: FileDigestCache,
    progress: PreparationProgress = PreparationProgress(), log: Logger
  ) throws {
    (self.settings, self.io, self.store) = (settings, io, store)
    (self.progress, self.log) = (progress, log)
    (run, folder) = (try RunSettings(settings, kernelSet: nil), RunFolder(path: store.folder))
    let images = ImageFolder(settings.data.images, roots: settings.reading.imageRoots)
    reader = RecordReader(fileDigests: fileDigests, folder: images, progress: progress)
  }

  /// Opens a run without a coordinator, and pins its inputs. The caller closes `store`.
  package init(_ settings: ClusterSettings, io: any RecipeIO, runFolder: String, log: Logger) throws
  {
    let store = try RunStore(folder: runFolder)
    let files = FileDigestCache(path: RunFolder(path: runFolder).fileDigests, blobs: store.blobs)
    try store.pin(settings, io, files)
    try self.init(settings, io: io, store: store, fileDigests: files, log: log)
  }

  /// If the pool and its image digests are already stored, neither is read again.
  package func read() throws -> PreparedRun {
    let begun = try store.phase().hasPool && fileDigests.isWhole
    if try !store.phase().hasPool { fileDigests.forgetChangedFiles() }
    var models: PromptedModels = []
    var student: CheckedModel?
    var digests: [ModelRole: Digest] = [:]
    for role in ModelRole.allCases {
      if let endpoint = settings.endpoints[role] {
        digests[role] = endpoint.digest
      } else if role == .student, let classifier = settings.classifier {
        // There is no model yet; the encoders are pinned when they are first used.
        digests[role] = Digest(hashing: classifier.description.utf8)
      } else if let named = settings.model(of: role) {
        let (checked, digest) = try model(named, role)
        if let checked { models.append((checked, named.chatTemplate)) }
        if role == .student { student = checked }
        digests[role] = digest
      }
    }
    guard let teacher = digests[.teacher], let studentDigest = digests[.student] else {
      preconditionFailure("every run has a teacher and a student")
    }
    log.info("teacher \(teacher), student \(studentDigest)")
    lazy var loaded = Result {
      try zip(settings.evaluate, settings.evaluationTitles).map {
        try readEvaluationSet($0, titled: $1, for: models)
      }
    }
    let first = try readImageFolder(for: models) { try loaded.get().teacherRequests }
    let imported = begun || first != nil ? nil : try io.readPool(self, for: models)
    var pool = imported?.instructions ?? []
    let validation = try validationSet(imported?.validation ?? [])
    if begun { try checkImages() }
    let evaluationSets = try loaded.get()
    try checkVision(models.map(\.0), asked: pool, evaluationSets)
    let weighed = evaluationSets.filter { $0.likelihood != nil }
    try fileDigests.save()
    var input = RunInput(
      recipe: try io.recipe(in: store), teacher: teacher, student: studentDigest,
      hasPretraining: settings.hasPretraining,
      evaluationSets: evaluationSets.map(\.asked) + weighed.compactMap(\.likelihood))
    let scored = (evaluationSets + weighed).map(\.scored)
    if let validation {
      input.validation = scored.count
      input.evaluationSets.append(validation)
    }
    input.freshImages = try freshImages(without: input.evaluationSets)
    (input.judge, input.augmentor) = (digests[.judge], digests[.augmentor])
    input.encoderTeacher = try encoderTeacher(for: student)
    input.served = Set(settings.endpoints.values.map(\.digest)).sorted()
    input.bootstrap = first?.plan
    input.requestPlan = try requestPlan(for: &pool, input, planned: imported?.plan)
    try KnownAnswers(store: store).keep(referencesOf: pool)
    return PreparedRun(
      input: input, pool: pool, evaluationSets: scored,
      student: student, first: first)
  }

  /// If any prompt has an image, all models need a vision tower.
  func checkVision(
    _ models: [CheckedModel], asked pool: [Instruction], _ evaluationSets: [LoadedEvaluationSet]
  ) throws {
    let hasImages =
      pool.contains { !$0.images.isEmpty }
      || evaluationSets.contains { $0.asked.items.contains { !$0.images.isEmpty } }
    if hasImages { for model in models { try model.requireVision() } }
  }

  /// Instructions whose images were changed or removed since the run started are unusable. A few
  /// are skipped, like those with corrupt images at the start.
  private func checkImages() throws {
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
      let prompt = run.prompts.answer(messages, in: template)
      if model.fits(prompt) { continue }
      return .tooLong(tokens: model.length(of: prompt), limit: model.contextLength - 1)
    }
    return nil
  }
}

extension ClusterSettings {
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

/// The name of a file without its folder.
package func lastPart(of path: String) -> String { URL(filePath: path).lastPathComponent }
