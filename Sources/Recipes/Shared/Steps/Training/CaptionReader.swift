import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdStore
import Logging

/// Reads the captions for projector pretraining and applies the noun-phrase filter (the paper,
/// section 3.2).
struct CaptionReader {
  let settings: RunSettings
  let reader: RecordReader
  let log: Logger

  /// A caption with its image, and its place in the file.
  struct Caption {
    var pair: CaptionPair
    var record: Int
    var line: Int
  }

  struct Selection {
    /// The selected captions, in the order of the file.
    var captions: [Caption] = []
    var captionsInFile = 0
  }

  /// - Parameter skipped: receives the records that cannot be used.
  func selectCaptions(skipping skipped: inout SkippedRecords) throws -> Selection {
    guard let file = settings.data.captions else { return Selection() }
    let taken = try choose(from: file)
    var captions: [Caption] = []
    var captionsRead = 0
    let chosen = CaptionFile(file, encoding: settings.reading.encoding).lazy.filter { result in
      guard case .success = result else { return true }
      defer { captionsRead += 1 }
      return taken.contains(captionsRead)
    }
    _ = try reader.forEach(of: file, chosen, skipping: &skipped) { record, images, _ in
      let pair = CaptionPair(image: images[0], caption: record.caption)
      captions.append(Caption(pair: pair, record: record.number, line: record.line))
    }
    return Selection(captions: captions, captionsInFile: captionsRead)
  }

  /// Indices of the captions selected for pretraining, counting only valid records.
  private func choose(from file: String) throws -> Set<Int> {
    var filter = CaptionFilter()
    let isEnglish = try addPhrases(of: file, to: &filter)
    let limit = settings.data.captionsLimit
    let seed = Seeds(run: settings.method.seed).captionSubset
    let selection = filter.select(seed: seed, limit: limit)
    log.notice(
      """
      noun phrases: \(selection.phrases), of which \(selection.phrasesKept) occur in at \
      least 3 captions
      """)
    guard selection.isUsable, isEnglish else {
      var random = SeededRandom(seed: seed, "all captions")
      let all = Array(0..<selection.captions)
      let taken = limit.map { random.shuffled(all).prefix($0) } ?? all[...]
      let reason =
        !isEnglish
        ? "the captions in \(file) are not in English, the only language of the noun-phrase filter"
        : "only \(selection.captionsCovered) of \(selection.captions) captions share a noun phrase "
          + "with at least two others"
      log.warning(
        "\(reason): not filtered, \(taken.count) of \(selection.captions) captions selected")
      return Set(taken)
    }
    log.notice(
      """
      \(lastPart(of: file)): \(selection.taken.count) of \(selection.captions) captions selected \
      by the noun-phrase filter
      """)
    return Set(selection.taken)
  }

  /// - Returns: whether the captions are in English.
  private func addPhrases(of file: String, to filter: inout CaptionFilter) throws -> Bool {
    var language = CaptionLanguage()
    for result in CaptionFile(file, encoding: settings.reading.encoding) {
      switch result {
      case .success(let record):
        language.add(record.caption)
        filter.add(phrases: nounPhrases(in: record.caption))
      case .failure(let problem):
        if !problem.isRecordProblem { throw PreparationError.data(problem) }
      }
    }
    return language.isEnglish
  }
}
