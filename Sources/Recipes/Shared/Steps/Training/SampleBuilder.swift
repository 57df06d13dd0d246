import ComdBackends
import ComdChat
import ComdCoordinatorCore
import ComdCoordinatorRuntime
package import ComdData
package import ComdMessages
import ComdOpenEndedRules
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdStore
import Logging

/// Builds training samples from the user's files or the teacher's answers. Samples that the student
/// cannot use are skipped here, before any worker is involved, so the result does not depend on the
/// number of workers.
struct SampleBuilder: Sendable {
  /// Turns that become a sample if they fit the student's context.
  struct Draft: Sendable {
    enum Kind {
      /// Each turn may refer to those before it.
      case conversation
      /// The turns share their images, and nothing else: see `TurnGroup`.
      case independentTurns(ImagePlacement)
    }

    var turns: [Turn<Digest>]
    var kind: Kind
    /// Where the turns came from, for the list of skipped records.
    var file: String
    var record: Int?
    var line: Int?

    var images: [Digest] { turns.flatMap(\.images) }

    func keeping(_ turns: ArraySlice<Turn<Digest>>) -> Draft {
      var draft = self
      draft.turns = Array(turns)
      return draft
    }

    func problem(_ kind: DataProblem.Kind) -> DataProblem {
      DataProblem(file: file, record: record, line: line, kind)
    }
  }

  private let preparation: Preparation
  /// Nil if only external engines and trainers load the student; lengths are then not checked.
  private let student: CheckedModel?

  private var settings: RunSettings { preparation.settings }
  private var seeds: Seeds { Seeds(run: settings.method.seed) }

  init(_ preparation: Preparation, student: CheckedModel?) {
    self.preparation = preparation
    self.student = student
  }

  // MARK: - From files and answers to drafts

  /// Reads the user's conversations, or else the captions.
  func pretrainingDrafts(_ report: inout SkipReport) throws -> [Draft] {
    if let file = settings.data.conversations { return try conversations(in: file, &report) }
    if let file = settings.data.captions { return try captions(in: file, &report) }
    return []
  }

  /// Groups answers by their image (eq. 1).
  func drafts(of answers: [AnsweredInstruction], iteration: Int) -> [Draft] {
    let groups = groupByImage(
      answers, turnsMax: settings.method.turnsMax, iteration: iteration, seeds: seeds)
    return groups.map { group in
      Draft(
        turns: group.turns, kind: .independentTurns(group.placement), file: AnswerFiltering.source)
    }
  }

  private func conversations(in file: String, _ report: inout SkipReport) throws -> [Draft] {
    var drafts: [Draft] = []
    let records = ConversationFile(file, encoding: settings.reading.encoding)
    report.total = try preparation.reader.forEach(of: file, records, skipping: &report.skipped) {
      record, images, _ in
      var digests = images[...]
      let turns = record.turns.map { $0.mapImages { _ in digests.removeFirst() } }
      drafts.append(
        Draft(
          turns: turns, kind: .conversation, file: file, record: record.number, line: record.line))
    }
    return drafts
  }

  /// Each selected caption becomes the answer to a request for a description.
  private func captions(in file: String, _ report: inout SkipReport) throws -> [Draft] {
    let reader = CaptionReader(settings: settings, reader: preparation.reader, log: preparation.log)
    let selection = try reader.selectCaptions(skipping: &report.skipped)
    report.total = selection.captionsInFile
    return selection.captions.enumerated().map { number, caption in
      let seed = seeds.captionInstruction(pair: number)
      let turn = preparation.prompts.turn(captioned: caption.pair, seed: seed)
      return Draft(
        turns: [turn], kind: .conversation, file: file, record: caption.record, line: caption.line)
    }
  }

  // MARK: - From drafts to samples

  /// Returns the samples that the student can be trained on, and writes the report of the others.
  ///
  /// - Throws: `PreparationError` when too many records cannot be used, none is left, or there are
  ///   images and the student has no vision tower.
  func samples(from allDrafts: [Draft], _ report: inout SkipReport) throws -> [TrainingSample] {
    let drafts = withoutLostImages(allDrafts, &report)
    if drafts.contains(where: { !$0.images.isEmpty }) { try student?.requireVision() }

    // An external trainer applies the chat template itself. It is never used for pretraining.
    let isExternal = settings.engine?.train != nil && report.training != .pretraining
    let template = isExternal ? .messages : settings.models.student.chatTemplate
    let fits = concurrentMap(drafts) { fit($0, in: template) }
    noteLosses(in: fits, of: drafts, &report)

    let samples = fits.flatMap(\.samples)
    try report.write(remaining: samples.count, preparation)
    return samples
  }

