import ComdLabeling
import ComdMessages
import ComdStore
import Testing

@Suite("A finished labeling", .timeLimit(.minutes(20)))
struct LabelingResumptionTests {
  /// Labels 250 images, then at a higher target, and then with 110 more images.
  private func threeCalls(killedAfter writes: Int) async throws -> (MemoryRun, [Outcome]) {
    let run = try MemoryRun(Scenario.labeling.inputs(), Workers(window: 128))
    var outcomes: [Outcome] = []
    for (images, agreement) in [(250, 0.9), (250, 0.97), (360, 0.97)] {
      run.labeling = (ScriptedFolder(images: images), agreement)
      outcomes.append(try await run.finish(killedAfter: writes))
    }
    return (run, outcomes)
  }

  @Test("continues with a higher target and more images, also if it is killed after every write")
  func continued() async throws {
    let (reference, expected) = try await threeCalls(killedAfter: .max)
    let certificates = expected.map { $0.labels?.certificates ?? [] }
    #expect(certificates.map { $0.map(\.images) } == [[250], [250], [250, 110]])
    #expect(certificates.joined().allSatisfy { $0.isMet } && certificates[1] != certificates[0])
    #expect(expected.allSatisfy { $0.students == expected[0].students })

    let (killed, outcomes) = try await threeCalls(killedAfter: 1)
    #expect(outcomes.map(\.labels) == expected.map(\.labels))
    let paid = killed.computed(by: .teacher).map(\.address)
    #expect(paid.sorted() == reference.computed(by: .teacher).map(\.address).sorted())
    #expect(Set(paid).count == paid.count)
  }

  @Test("neither leaves its last phase nor creates a job when the same call is repeated")
  func repeated() async throws {
    let run = try MemoryRun(Scenario.labeling.inputs(), Workers(window: 128))
    run.labeling = (ScriptedFolder(images: 360), 0.9)
    let first = try await run.finish()
    let before = run.events
    run.labeling = (ScriptedFolder(images: 360), 0.9)
    #expect(try await run.finish().labels == first.labels && first.labels != nil)
    #expect(run.events.phases == before.phases && run.events.jobs.count == before.jobs.count)
  }
}
