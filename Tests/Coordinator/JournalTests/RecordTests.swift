import ChatTemplates
import CoordinatorCore
import Distillation
import Domain
import Foundation
import TestSupport
import Testing

@testable import Journal
@testable import Tasks

@Suite("A journal's records")
struct RecordTests {
  @Test("are decompressed batch by batch, for any batch size")
  func batches() throws {
    var random = SeededRandom(seed: 1, "batches")
    let (compressing, expanding) = (Compression(.compress), Compression(.expand))
    for count in [1, 0, 0, 65_535, 65_536, 65_537, 3, 300_000] {
      let batch = (0..<count).map { _ in UInt8(random.below(200)) }
      #expect(try expanding.next(compressing.next(batch)) == batch)
    }
    #expect(throws: JournalError.self) { try expanding.next([0xff, 0xff]) }
  }

  @Test("made of arbitrary bytes are rejected without a crash")
  func hostile() throws {
    var random = SeededRandom(seed: 1, "hostile")
    for _ in 0..<200_000 {
      let bytes = (0..<random.below(60)).map { _ in
        UInt8(random.below(random.below(3) == 0 ? 256 : 16))
      }
      var decoder = RecordDecoder(recipes: [CompetitiveRecipe.self])
      _ = try? decoder.records(bytes)
    }
  }

  /// At two heartbeats per second per worker, 19.3 bytes each is 334 MB a day.
  @Test("take a few bytes per heartbeat with a hundred workers")
  func heartbeats() throws {
    var random = SeededRandom(seed: 2, "heartbeats")
    var encoder = RecordEncoder()
    let compression = Compression(.compress)
    var bytes = 0
    for cycle in 0..<200 {
      for number in 0..<100 {
        // The worker holds 16 jobs, which take a few seconds each.
        let first = Int64(number * 100_000 + cycle * 4)
        let heartbeat = Heartbeat(
          sequence: UInt64(cycle + 1), holding: (0..<16).map { JobID(first + $0) }, credit: 0,
          busyMilliseconds: Int64(cycle * 480 + random.below(20)), training: nil,
          trainingStatus: nil)
        let nanoseconds = (cycle * 100 + number) * 5_000_000 + random.below(400_000)
        try encoder.add(
          .received(.heartbeat(heartbeat), from: WorkerID(name: "w\(number)", incarnation: 1)),
          at: Moment(measured: .nanoseconds(nanoseconds)), [])
      }
      bytes += try compression.next(encoder.take()).count
    }
    #expect(Double(bytes) / 20_000 < 19.3)
  }

  private func start() throws -> CoordinatorStart {
    let role = RoleSampling(temperature: 0.1, maxTokens: 4)
    var arguments = TrainingArguments(learningRate: 2e-5, trained: .all, seed: UInt64.max)
    arguments.adapters = LoRAConfig()
    return CoordinatorStart(
      startedAt: 1_700_000_000_123,
      settings: RunSettings(
        run: "recorded", prompts: try PromptSet(),
        roles: Roles { _ in RoleSettings(.vicunaV1, sampling: role) },
        pretrain: arguments, finetune: arguments, kernelSet: "k"),
      revoked: ["w7"], version: "1")
  }

  @Test("round-trip the recipe, which the reader has to know")
  func recipes() throws {
    let task = ImageTask(prompt: "Which?", answer: .choice(try Choices(["a", "b"])), maxTokens: 7)
    var split = TaskSplit()
    split.validation = [TaskSplit.Item(name: "a.png", digest: digest(1))]
    let recipe = TaskRecipe(task, studentPrecision: .w8a8, split: split, priorImages: [digest(2)])
    let input = RunInput(
      recipe: recipe, teacher: digest(3), student: digest(4), hasPretraining: false,
      evaluationSets: [])
    var encoder = RecordEncoder()
    try encoder.add(.prepared(input, pool: []), at: .zero, [])
    let bytes = encoder.take()
    var decoder = RecordDecoder(recipes: [CompetitiveRecipe.self, TaskRecipe.self])
    #expect(try decoder.records(bytes) == [.event(.prepared(input, pool: []), at: .zero)])
    decoder = RecordDecoder(recipes: [CompetitiveRecipe.self])
    #expect(throws: JournalError.self) { try decoder.records(bytes) }
  }

  @Test("round-trip a start record with bit-identical settings")
  func starts() throws {
    var (encoder, decoder) = (
      try RecordEncoder(start()), RecordDecoder(recipes: [CompetitiveRecipe.self])
    )
    #expect(try decoder.records(encoder.take()) == [.start(start())])
  }
}
