import Store
import Datasets
import Distillation
import Domain
import Logging
import Settings

/// Reads the captions for projector pretraining and applies the noun-phrase filter (the paper,
/// section 3.2).
struct CaptionReader {
  let settings: ClusterSettings
  let reader: RecordReader
  let log: Logger

  /// - Parameter skipped: receives the records that cannot be used.
  /// - Returns: the selected pairs in file order, and the number of captions in the file.
  func pairs(
    skipping skipped: inout SkippedRecords
  ) throws -> (pairs: [(CaptionPair, CaptionRecord)], read: Int) {
    guard let file = settings.data.captions else { return ([], 0) }
    let taken = try choose(from: file)
    var pairs: [(CaptionPair, CaptionRecord)] = []
    var number = -1
    let chosen = CaptionFile(file, encoding: settings.reading.encoding).lazy.filter { result in
      guard case .success = result else { return true }
      number += 1
      return taken.contains(number)
    }
    _ = try reader.forEach(of: file, chosen, skipping: &skipped) { record, images, _ in
      pairs.append((CaptionPair(image: images[0], caption: record.caption), record))
    }
    return (pairs, number + 1)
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
