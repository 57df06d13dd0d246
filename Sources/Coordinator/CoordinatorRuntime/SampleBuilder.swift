import ChatTemplates
import CoordinatorCore
import Datasets
import Distillation
import Domain
import Executors
import Logging
import PromptEncoding
import Settings
import Store

/// Builds training samples from the user's files or the teacher's answers. Samples that the student
/// cannot use are skipped here, before any worker is involved, so the result does not depend on the
/// number of workers.
struct SampleBuilder: Sendable {
  let settings: ClusterSettings
  let run: RunSettings
  let store: RunStore
  /// Nil if only external engines and trainers load the student; lengths are then not checked.
  let student: CheckedModel?
  let reader: RecordReader
  let folder: RunFolder
  let log: Logger

  init(_ preparation: Preparation, student: CheckedModel?) {
    (settings, run, store) = (preparation.settings, preparation.run, preparation.store)
    (reader, folder, log) = (preparation.reader, preparation.folder, preparation.log)
    self.student = student
  }

  /// Candidate training samples, before checking which fit the student's context.
  struct Material {
    var training: TrainingID
    /// Records or answers that were read.
    var total = 0
    var candidates: [Candidate] = []
    var skipped: SkippedRecords

    init(_ training: TrainingID) {
      self.training = training
      skipped = SkippedRecords(
        phase: training == .pretraining ? "pretraining" : "tuning-\(training.iteration)")
    }
  }

  /// A conversation that may become a sample, and where it came from.
  struct Candidate: Sendable {
    var turns: [Turn<Digest>]
    /// Nil if the turns are a conversation from the user's file, and not a `TurnGroup`.
    var placement: ImagePlacement?
    var file: String
    var place: (record: Int, line: Int)?
    var classProbabilities: [Float] = []

    var images: [Digest] { turns.flatMap(\.images) }

    func problem(_ kind: DataProblem.Kind) -> DataProblem {
      DataProblem(file: file, record: place?.record, line: place?.line, kind)
    }
  }

  /// - Throws: as `samples(from:)`.
  func samples(of training: TrainingID, _ input: RunInput) throws -> [TrainingSample] {
    if training == .pretraining, settings.encoderDistillation != nil {
      let candidates = input.requestPlan?.candidates.map(\.instruction) ?? []
      return try imageSamples(
        of: store.instructions(iteration: 1) + candidates,
        and: store.largeValue(Fact.unansweredImages) ?? [])
    }
    var material =
      try training == .pretraining ? pretrainingMaterial() : answers(for: training, input)
    return try samples(from: &material)
  }

  /// The first items of the validation set with the teacher's answers, if they decide when
  /// fine-tuning stops.
  func validationSamples(for training: TrainingID, _ input: RunInput) throws -> [TrainingSample] {
    guard training != .pretraining, settings.finetune.stopsEarly, let set = input.validation else {
      return []
    }
    let replies = try store.results(of: .teacher, set: set, iteration: 0)
    let candidates = input.recipe.validationExamples(replies)
      .filter { $0.images.allSatisfy(reader.fileDigests.isAvailable) }
      .prefix(TrainingPlan.validationSamplesMax).map { Candidate(turns: [$0], file: "") }
    var unused = SkippedRecords(phase: "validation")
    return fitting(candidates, in: settings.models.student.chatTemplate, &unused).map {
      var sample = $0
      sample.isValidation = true
      return sample
    }
  }

  /// What a classifier learns from in an iteration.
  ///
  /// - Throws: `PreparationError` if there is nothing.
  func examples(for training: TrainingID, _ input: RunInput) throws -> [ClassifierExample] {
    var material = try answers(for: training, input)
    skipLostImages(of: &material)
    try finish(&material, isEmpty: material.candidates.isEmpty)
    return material.candidates.map { ($0.images[0], $0.turns[0].answer, $0.classProbabilities) }
  }

