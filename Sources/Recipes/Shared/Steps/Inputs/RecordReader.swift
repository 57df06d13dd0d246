import ComdCoordinatorRuntime
package import ComdData
import ComdFormats
package import ComdMessages
import ComdStore

/// A record that knows its position in its file, and the images it names.
package protocol FileRecord {
  var number: Int { get }
  var line: Int { get }
  var images: [String] { get }
}

extension InstructionRecord: FileRecord {}
extension ConversationRecord: FileRecord {}
extension CaptionRecord: FileRecord {
  package var images: [String] { [image] }
}

/// Reads a file's records in batches and decodes their images on all cores. Records that cannot
/// be used are skipped and listed.
package struct RecordReader: Sendable {
  private static let batch = 1024
  /// A batch ends early once its inline images have this size.
  private static let batchBytes = 64 << 20

  let fileDigests: FileDigestCache
  let folder: ImageFolder
  let progress: PreparationProgress

  /// - Parameter body: called with each usable record and its images, in the order of the file; it
  ///   may skip more records.
  /// - Returns: how many records the file has.
  /// - Throws: `PreparationError.data` when the file as a whole cannot be used.
  package func forEach<Record: FileRecord>(
    of file: String, _ records: some Sequence<Result<Record, DataProblem>>,
    skipping skipped: inout SkippedRecords,
    _ body: (Record, [Digest], inout SkippedRecords) throws -> Void
  ) throws -> Int {
    var total = 0
    var batch: [Result<Record, DataProblem>] = []
    var imageBytes = 0
    // Many records may name the same file, which is looked at once.
    var images: [FileName: Result<Digest, DataProblem.Kind>] = [:]
    func flush(_ skipped: inout SkippedRecords) throws {
      let names = batch.flatMap { (try? $0.get())?.images ?? [] }
      let new = names.filter { images[FileName($0)] == nil }
      images.merge(fileDigests.digests(ofImages: new, in: folder)) { $1 }
      defer {
        for name in new where DataURL.matches(name) { images[FileName(name)] = nil }
      }
      for result in batch {
        do {
          let record = try result.get()
          let shown = try record.images.compactMap { name in
            try images[FileName(name)]?.mapError {
              DataProblem(file: file, record: record.number, line: record.line, $0)
            }.get()
          }
          try body(record, shown, &skipped)
        } catch let problem as DataProblem {
          skipped.add(problem)
        }
      }
      total += batch.count
      batch.removeAll(keepingCapacity: true)
      imageBytes = 0
      progress.update(total)
      try fileDigests.saveNowAndThen()
    }
    progress.begin("reading \(lastPart(of: file))", unit: "records")
    for result in records {
      if case .failure(let problem) = result, !problem.isRecordProblem {
        throw PreparationError.data(problem)
      }
      batch.append(result)
      for name in (try? result.get())?.images ?? [] { imageBytes += name.utf8.count }
      if batch.count == Self.batch || imageBytes > Self.batchBytes { try flush(&skipped) }
    }
    try flush(&skipped)
    progress.end()
    try fileDigests.save()
    return total
  }

  /// Calls `body` with each name and its image's digest or problem, in order.
  ///
  /// - Parameter what: the step, for the progress line.
  package func forEachImage(
    of names: [String], _ what: String, _ body: (String, Result<Digest, DataProblem.Kind>) -> Void
  ) throws {
    progress.begin(what, unit: "images", total: names.count)
    defer { progress.end() }
    for start in stride(from: 0, to: names.count, by: Self.batch) {
      let batch = Array(names[start...].prefix(Self.batch))
      let found = fileDigests.digests(ofImages: batch, in: folder)
      for name in batch {
        if let image = found[FileName(name)] { body(name, image) }
      }
      progress.add(batch.count)
      try fileDigests.saveNowAndThen()
    }
    try fileDigests.save()
  }
}
