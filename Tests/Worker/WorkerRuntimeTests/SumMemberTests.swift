import ComdMessages
import Logging
import Measurements
import Testing

@testable import ComdWorkerRuntime

@Suite("An all-reduce without training", .timeLimit(.minutes(20)))
struct SumMemberTests {
  @Test(
    "is exact at every member, in every round",
    arguments: [(true, FloatFormat.f32), (false, .f32), (false, .bf16)])
  func exact(isPlain: Bool, gradientFormat: FloatFormat) async throws {
    // More than one cell for each shard.
    let elements = 20 * GradientExchange.cellMax + 12_345
    let log = Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() })
    let members = try (0..<3).map {
      try SumMember(
        index: $0, members: 3, elements: elements, coordinator: "tcp://127.0.0.1:1",
        gradientFormat: gradientFormat,
        isPlain: isPlain, log: log)
    }
    for member in members { await member.meet(members.map(\.address)) }
    for round in 1...3 {
      try await withThrowingTaskGroup(of: Void.self) { summing in
        for member in members { summing.addTask { _ = try await member.sum(round: round) } }
        try await summing.waitForAll()
      }
      for member in members { #expect(await member.check()) }
    }
    for member in members { await member.close() }
  }
}