  /// For encoder distillation: a seeded sample of the instructions' images and others, without any
  /// text.
  ///
  /// - Throws: `PreparationError` if there is no image.
  func imageSamples(of instructions: [Instruction], and others: [Digest] = []) throws
    -> [TrainingSample]
  {
    var random = SeededRandom(seed: settings.method.seed, "encoder distillation")
    let images = random.shuffled(Set(instructions.flatMap(\.images) + others).sorted()).lazy
      .filter(reader.fileDigests.isAvailable).prefix(settings.encoderDistillation?.maxImages ?? 0)
    let samples = Array(images.map { TrainingSample([SamplePart(.image($0), trained: true)]) })
    if samples.isEmpty {
      throw PreparationError.model(
        path: "pretrain.encoder_teacher", what: "no instruction has an image to distill on")
    }
    return samples
  }

  /// The samples that fit the student's context; the rest are added to the skipped records.
  ///
  /// - Throws: `PreparationError` when too many records cannot be used, none is left, or there are
  ///   images and the student has no vision tower.
  func samples(from material: inout Material) throws -> [TrainingSample] {
    skipLostImages(of: &material)
    if material.candidates.contains(where: { !$0.images.isEmpty }) {
      try student?.requireVision()
    }
    let isFirst = material.training == .pretraining
    let isExternal = !isFirst && settings.engine?.train != nil
    let samples = fitting(
      material.candidates, in: isExternal ? .messages : settings.models.student.chatTemplate,
      &material.skipped)
    try finish(&material, isEmpty: samples.isEmpty)
    return samples
  }

  private func finish(_ material: inout Material, isEmpty: Bool) throws {
    // Long teacher answers are not the fault of the user's data, so any number may be skipped.
    let share = material.training == .pretraining ? settings.reading.badRecords : 1
    try material.skipped.finish(of: material.total, atMost: share, in: folder, log)
    if isEmpty {
      throw PreparationError.noTrainingData(
        material.training, records: material.total, first: material.skipped.records.first)
    }
  }

  /// Workers cannot fetch images that were changed or removed since the run started, and a single
  /// such image would abort training.
  private func skipLostImages(of material: inout Material) {
    let files = reader.fileDigests
    var kept: [Candidate] = []
    for candidate in material.candidates {
      guard let lost = candidate.images.first(where: { !files.isAvailable($0) }) else {
        kept.append(candidate)
        continue
      }
      material.skipped.add(
        candidate.problem(
          .imageUnreadable(
            files.path(of: lost) ?? "\(lost)", "it was changed or removed since the run started")))
    }
    material.candidates = kept
  }

  func pretrainingMaterial() throws -> Material {
    var material = Material(.pretraining)
    if let file = settings.data.conversations {
      try addConversations(of: file, to: &material)
    } else {
      try addCaptions(to: &material)
    }
    return material
  }

  /// Adds the user's conversations, unchanged.
  private func addConversations(of file: String, to material: inout Material) throws {
    var candidates: [Candidate] = []
    material.total = try reader.forEach(
      of: file, ConversationFile(file, encoding: settings.reading.encoding),
      skipping: &material.skipped
    ) { record, images, _ in
      var digests = images[...]
      let turns = record.turns.map { $0.mapImages { _ in digests.removeFirst() } }
      candidates.append(Candidate(turns: turns, file: file, place: (record.number, record.line)))
    }
    material.candidates = candidates
  }

  /// Adds each selected caption as the answer to a request for a description.
  private func addCaptions(to material: inout Material) throws {
    let captions = CaptionReader(settings: settings, reader: reader, log: log)
    let found = try captions.pairs(skipping: &material.skipped)
    material.total = found.read
    let seeds = Seeds(run: settings.method.seed)
    material.candidates = found.pairs.enumerated().map { number, pair in
      let seed = seeds.captionInstruction(pair: number)
      return Candidate(
        turns: [run.prompts.turn(captioned: pair.0, seed: seed)],
        file: settings.data.captions ?? "", place: (pair.1.number, pair.1.line))
    }
  }

