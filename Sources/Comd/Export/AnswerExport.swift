import ComdBlobStore
import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdOpenEnded
import ComdPlatform
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTask
import Foundation

/// Writes a run's training answers, with copies of their images, as a dataset for other trainers.
/// It only reads the run, which may be in progress.
package struct AnswerExport {
  package struct Summary: Encodable {
    package var file: String
    package var answers: Int
    package var images: Int
    /// The answers among them that the run's filters may not have passed.
    package var unfiltered: Int
    /// The answers that are in a file of their own, because they reached the token limit.
    package var truncated: Int
    /// The answers among them that are the untrained student's own.
    package var replayed: Int
    /// The answers that are left out, because their images are gone.
    package var skipped: Int
  }

  private static let answersName = "train.jsonl"
  private static let truncatedName = "truncated.jsonl"
  private static let infoName = "dataset_info.json"
  private static let imagesName = "images"
  /// The hexadecimal digits of its digest after which an image is named, as in `comd predict`.
  private static let nameDigits = 16
  private static let imagesPerRound = 64

  private let run: String
  private let folder: String
  private let reporter: Reporter

  /// - Throws: `ComdError.invalidInput` if the folder has files that would be overwritten.
  package init(ofRun run: String, to folder: String, _ reporter: Reporter) throws {
    self.run = run
    self.folder = folder
    self.reporter = reporter
    let names = [Self.answersName, Self.truncatedName, Self.infoName]
    try requireNew("--out", folder: folder, names.contains)
    // An export that was interrupted has left its images, and perhaps a hidden temporary file.
    try requireNew("--out", folder: folder + "/" + Self.imagesName) { name in
      let stem = name.prefix { $0 != "." }
      return !stem.isEmpty && !(stem.count == Self.nameDigits && stem.allSatisfy(\.isHexDigit))
    }
  }

  /// - Throws: `ComdError` if there is no answer to write.
  package func save() throws -> Summary {
    let store = try RunStore(reading: run)
    defer { store.close() }
    let (accepted, unfiltered) = try answers(in: store)
    let all = (accepted + unfiltered).sorted { $0.instruction.id < $1.instruction.id }
    let paths = try copyImages(Set(all.flatMap(\.instruction.images)).sorted(), of: store)
    func hasImages(_ answer: AnsweredInstruction) -> Bool {
      answer.instruction.images.allSatisfy { paths[$0] != nil }
    }
    // Other trainers end each answer with a stop token, which would teach a model to break off.
    let truncated = all.filter { hasImages($0) && $0.isTruncated }
    let kept = all.filter { hasImages($0) && !$0.isTruncated }

    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    func save(_ answers: [AnsweredInstruction], to file: String) throws {
      var lines = Data()
      for answer in answers {
        let record = ChatRecord(answer, isMultimodal: !paths.isEmpty) { paths[$0] ?? "" }
        lines += try encoder.encode(record) + [UInt8(ascii: "\n")]
      }
      try write(lines, toFile: file)
    }
    let file = folder + "/" + Self.answersName
    try save(kept, to: file)
    if !truncated.isEmpty { try save(truncated, to: folder + "/" + Self.truncatedName) }
    try write(
      ChatRecord.datasetInfo(name: "comd", file: Self.answersName, isMultimodal: !paths.isEmpty),
      toFile: folder + "/" + Self.infoName)

    let summary = Summary(
      file: file, answers: kept.count, images: paths.count,
      unfiltered: unfiltered.count { hasImages($0) && !$0.isTruncated }, truncated: truncated.count,
      replayed: kept.count(where: \.isReplayed), skipped: all.count - kept.count - truncated.count)
    // Replay asks only for the beginnings of long answers.
    warn(
      of: summary, cutOff: truncated.count { !$0.isReplayed },
      placeholders: kept.count(where: ChatRecord.hasPlaceholder))
    return summary
  }

  private func answers(in store: RunStore) throws
    -> (accepted: [AnsweredInstruction], unfiltered: [AnsweredInstruction])
  {
    if let answers = try AnsweredImages.trainingAnswers(in: store) { return answers }
    let answers = try TrainingAnswers(in: store)
    if !answers.all.isEmpty { return (answers.accepted + answers.replayed, answers.unfiltered) }
    if try store.phase() == .finished {
      throw ComdError.failed("\(run) has no record of any answer that its student was trained on")
    }
    throw ComdError.failed(
      try store.trainingImages().isEmpty
        ? "\(run) has no answers to train on yet; see `comd status`"
        : "\(run) has not finished, and a task's answers are final only then; resume it first")
  }

  /// Copies the images as the models have seen them: upright, in 8 bits, and without transparency.
  ///
  /// - Returns: the path of each copy, from the dataset's folder. A lost image has none.
  /// - Throws: `ComdError.failed` if all are lost.
  private func copyImages(_ images: [Digest], of store: RunStore) throws -> [Digest: String] {
    if images.isEmpty { return [:] }
    let files = FileDigestCache(path: RunFolder(path: run).fileDigests, blobs: store.blobs)
    let mapping = try store.pixelMapping()
    let meter = reporter.progress("Copying images", unit: "images", total: images.count)
    var paths: [Digest: String] = [:]
    for start in stride(from: 0, to: images.count, by: Self.imagesPerRound) {
      let round = Array(images[start...].prefix(Self.imagesPerRound))
      let copies = concurrentMap(round, chunk: 1) { [folder] image in
        Result { try Self.copy(image, from: files, mapping: mapping, to: folder) }
      }
      for (image, path) in zip(round, copies) { paths[image] = try path.get() }
      meter.update(start + round.count)
    }
    meter.finish(images.count)

    guard let lost = images.first(where: { paths[$0] == nil }) else { return paths }
    let problem =
      "\(images.count - paths.count) of the run's \(images.count) training images were changed, "
      + "moved or removed, such as \((files.path(of: lost) ?? lost.hex).printableLine)"
    if paths.isEmpty { throw ComdError.failed("\(problem); put them back, and export again") }
    reporter.warning("\(problem); their answers are left out")
    return paths
  }

  /// - Returns: nil if the image is lost.
  private static func copy(
    _ image: Digest, from files: FileDigestCache, mapping: PixelMapping, to folder: String
  ) throws -> String? {
    guard let bytes = try? files.content(of: image) else { return nil }
    let copy = try ExportedImage(
      bytes, name: files.path(of: image) ?? image.hex, mapping: mapping, within: .init())
    let name = "\(imagesName)/\(image.hex.prefix(nameDigits)).\(copy.format.extensions[0])"
    let path = folder + "/" + name
    if FileManager.default.contents(atPath: path) == Data(copy.bytes) { return name }
    try requireNoLink(path)
    try requireNew("--out", file: path)
    try write(Data(copy.bytes), toFile: path)
    return name
  }

  private func warn(of summary: Summary, cutOff: Int, placeholders: Int) {
    if summary.unfiltered > 0 {
      reporter.warning(
        "\(summary.unfiltered) of the answers are unfiltered, and may include refusals: their "
          + "fine-tuning has not begun, or an earlier version of comd has run it")
    }
    if cutOff > 0 {
      reporter.warning(
        "\(cutOff) answers were cut off at the token limit, so they are in "
          + "\(Self.truncatedName), and not in \(Self.answersName)")
    }
    if placeholders > 0 {
      reporter.warning(
        "\(placeholders) of the records have <image>, <video> or <audio> as text. LLaMA-Factory "
          + "would take that for a file, so the field `sharegpt` has a space after the <")
    }
  }
}
