import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("The sources of new instructions")
struct SourceRuleTests {
  /// Instructions 1 to 10 are the user's, and 11 to 20 the augmentor's.
  private func sources(
    _ count: Int?, difficult: Set<Int64> = [11, 12], unanswered: Int64? = nil,
    minNewInstructions: Int? = nil
  ) -> [Int64] {
    var pools = Pools(imported: (1...10).map { draft("given\($0)") })
    let method = Method(minNewInstructions: minNewInstructions)
    let proposals = pools.cache.map { Proposal(from: $0.id, reply: "written\($0.id.number)?") }
    _ = admit(proposals, to: &pools, iteration: 1, method: method)

    var assessments: [InstructionID: Assessment] = [:]
    for id in pools.cache.map(\.id) {
      let pair = scores(10, difficult.contains(id.number) ? 1 : 10)
      assessments[id] = assess(teacherFirst: pair, studentFirst: pair, threshold: 0.33)
    }
    let chosen = method.instructionsToAugment(
      count, in: 2, pools: pools, assessments: assessments, isUsable: { $0.number != unanswered })
    return chosen.map(\.number)
  }

  @Test("are the student's failures in equal shares, and a quarter of the user's instructions")
  func difficult() {
    let chosen = sources(16, difficult: Set(11...16))
    #expect(chosen.filter { $0 > 10 }.sorted() == (11...16).flatMap { [$0, $0] })
    #expect(Set(chosen.filter { $0 <= 10 }).count == 4)
  }

  @Test("have each of a few failures only four times")
  func fewFailures() {
    let chosen = sources(40, difficult: [11])
    #expect(chosen.count == 40)
    #expect(chosen.count { $0 == 11 } == 4)
  }

  @Test("are the user's instructions in equal shares if the student has no failures")
  func noFailures() {
    #expect(sources(20, difficult: []).sorted() == (1...10).flatMap { [$0, $0] })
  }

  @Test("without a limit are as many as the teacher has answered of the user's instructions")
  func unanswered() {
    #expect(sources(nil, difficult: [], unanswered: 1).sorted() == Array(2...10))
  }

  @Test("under the paper's rule are the failures, and then as many easy ones")
  func paper() {
    let chosen = sources(16, minNewInstructions: 0)
    #expect(Set(chosen.prefix(2)) == [11, 12])
    #expect(chosen.count == 4 && Set(chosen).count == 4)
  }

  @Test("need a larger assessment only if failures choose them")
  func assessed() {
    let method = Method(iterations: 2)
    #expect([50, 1_000, 9_000].map { method.assessedCount(in: 1, cache: $0) } == [50, 400, 900])
    #expect([50, 1_000, 9_000].map { method.assessedCount(in: 2, cache: $0) } == [20, 100, 500])
  }
}
