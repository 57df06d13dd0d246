import ArgumentParser
import Comd
import Datasets
import Distillation
import Foundation
import Logging

struct DataCaptions: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "captions",
    abstract: "Filter captions by noun-phrase frequency, as projector pretraining does.",
    discussion: """
      Phrases that occur in fewer than 3 captions are ignored. Captions are selected starting \
      with the rarest phrase, at most 100 per phrase (section 3.2 of the paper).

      Example:
        comd data captions --in captions.json --out filtered.json
      """)

  @Option(name: .customLong("in"), help: "Captions: JSON, JSON Lines, or .csv with a header.")
  var input: String
  @Option(help: "The output JSON file.")
  var out: String
  @Option(help: "The run's random seed.")
  var seed: UInt64 = 1
  @Option(help: "Maximum number of captions.")
  var limit: Int?
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try requireFile("--in", input)
    try requireNew("--out", file: out)
    if let limit { try require("--limit", limit, in: 1...1_000_000_000) }
  }

  func run() throws {
    let progress = terminal.progress("reading captions", unit: "captions", total: nil)
    var filter = CaptionFilter()
    var records: [CaptionRecord] = []
    var language = CaptionLanguage()
    for result in CaptionFile(input) {
      let record = try result.get()
      records.append(record)
      language.add(record.caption)
      filter.add(phrases: nounPhrases(in: record.caption))
      progress.update(records.count)
    }
    if !language.isEnglish { log("comd: \(CaptionLanguage.advice(input))", .warning) }
    let selection = filter.select(seed: Seeds(run: seed).captionSubset, limit: limit)
    try write(try captionsJSON(selection.taken.sorted().map { records[$0] }), toFile: out)
    try tell(selection, tool: "the built-in chunker")
  }

  private struct Found: Encodable {
    var nounPhrasesBy: String
    var captions: Int
    var phrases: Int
    var phrasesKept: Int
    var phrasesDrawn: Int
    var taken: Int
    var out: String
  }

  private func tell(_ selection: CaptionSelection, tool: String) throws {
    if facts.json {
      try printJSON(
        Found(
          nounPhrasesBy: tool, captions: selection.captions, phrases: selection.phrases,
          phrasesKept: selection.phrasesKept, phrasesDrawn: selection.phrasesDrawn,
          taken: selection.taken.count, out: out))
      return
    }
    printFact(
      "noun phrases by \(tool): \(selection.phrases), of which \(selection.phrasesKept) are in 3 "
        + "captions or more, \(selection.phrasesDrawn) frequent enough to be subsampled\n"
        + "\(selection.taken.count) of \(selection.captions) captions: \(out)")
  }
}

/// A JSON array of images and captions, one record per line.
private func captionsJSON(_ records: [CaptionRecord]) throws -> Data {
  struct Pair: Encodable {
    var image: String
    var caption: String
  }
  let encoder = JSONEncoder()
  encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
  let lines = try records.map { record in
    String(
      decoding: try encoder.encode(Pair(image: record.image, caption: record.caption)),
      as: UTF8.self)
  }
  return Data(("[\n" + lines.joined(separator: ",\n") + "\n]\n").utf8)
}
