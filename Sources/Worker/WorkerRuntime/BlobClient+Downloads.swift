import ComdBlobStore
import ComdMessages
import ComdPlatform
import ComdWire
import ComdWorkerCore
import Logging

extension BlobClient {
  func found(_ blob: Digest, size: Int64, _ sources: [BlobSource], _ list: [UInt8]) {
    guard downloads[blob] != nil else { return }
    if downloads[blob]?.course == nil, cache.link(blob) {
      downloads.removeValue(forKey: blob)?.waiting.forEach { $0.resume() }
      return
    }
    do {
      if downloads[blob]?.course == nil { try begin(blob, size: size, list) }
    } catch {
      return fail(blob, error)
    }
    meet(sources, over: blob)
  }

  /// Registers workers that have the blob or are fetching it. Allows them to fetch from this worker
  /// and, if it is downloading the blob itself, uses them as sources.
  func meet(_ sources: [BlobSource], over blob: Digest) {
    for source in sources where source.name != peering.name {
      peering.guests.revoke(name: source.name)
      peering.guests.allow(publicKey: source.publicKey, name: source.name)
      downloads[blob]?.sources[source.name] = source
    }
    guard let known = downloads[blob]?.sources, downloads[blob]?.course != nil else { return }
    for (name, source) in known.sorted(by: { $0.key < $1.key }) {
      let (new, old) = members.connect(to: source, at: now)
      if let old {
        downloads[blob]?.course?.schedule.lost(.member(name))
        close([old])
      }
      if let new { continuation.yield(new) }
      // A member that is disconnected is added when it is connected again.
      if new != nil || members.isConnected(name) {
        downloads[blob]?.course?.schedule.add(name, at: now)
      }
    }
    pump(blob)
  }

  private func begin(_ blob: Digest, size: Int64, _ list: [UInt8]) throws {
    let chunks: ChunkList
    if ChunkList.count(ofSize: size) == 1 {
      chunks = ChunkList(only: blob, size: size)
    } else if let known = ChunkList(size: size, bytes: list) {
      chunks = known
    } else {
      throw BlobTransferError.refused(blob, .storage("its chunk list does not match its size"))
    }
    let partial = chunks.count > 1 ? try cache.begin(blob, chunks) : nil
    let course = BlobDownload.Course(
      blob: blob, chunks: chunks, partial: partial, worker: peering.name, at: now)
    downloads[blob]?.course = course
    if course.isLarge {
      log.info("blob \(blob): fetching \(chunks.count) MiB, \(course.hereBefore) already cached")
    }
    if course.schedule.isComplete { try finish(blob, course) }
  }

  func take(
    _ bytes: [UInt8], of blob: Digest, size: Int64, offset: Int64,
    from source: ChunkSchedule.Source
  ) {
    guard downloads[blob] != nil else { return }
    do {
      if downloads[blob]?.course == nil {
        // For a small blob, the coordinator replies to `find` with the blob itself.
        guard source == .coordinator, ChunkList.count(ofSize: size) == 1 else { return }
        try begin(blob, size: size, [])
      }
      let chunk = Int(offset / Int64(chunkBytes))
      guard let course = downloads[blob]?.course, course.schedule.wants(chunk) else { return }
      if let partial = course.partial {
        try partial.put(bytes, as: chunk)
      } else {
        try cache.put(bytes, as: blob)
      }
      downloads[blob]?.course?.schedule.take(chunk, from: source, at: now)
      downloads[blob]?.course?.sent[source, default: 0] += 1
      if let course = downloads[blob]?.course, course.schedule.isComplete {
        try finish(blob, course)
      } else {
        pump(blob)
      }
    } catch BlobError.corruptChunk(_, let chunk) {
      broken(blob, chunk, from: source)
    } catch BlobError.mismatch {
      broken(blob, 0, from: source)
    } catch {
      fail(blob, error)
    }
  }

  /// Reports a source that has sent corrupt bytes, and stops using it.
  private func broken(_ blob: Digest, _ chunk: Int, from source: ChunkSchedule.Source) {
    log.warning("blob \(blob): chunk \(chunk) from \(source) is corrupt")
    if case .member(let name) = source {
      send(.reportCorruptChunk(blob: blob, chunk: chunk, source: name))
    }
    proceed(without: source, blob, BlobError.corruptChunk(blob, index: chunk))
  }

  /// Stops using a source. Without the coordinator, the download fails if no member has the missing
  /// chunks.
  func proceed(without source: ChunkSchedule.Source, _ blob: Digest, _ error: any Error) {
    guard downloads[blob]?.course != nil else { return fail(blob, error) }
    downloads[blob]?.course?.schedule.ban(source)
    if source == .coordinator { downloads[blob]?.course?.trouble = error }
    pump(blob)
  }

  private func finish(_ blob: Digest, _ course: BlobDownload.Course) throws {
    refused.remove(blob)
    if let partial = course.partial { try cache.finish(partial) }
    if course.isLarge {
      log.info("blob \(blob): \(course.progress(at: now)): \(course.origins)")
    }
    downloads.removeValue(forKey: blob)?.waiting.forEach { $0.resume() }
  }

  /// Sends all requests that the schedule allows now.
  func pump(_ blob: Digest) {
    guard var course = downloads[blob]?.course else { return }
    let now = now
    if let trouble = course.trouble, !course.schedule.canContinue(at: now) {
      return fail(blob, trouble)
    }
    // Removed from the dictionary while it changes, so that its collections are not copied.
    downloads[blob]?.course = nil
    for name in course.schedule.surveys(at: now, reachable: members.isConnected) {
      let survey = BulkRequest.survey(request: nextRequest(), blob: blob)
      if !members.send(survey, to: name, at: now) { course.schedule.lost(.member(name)) }
    }
    for ask in course.schedule.asks(at: now) {
      let (offset, length) = course.chunks.range(ask.chunk)
      // An empty blob is requested as one byte; the reply contains none.
      let request = BulkRequest.fetch(
        request: nextRequest(), blob: blob, offset: offset, length: max(1, length))
      let isSent =
        switch ask.source {
        case .coordinator: send(request)
        case .member(let name): members.send(request, to: name, at: now)
        }
      if !isSent { course.schedule.lost(ask.source) }
    }
    downloads[blob]?.course = course
  }

  func seek(_ blob: Digest) {
    downloads[blob]?.sourcesRequestedAt = now
    downloads[blob]?.timesSought += 1
    send(.find(request: nextRequest(), blob: blob))
  }

  /// Checks active downloads and idle connections regularly; sleeps if there are none.
  func keepTime() async {
    while !Task.isCancelled {
      if downloads.isEmpty, members.isEmpty { await busy.wait() }
      try? await Task.sleep(for: Self.tickEvery)
      let now = now
      for blob in downloads.keys.sorted() {
        guard let download = downloads[blob] else { continue }
        if download.isToBeSought(at: now) { seek(blob) }
        if let course = download.course, course.isLarge, now - course.toldAt >= Self.tellEvery {
          downloads[blob]?.course?.toldAt = now
          log.info("blob \(blob): \(course.progress(at: now))")
        }
        pump(blob)
      }
      let needed = Set(downloads.values.flatMap { $0.sources.keys })
      close(members.takeIdle(at: now, except: needed))
    }
  }
}