  /// The first turns that fit, as the samples on which the validation loss is measured.
  func validationSamples(of turns: [Turn<Digest>]) -> [TrainingSample] {
    let template = settings.models.student.chatTemplate
    let system = preparation.prompts.system(in: template)
    let available = turns.filter { $0.images.allSatisfy(preparation.fileDigests.isAvailable) }
    return available.prefix(TrainingPlan.validationSamplesMax).compactMap { turn in
      var sample = template.trainingSample([turn], system: system)
      if student?.oversize(of: sample) != nil { return nil }
      sample.isValidation = true
      return sample
    }
  }

  /// Workers cannot fetch images that were changed or removed since the run started, and a single
  /// such image would abort training.
  private func withoutLostImages(_ drafts: [Draft], _ report: inout SkipReport) -> [Draft] {
    let files = preparation.fileDigests
    var kept: [Draft] = []
    for draft in drafts {
      if let lost = draft.images.first(where: { !files.isAvailable($0) }) {
        report.skipped.add(draft.problem(files.problem(ofLost: lost)))
      } else {
        kept.append(draft)
      }
    }
    return kept
  }

  private func sample(of draft: Draft, in template: ChatTemplate) -> TrainingSample {
    let system = preparation.prompts.system(in: template)
    switch draft.kind {
    case .conversation:
      return template.trainingSample(draft.turns, system: system)
    case .independentTurns(let placement):
      let group = TurnGroup(turns: draft.turns, placement: placement)
      if settings.method.joinsTurns, let conversation = group.conversation {
        return template.trainingSample(conversation, system: system)
      }
      return template.singleTurnSample(draft.turns, system: system)
    }
  }

  // MARK: - The context length

  /// What is left of a draft within the student's context.
  private struct Fit {
    var samples: [TrainingSample] = []
    /// The length of a turn that exceeds the context by itself.
    var oversizedTurn: CheckedModel.Oversize?
    /// Whether the draft is a conversation that has lost its last turns.
    var isTruncated = false
  }

  private func fit(_ draft: Draft, in template: ChatTemplate) -> Fit {
    let sample = sample(of: draft, in: template)
    guard let size = student?.oversize(of: sample) else { return Fit(samples: [sample]) }
    guard draft.turns.count > 1 else { return Fit(oversizedTurn: size) }
    switch draft.kind {
    case .conversation: return truncateToFit(draft, in: template)
    case .independentTurns: return splitToFit(draft, in: template)
    }
  }

  private func truncateToFit(_ draft: Draft, in template: ChatTemplate) -> Fit {
    let tooMany = (2..<draft.turns.count).partitioningIndex { count in
      let first = sample(of: draft.keeping(draft.turns.prefix(count)), in: template)
      return student?.oversize(of: first) != nil
    }
    var shorter = fit(draft.keeping(draft.turns.prefix(tooMany - 1)), in: template)
    shorter.isTruncated = !shorter.samples.isEmpty
    return shorter
  }

  private func splitToFit(_ draft: Draft, in template: ChatTemplate) -> Fit {
    let middle = draft.turns.count / 2
    let first = fit(draft.keeping(draft.turns[..<middle]), in: template)
    let second = fit(draft.keeping(draft.turns[middle...]), in: template)
    return Fit(
      samples: first.samples + second.samples,
      oversizedTurn: first.oversizedTurn ?? second.oversizedTurn)
  }

  private func noteLosses(in fits: [Fit], of drafts: [Draft], _ report: inout SkipReport) {
    guard let limit = student?.contextLength else { return }
    for (draft, fit) in zip(drafts, fits) {
      guard let size = fit.oversizedTurn else { continue }
      report.skipped.add(draft.problem(size.problem(limit: limit)))
    }
    let truncated = fits.count(where: \.isTruncated)
    if truncated > 0 {
      preparation.log.warning(
        """
        \(truncated) conversations exceed the student's context of \(limit) tokens; \
        their last turns are dropped
        """)
    }
  }
}

extension FileDigestCache {
  /// Why an image that is no longer available cannot be trained on.
  package func problem(ofLost image: Digest) -> DataProblem.Kind {
    .imageUnreadable(
      path(of: image) ?? "\(image)", "it was changed or removed since the run started")
  }
}
