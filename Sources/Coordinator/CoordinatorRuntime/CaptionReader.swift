import Store
import Datasets
import Distillation
import Domain
import Foundation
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
  ) throws -> (pairs: [(CaptionPair, RecordPlace)], read: Int) {
    guard let file = settings.data.captions else { return ([], 0) }
    let taken = try choose(from: file)
    var pairs: [(CaptionPair, RecordPlace)] = []
    var number = -1
    let chosen = CaptionFile(file, encoding: settings.reading.encoding).lazy.filter { result in
      guard case .success = result else { return true }
      number += 1
      return taken.contains(number)
    }
    let place = { (record: CaptionRecord) in
      RecordPlace(number: record.number, line: record.line, images: [record.image])
    }
    _ = try reader.forEach(of: file, chosen, skipping: &skipped, place: place) {
      record, images, _ in
      guard let image = images.first else { preconditionFailure("a caption has an image") }
      pairs.append((CaptionPair(image: image, caption: record.caption), place(record)))
    }
    try reader.fileDigests.save()
    return (pairs, number + 1)
  }

  /// Indices of the captions selected for pretraining, counting only valid records.
  private func choose(from file: String) throws -> Set<Int> {
    var filter = CaptionFilter()
    let isEnglish = try addPhrases(of: file, to: &filter)
    let limit = settings.data.captionsLimit
    let seed = Seeds(run: settings.method.seed).captionSubset
    let selection = filter.select(seed: seed, limit: limit)
    log.info(
      """
      noun phrases by \(tool): \(selection.phrases), of which \(selection.phrasesKept) occur in at \
      least 3 captions
      """)
    let isForeign = settings.nounPhrases == .builtin && !isEnglish
    guard selection.isUsable, !isForeign else {
      var random = SeededRandom(seed: seed, "all captions")
      let all = Array(0..<selection.captions)
      let taken = limit.map { random.shuffled(all).prefix($0) } ?? all[...]
      let reason =
        isForeign
        ? CaptionLanguage.advice(file)
        : "only \(selection.captionsCovered) of \(selection.captions) captions share a noun phrase "
          + "with at least two others"
      log.warning(
        "\(reason): not filtered, \(taken.count) of \(selection.captions) captions selected")
      return Set(taken)
    }
    log.info(
      """
      \(lastPart(of: file)): \(selection.taken.count) of \(selection.captions) captions selected \
      by the noun-phrase filter
      """)
    return Set(selection.taken)
  }

  private var tool: String {
    switch settings.nounPhrases {
    case .builtin: "the built-in chunker"
    case .spacy(let command): "`\(command)`"
    }
  }

  /// - Returns: whether the captions are in English.
  private func addPhrases(of file: String, to filter: inout CaptionFilter) throws -> Bool {
    let extractor = try PhraseExtractor(settings.nounPhrases, keys: settings.keyVariables)
    var language = CaptionLanguage()
    var batch: [String] = []
    func flush() throws {
      for phrases in try extractor.phrases(of: batch) { filter.add(phrases: phrases) }
      batch = []
    }
    for result in CaptionFile(file, encoding: settings.reading.encoding) {
      switch result {
      case .success(let record):
        language.add(record.caption)
        batch.append(record.caption)
        if batch.count == 256 { try flush() }
      case .failure(let problem):
        if !problem.isRecordProblem { throw PreparationError.data(problem) }
      }
    }
    try flush()
    try extractor.finish()
    return language.isEnglish
  }
}
