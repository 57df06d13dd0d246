import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Foundation
import Testing

@testable import ComdOpenEnded

@Suite("The bootstrapping phase")
struct BootstrappingTests {
  private func askedImages(_ run: MemoryRun) -> Set<Digest?> {
    Set(run.events.computed.filter { $0.phase == .bootstrapping }.map(\.job.request.image))
  }

  @Test("has the teacher write the instructions file, from which the first pool is read")
  func imported() async throws {
    let run = try MemoryRun(TinyInputs(bootstrapping: 3, perImage: 1))
    run.workers = Workers { job in
      guard job.label.array == .firstInstructions else { return job.distinctText }
      return job.request.image == TinyInputs.image(0) ? "" : "New?"
    }
    let outcome = try await run.finish()
    let jobs = run.jobs(of: .firstInstructions)
    #expect(jobs.map(\.request.image) == (0..<3).map(TinyInputs.image))
    #expect(
      Set(jobs.map(\.request.model)) == Set(run.jobs(of: .teacherAnswers).map(\.request.model)))
    #expect(run.events.phases.prefix(2) == [.bootstrapping, .pretraining])
    #expect(outcome.cachePool.map(\.text) == ["New?", "New?"])
    #expect(outcome.cachePool.flatMap(\.images) == (1..<3).map(TinyInputs.image))
    #expect(outcome.firstInstructions?.asked == 3 && outcome.firstInstructions?.accepted == 2)
    #expect(FileManager.default.fileExists(atPath: run.settings.data.instructions))
  }

  @Test("aborts the run, quoting a reply, if none is usable")
  func unusable() async throws {
    let run = try MemoryRun(
      TinyInputs(bootstrapping: 2, perImage: 1), Workers { _ in "A cat." })
    let error = await #expect(throws: UnusableInstructions.self) { try await run.finish() }
    #expect(error?.description.contains(#"not a question: "A cat.""#) == true)
  }

  @Test("stops after the pilot if the teacher writes hardly any instructions")
  func pilot() async throws {
    let run = try MemoryRun(
      TinyInputs(bootstrapping: 40, perImage: 3), Workers { $0.id.number == 1 ? "Why?" : "" })
    let error = await #expect(throws: UnusableInstructions.self) { try await run.finish() }
    #expect(run.events.jobs.count == Pilot.size)
    #expect(error?.description.contains("31 of the teacher's first 32") == true)
  }

  /// A run that was killed after the first of its three requests had been answered.
  private func interruptedRun() async throws -> MemoryRun {
    let run = try MemoryRun(TinyInputs(bootstrapping: 3, perImage: 1), Workers(seed: nil))
    try await run.advance { try $0.results(of: .firstInstructions).count == 1 }
    #expect(try run.store().restore().jobs.count == 2)
    return run
  }

  @Test("asks about added images after a restart, but not about removed or answered ones")
  func otherImages() async throws {
    let run = try await interruptedRun()
    let folder = URL(filePath: run.settings.data.images)
    try FileManager.default.removeItem(at: folder.appending(path: "1.png"))
    try Data(TinyInputs.png(3)).write(to: folder.appending(path: "3.png"))
    let outcome = try await run.finish()
    let images = [0, 2, 3].map(TinyInputs.image)
    #expect(outcome.cachePool.flatMap(\.images) == images && askedImages(run) == Set(images))
    #expect(run.events.computed.count { $0.phase == .bootstrapping } == 3)
  }

  @Test("discards its jobs after a restart if the user has written instructions")
  func ownInstructions() async throws {
    let run = try await interruptedRun()
    try Data(#"[{"image": "2.png", "question": "mine"}]"#.utf8)
      .write(to: URL(filePath: run.settings.data.instructions))
    #expect(try await run.finish().cachePool.map(\.text) == ["mine"])
    #expect(askedImages(run) == [TinyInputs.image(0)])
  }
}
