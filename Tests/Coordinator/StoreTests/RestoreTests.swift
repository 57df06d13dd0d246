import ComdBlobStore
import ComdMessages
import ComdSharedSteps
import ComdStore
import Foundation
import TestSupport
import Testing

@Suite("A restored run")
struct RestoreTests {
  @Test("matches the reference model after each commit and after reopening", arguments: 0..<12)
  func equalsModel(seed: UInt64) throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    var run = RandomRun(seed: seed)
    var store = try RunStore(folder: folder)
    for number in 0..<60 {
      try store.commit(run.turn())
      if number % 10 == 0 { #expect(try store.restore() == run.model.restored) }
    }
    store.close()
    store = try RunStore(folder: folder)
    #expect(try store.restore() == run.model.restored)
    for (address, result) in run.model.results {
      #expect(try store.ledger.results(for: [address])[address] == result)
    }
    store.close()
  }

  @Test("is unchanged if every change and commit is applied twice", arguments: 20..<26)
  func idempotent(seed: UInt64) throws {
    let (once, twice) = (newFolder(), newFolder())
    defer {
      try? FileManager.default.removeItem(atPath: once)
      try? FileManager.default.removeItem(atPath: twice)
    }
    var run = RandomRun(seed: seed)
    let (first, second) = (try RunStore(folder: once), try RunStore(folder: twice))
    var time = Date(timeIntervalSince1970: 1e9)
    for _ in 0..<60 {
      let turn = run.turn()
      try first.commit(turn, at: time)
      try second.commit(turn.flatMap { [$0, $0] }, at: time)
      time += 1
    }
    #expect(try second.restore() == run.model.restored)
    #expect(
      try second.report(run: "", now: .distantFuture) == first.report(run: "", now: .distantFuture))
    first.close()
    second.close()
  }

  @Test("has the jobs of its phase that have no result, and counts those that have one")
  func earlierPhases() throws {
    let folder = try TemporaryFolder()
    let store = try RunStore(folder: folder.path)
    let jobs = (1...6).map { job($0) }
    try store.commit([.jobsCreated(Array(jobs[..<2])), .quarantined(jobs[1].id)] + done(jobs[0]))
    try store.commit([.phase(RunPhase("second"), firstJob: jobs[2].id)])
    try store.commit([.jobsCreated(Array(jobs[2...]))] + done(jobs[2]))
    try store.commit([.quarantined(jobs[3].id), .discarded(jobs[5].id)])
    let restored = try store.restore()
    #expect(restored.jobs.map(\.job) == [jobs[3], jobs[4]])
    #expect(restored.jobs.map(\.state) == [.quarantined, .open])
    #expect(restored.jobsDone == 1)
    #expect(restored.jobsCreated == 6)
    store.close()
  }

  @Test("retries only the quarantined jobs of an unfinished phase", arguments: [false, true])
  func retried(isFinished: Bool) throws {
    let folder = try TemporaryFolder()
    let store = try RunStore(folder: folder.path)
    let jobs = (1...3).map { job($0) }
    try store.commit([.jobsCreated([jobs[0]]), .quarantined(jobs[0].id)])
    try store.commit([.phase(RunPhase("second"), firstJob: jobs[1].id)])
    try store.commit([.jobsCreated(Array(jobs[1...])), .quarantined(jobs[1].id)])
    if isFinished { try store.setValue("second", true) }
    #expect(try store.discardQuarantinedJobs() == (isFinished ? 0 : 1))
    #expect(try store.quarantinedIndices(of: items) == (isFinished ? [1, 2] : [1]))
    #expect(try store.restore().jobs.last?.state == .open)
    store.close()
  }

  @Test("from a new folder is in its initial state")
  func new() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let store = try RunStore(folder: folder)
    #expect(try store.restore() == RestoredRun())
    store.close()
  }
}
