package import Store
package import Datasets
package import Domain

/// A record's position in its file, and the images it names.
package struct RecordPlace: Sendable {
  var number: Int
  var line: Int
  var images: [String]

  package init(number: Int, line: Int, images: [String]) {
    (self.number, self.line, self.images) = (number, line, images)
  }
}

/// Reads a file's records in batches and decodes their images on all cores. Records that cannot
/// be used are skipped and listed.
package struct RecordReader: Sendable {
  private static let batch = 1024

  let fileDigests: FileDigestCache
  let folder: ImageFolder
  let progress: PreparationProgress

  /// - Parameters:
  ///   - place: returns the position and images of a record.
  ///   - body: called with each usable record and its images, in the order of the file; it may
  ///     skip more records.
  /// - Returns: how many records the file has.
  /// - Throws: `PreparationError.data` when the file as a whole cannot be used.
  package func forEach<Record>(
    of file: String, _ records: some Sequence<Result<Record, DataProblem>>,
    skipping skipped: inout SkippedRecords, place: (Record) -> RecordPlace,
    _ body: (Record, [Digest], inout SkippedRecords) throws -> Void
  ) throws -> Int {
    var total = 0
    var batch: [Result<Record, DataProblem>] = []
    func flush(_ skipped: inout SkippedRecords) throws {
      let names = batch.flatMap { (try? $0.get()).map { place($0).images } ?? [] }
      let images = fileDigests.digests(ofImages: names, in: folder)
      for result in batch {
        do {
          let record = try result.get()
          let place = place(record)
          var shown: [Digest] = []
          for name in place.images {
            switch images[FileName(name)] {
            case .success(let digest)?: shown.append(digest)
            case .failure(let kind)?:
              throw DataProblem(file: file, record: place.number, line: place.line, kind)
            case nil: preconditionFailure("every image of the batch was checked")
            }
          }
          try body(record, shown, &skipped)
        } catch let problem as DataProblem {
          skipped.add(problem)
        }
      }
      total += batch.count
      batch.removeAll(keepingCapacity: true)
      progress.update(total)
      try fileDigests.saveNowAndThen()
    }
    progress.begin("reading \(lastPart(of: file))", unit: "records")
    for result in records {
      if case .failure(let problem) = result, !problem.isRecordProblem {
        throw PreparationError.data(problem)
      }
      batch.append(result)
      if batch.count == Self.batch { try flush(&skipped) }
    }
    try flush(&skipped)
    progress.end()
    return total
  }
}
