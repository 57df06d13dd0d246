import ChatTemplates
import CoordinatorCore
import Datasets
import Distillation
import Domain
import Executors
import Formats
import Foundation
import BlobStore
import Logging
import PromptEncoding
import Settings
import Store

/// A run's inputs, read from the user's files.
struct PreparedRun: Sendable {
  var input: RunInput
  var pool: [Instruction]
  /// With the expected answers, in the order of `input.evaluationSets`.
  var evaluationSets: [Datasets.EvaluationSet]
  /// Nil if only external engines and trainers load the student.
  var student: CheckedModel?
  /// Set, and `pool` empty, if the teacher has to generate the first instructions.
  var first: FirstInstructions?
}

/// Reads models, pool and evaluation sets completely, reports problems before anything is computed,
/// and hashes the files that workers will fetch.
struct Preparation {
  var settings: ClusterSettings
  let run: RunSettings
  let store: RunStore
  let reader: RecordReader
  let folder: RunFolder
  let progress: PreparationProgress
  let log: Logger

  var fileDigests: FileDigestCache { reader.fileDigests }

  /// If the pool and its image digests are already stored, neither is read again.
  func read() throws -> PreparedRun {
    let begun = try store.phase().hasPool && fileDigests.isWhole
    if try !store.phase().hasPool { fileDigests.forgetChangedFiles() }
    var models: [(CheckedModel, ChatTemplate)] = []
    var student: CheckedModel?
    var digests: [ModelRole: Digest] = [:]
    for role in ModelRole.allCases {
      if let endpoint = settings.endpoints[role] {
        digests[role] = endpoint.digest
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
    let imported = begun || first != nil ? nil : try readPool(for: models)
    var pool = imported?.instructions ?? []
    let validation = try validationSet(imported?.validation ?? [])
    if begun { try checkImages() } else if first == nil, settings.task == nil { tell(of: pool) }
    let evaluationSets = try loaded.get()
    try checkVision(models.map(\.0), asked: pool, evaluationSets)
    let weighed = evaluationSets.filter { $0.likelihood != nil }
    try fileDigests.save()
    var input = RunInput(
      teacher: teacher, student: studentDigest, hasPretraining: settings.hasPretraining,
      evaluationSets: evaluationSets.map(\.asked) + weighed.compactMap(\.likelihood))
    var scored = (evaluationSets + weighed).map(\.scored)
    if let validation {
      input.validation = scored.count
      input.evaluationSets.append(validation.asked)
      scored.append(validation.scored)
    }
    input.freshImages = try freshImages(without: input.evaluationSets)
    (input.judge, input.augmentor) = (digests[.judge], digests[.augmentor])
    input.encoderTeacher = try encoderTeacher(for: student)
    input.served = Set(settings.endpoints.values.map(\.digest)).sorted()
    input.bootstrap = first?.plan
    input.requestPlan = try requestPlan(for: &pool, input, ofTask: imported?.plan)
    try KnownAnswers(store: store).keep(referencesOf: pool)
    return PreparedRun(
      input: input, pool: pool, evaluationSets: scored,
      student: student, first: first)
  }

  private func tell(of pool: [Instruction]) {
    let shown = pool.count { !$0.images.isEmpty }
    if shown == 0 {
      log.warning("none of the \(pool.count) instructions has an image")
    } else {
      log.info("\(pool.count) instructions, \(shown) of them with an image")
    }
    if settings.reading.instructionsPerImage != nil,
      (try? store.fact(Fact.firstInstructions)) == nil
    {
      log.info(
        """
        using the existing \(settings.data.instructions), which is about \
        \(Set(pool.flatMap(\.images)).count) training images; delete it to generate instructions \
        for more
        """)
    }
    let followUps = pool.count { $0.explicitMessages?.contains { $0.role == .assistant } == true }
    if followUps > 0 {
      log.info(
        """
        \(followUps) instructions are asked with their earlier turns as context; \
        `method.turns: split` asks them alone
        """)
    }
    let references = pool.count { $0.reference != nil }
    if settings.answers == .references {
      log.log(
        level: references == 0 ? .warning : .info,
        """
        \(references) instructions have a reference answer to train on; the teacher answers the \
        other \(pool.count - references)
        """)
    } else if references > 0 {
      log.info(
        """
        \(references) instructions have a reference answer; `method.answers: references` trains \
        on it instead of the teacher's
        """)
    }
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

  /// The instructions of a file, and the records that cannot be used.
  struct ImportedPool {
    var instructions: [Instruction]
    /// The validation set, which no student is trained on.
    var validation: [InstructionDraft]
    /// Records in the file.
    var total: Int
    var skipped: SkippedRecords
    /// The later iterations of a task.
    var plan: RequestPlan?
  }

  /// The imported pool (eq. 4), with IDs in the order of the file.
  ///
  /// - Parameter models: the models that will be prompted, each with its chat template.
  func readPool(for models: [(CheckedModel, ChatTemplate)]) throws -> ImportedPool {
    if let task = settings.task { return try readPool(of: task, for: models) }
    let file = settings.data.instructions
    var drafts: [InstructionDraft] = []
    var skipped = SkippedRecords(phase: "instructions")
    // Records that are used without some of their messages; they do not count as invalid.
    var partial = SkippedRecords(phase: "instructions-in-part")
    let total = try reader.forEach(
      of: file, InstructionFile(file, encoding: settings.reading.encoding), skipping: &skipped
    ) { record in
      RecordPlace(number: record.number, line: record.line, images: record.images)
    } _: { record, images, skipped in
      let digests = Dictionary(zip(record.images.map(FileName.init), images)) { $1 }
      var problems: [DataProblem.Kind] = []
      for (turn, question) in record.questions.enumerated() {
        let messages = (settings.turns == .split ? question.alone : question.withContext).map {
          $0.mapImages { digests[FileName($0)] ?? images[0] }
        }
        if let problem = tooLong(messages, for: models) {
          problems.append(problem)
          continue
        }
        drafts.append(
          InstructionDraft(
            messages: messages, reference: question.reference, task: record.task,
            lineage: .imported(record: record.name, turn: turn)))
      }
      func problem(_ kind: DataProblem.Kind) -> DataProblem {
        DataProblem(file: file, record: record.number, line: record.line, kind)
      }
      if problems.count == record.questions.count {
        skipped.add(problem(problems[0]))
      } else if !problems.isEmpty {
        partial.add(problem(.turnsTooLong(problems.count, of: record.questions.count)))
      } else if record.hasGreeting {
        partial.add(problem(.greeting))
      }
    }
    try fileDigests.save()
    try partial.finish(of: total, atMost: 1, in: folder, log)
    try skipped.finish(of: total, atMost: settings.reading.badRecords, in: folder, log)
    if let limit = settings.data.instructionsLimit, limit < drafts.count {
      var random = SeededRandom(seed: settings.method.seed, "instructions limit")
      let kept = random.shuffled(Array(drafts.indices)).prefix(limit).sorted()
      drafts = kept.map { drafts[$0] }
    }
    var count = settings.data.validationSize(of: drafts.count)
    if settings.data.validationSize == nil, let limit = settings.method.maxTeacherRequests {
      count = min(count, limit / 5)
    }
    if count > drafts.count / 2, !drafts.isEmpty {
      throw PreparationError.validationSetTooLarge(count, of: drafts.count)
    }
    let held = Distillation.validation(count, of: drafts, seed: settings.method.seed)
    let trainedOn = drafts.indices.filter { !held.contains($0) }
    let pool = Pools(imported: trainedOn.map { drafts[$0] }).cache
    if pool.isEmpty {
      throw PreparationError.noInstructions(file: file, first: skipped.records.first)
    }
    return ImportedPool(
      instructions: pool, validation: held.sorted().map { drafts[$0] },
      total: total, skipped: skipped)
  }

  /// Returns a problem if a prompt leaves no room for an answer in a model's context.
  func tooLong(
    _ messages: [Message<Digest>], for models: [(CheckedModel, ChatTemplate)]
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
    var uses = [Preparation.validationTitle: 1]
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
  func requireVision() throws {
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
func lastPart(of path: String) -> String { URL(filePath: path).lastPathComponent }
