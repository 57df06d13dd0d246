import ComdBlobStore
import ComdMessages
import ComdWire
import ComdWorkerCore

/// A blob that this worker is downloading.
struct BlobDownload {
  /// Callers that wait for the blob.
  var waiting: [CheckedContinuation<Void, any Error>] = []
  /// The transfer itself; nil until the coordinator has answered.
  var course: Course?
  /// When the coordinator was last asked for sources.
  var sourcesRequestedAt: Moment
  var timesSought = 0
  /// Members that the coordinator has named as sources, in its answer or separately.
  var sources: [String: BlobSource] = [:]

  /// How soon the coordinator is asked again: for more sources if there are few, and, with
  /// exponential backoff, if it has not answered at all.
  private static let seekEvery = Duration.seconds(10)
  private static let seekAnewAfter = Duration.seconds(30)

  func isToBeSought(at now: Moment) -> Bool {
    let since = now - sourcesRequestedAt
    guard let course else { return since >= Self.seekAnewAfter * (1 << min(timesSought, 6)) }
    return course.schedule.members.count < blobSourcesMax && since >= Self.seekEvery
  }

  struct Course {
    let chunks: ChunkList
    /// Where the chunks are stored; nil for a blob of one chunk, which is written directly to the
    /// cache.
    let partial: PartialBlob?
    var schedule: ChunkSchedule
    /// Number of chunks received, by source.
    var sent: [ChunkSchedule.Source: Int] = [:]
    let begunAt: Moment
    /// Number of chunks that were already cached at the start.
    let hereBefore: Int
    var toldAt: Moment
    /// Why the coordinator is no longer asked.
    var trouble: (any Error)?
  }
}

extension BlobDownload.Course {
  init(
    blob: Digest, chunks: ChunkList, partial: PartialBlob?, worker: String, at now: Moment
  ) {
    let here = partial?.here ?? ChunkSet(none: chunks.count)
    self.chunks = chunks
    self.partial = partial
    let seed = Digest(hashing: blob.bytes + Array(worker.utf8)).words.0
    schedule = ChunkSchedule(here: here, seed: seed, at: now)
    begunAt = now
    hereBefore = here.count
    toldAt = now
  }

  /// Large enough for its progress to be logged.
  var isLarge: Bool { chunks.count >= 32 }

  func progress(at now: Moment) -> String {
    let here = schedule.here.count
    let seconds = max((now - begunAt).inSeconds, 0.001)
    let rate = Double(here - hereBefore) * Double(chunkBytes) / 1_048_576 / seconds
    let left = Double(chunks.count - here) * Double(chunkBytes) / 1_048_576
    let size = "\(here) of \(chunks.count) MiB, \(Int(rate)) MiB/s"
    return rate > 0 && left > 0 ? size + ", ETA \(Int(left / rate)) s" : size
  }

  /// The number of chunks from each source, for the log.
  var origins: String {
    sent.sorted { $0.key < $1.key }.map { "\($0.value) from \($0.key)" }.joined(separator: ", ")
  }
}