  /// The instructions of this iteration, or of all so far, with the teacher's answers, grouped by
  /// image (eq. 1).
  private func answers(for training: TrainingID, _ input: RunInput) throws -> Material {
    var material = Material(training)
    let iteration = training.iteration
    let iterations = settings.trainOn.iterations(upTo: iteration)
    let replies = try iterations.flatMap { try store.tuningPool(iteration: $0) }
    let validation = try input.validation.map {
      try store.results(of: .teacher, set: $0, iteration: 0)
    }
    let examples = input.recipe.examples(from: replies, validation: validation ?? [:])
    for (stored, example) in zip(replies, examples) where example == nil {
      let text = String(stored.reply.text.prefix(100)).debugDescription
      material.skipped.add(
        file: AnswerFiltering.source, topic: "not a valid answer",
        reason: "about \(stored.instruction.record ?? "a new instruction"): \(text)")
    }
    material.total = replies.count
    let answered = examples.compactMap(\.self)
    var accepted = try AnswerFiltering(settings: settings, files: reader.fileDigests, log: log)
      .accepted(of: answered, skipping: &material.skipped)
    try tell(ofTruncated: accepted.count(where: \.isTruncated), of: accepted.count, in: iteration)
    // The user's own answers are not filtered.
    for iteration in iterations where settings.answers == .references {
      let given = try store.instructions(iteration: iteration).filter { $0.reference != nil }
      accepted += given.map { AnsweredInstruction($0, answer: $0.reference ?? "") }
      material.total += given.count
    }
    material.candidates = groupByImage(
      accepted, turnsMax: settings.method.turnsMax, iteration: iteration,
      seeds: Seeds(run: settings.method.seed)
    ).map { group in
      Candidate(
        turns: group.turns, placement: group.placement, file: AnswerFiltering.source,
        classProbabilities: group.classProbabilities)
    }
    return material
  }

  private func tell(ofTruncated count: Int, of all: Int, in iteration: Int) throws {
    if count == 0 { return }
    try store.setFact(Fact.answersTruncated(iteration: iteration), "\(count)")
    log.warning(
      """
      \(count) of the teacher's \(all) answers were truncated at \(settings.maxTokens.answer) \
      tokens; the student is trained on them without an end-of-sequence token. To avoid this, \
      set `filters.truncated`, or raise `max_new_tokens.answer` in a new run
      """)
  }

  // MARK: - Length

  /// The samples that fit into the student's context.
  private func fitting(
    _ candidates: [Candidate], in template: ChatTemplate, _ skipped: inout SkippedRecords
  ) -> [TrainingSample] {
    let found = concurrentMap(candidates) { parts(of: $0, in: template) }
    let limit = student?.contextLength ?? 0
    var samples: [TrainingSample] = []
    var shortened = 0
    for (candidate, parts) in zip(candidates, found) {
      samples += parts.samples
      if parts.isShortened { shortened += 1 }
      guard let tokens = parts.tooLong else { continue }
      skipped.add(candidate.problem(.tooLong(tokens: tokens, limit: limit)))
    }
    if shortened > 0 {
      log.warning(
        """
        \(shortened) conversations exceed the student's context of \(limit) tokens; \
        their last turns are dropped
        """)
    }
    return samples
  }

  private struct Parts {
    var samples: [TrainingSample] = []
    /// The token count of a turn that exceeds the context by itself.
    var tooLong: Int?
    var isShortened = false
  }

  private func sample(of candidate: Candidate, in template: ChatTemplate) -> TrainingSample {
    let (turns, system) = (candidate.turns, run.prompts.system(in: template))
    guard let placement = candidate.placement else {
      return template.trainingSample(turns, system: system)
    }
    if settings.samples == .multiTurn,
      let conversation = TurnGroup(turns: turns, placement: placement).conversation
    {
      return template.trainingSample(conversation, system: system)
    }
    return template.singleTurnSample(turns, system: system)
  }

  /// A conversation that is too long loses its last turns. Independent turns are split in two.
  private func parts(of candidate: Candidate, in template: ChatTemplate) -> Parts {
    let sample = sample(of: candidate, in: template)
    guard let student, !student.fits(sample) else { return Parts(samples: [sample]) }
    let turns = candidate.turns
    guard turns.count > 1 else { return Parts(tooLong: student.length(of: sample)) }
    func part(_ turns: ArraySlice<Turn<Digest>>) -> Parts {
      var part = candidate
      part.turns = Array(turns)
      return parts(of: part, in: template)
    }
    if candidate.placement == nil {
      var shorter = part(turns.dropLast())
      shorter.isShortened = shorter.tooLong == nil
      return shorter
    }
    let (first, second) = (part(turns[..<(turns.count / 2)]), part(turns[(turns.count / 2)...]))
    return Parts(
      samples: first.samples + second.samples, tooLong: first.tooLong ?? second.tooLong)
  }
}
