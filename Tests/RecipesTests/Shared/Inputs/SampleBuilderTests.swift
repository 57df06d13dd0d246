import ClusterFixtures
import ComdBackends
import ComdBlobStore
import ComdCoordinatorCore
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdStore
import ComdWire
import Foundation
import Logging
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdSharedSteps

@Suite("The pretraining samples")
struct SampleBuilderTests {
  /// The samples from conversations with these turn counts, for a 256-token context.
  private func samples(
    turns: [Int], badRecords: Double = 0.01
  ) throws -> (samples: [TrainingSample], skipped: SkippedRecords) {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let conversations = turns.map { count in
      // The first turn differs from the later ones.
      let said = (0..<count).map { turn in
        #"{"from": "human", "value": "how many \#(turn == 0 ? "red" : "blue")"}, "#
          + #"{"from": "gpt", "value": "two"}"#
      }
      return #"{"conversations": ["# + said.joined(separator: ",") + "]}"
    }
    let file = cluster.folder + "/conversations.json"
    try Data("[\(conversations.joined(separator: ",\n"))]".utf8).write(to: URL(filePath: file))
    var settings = try RunSettings.load(file: cluster.config)
    settings.data.captions = nil
    settings.data.conversations = file
    settings.reading.badRecords = badRecords
    let preparation = try Preparation(settings, in: cluster.folder + "/run")
    defer { preparation.store.close() }
    let student = settings.models.student
    let builder = SampleBuilder(
      preparation, student: try CheckedModel(student.path, student.chatTemplate))
    var skips = SkipReport(.pretraining)
    let drafts = try builder.pretrainingDrafts(&skips)
    return (try builder.samples(from: drafts, &skips), skips.skipped)
  }

  @Test("are the first turns of a conversation that exceeds the context")
  func long() throws {
    let whole = try samples(turns: [1, 2]).samples
    let (samples, skipped) = try samples(turns: [1, 200, 2])
    #expect(samples.count == 3 && skipped.count == 0)
    #expect(samples[0] == whole[0] && samples[2] == whole[1])
    #expect(samples[1].parts.starts(with: whole[0].parts.dropLast()))
    #expect(samples[1].parts.count > samples[2].parts.count)
  }

  @Test("keep as many turns as fit, however many more there are")
  func mostTurns() throws {
    let sizes = try samples(turns: Array(1...60)).samples.map(\.parts.count)
    let most = try #require(sizes.last)
    let growing = sizes.prefix { $0 < most }
    #expect(Set(growing).count == growing.count && (2..<59).contains(growing.count))
    #expect(sizes.dropFirst(growing.count).allSatisfy { $0 == most })
  }

  @Test("abort the run with a reason if there are none")
  func none() throws {
    #expect {
      try samples(turns: [0])
    } throws: { error in
      "\(error)".contains("pretraining: none of 1 records")
    }
  }
}

@Suite("The fine-tuning samples")
struct FineTuningSamplesTests {
  /// The samples of a finished run's last training run.
  private func samples(of run: MemoryRun) throws -> [TrainingSample] {
    let plan = try #require(run.events.plans.last)
    return try decodeTrainingSamples(run.store().blobs.read(plan.dataset))
  }

  /// The student's training data for these teacher replies.
  private func trainedOn(
    _ replies: [(String, StopReason)], by engine: EngineSettings? = nil,
    filters: FilterSettings = FilterSettings()
  ) async throws -> (answers: [String], said: [String], truncated: Int?) {
    let run = try MemoryRun(TinyInputs(instructions: replies.count))
    run.settings.engine = engine
    run.settings.filters = filters
    run.workers.reply = { job in
      guard job.role == .teacher else { return job.plausibleResult }
      let (text, stop) = replies[job.label.index - 1]
      return GenerationResult(text: text, tokens: [], stop: stop, promptTokens: 3)
    }
    let outcome = try await run.finish()
    let answers = try samples(of: run).map { sample in
      sample.parts.filter(\.trained).map { part in
        if case .text(let text) = part.part { text } else { "." }
      }.joined()
    }
    return (answers, run.said.lines, outcome.iterations[0].fineTuning?.answersTruncated)
  }

  @Test("cover all iterations in the inference format, or follow the paper")
  func rounds() async throws {
    func samples(_ method: String) async throws -> (samples: [TrainingSample], pools: [Int]) {
      let inputs = try TinyInputs(instructions: 1, method: "scores: agreement, " + method)
      let run = try MemoryRun(inputs, Workers { $0.role == .teacher ? "two" : $0.distinctText })
      run.settings.method.minNewInstructions = 100
      let outcome = try await run.finish()
      return (try self.samples(of: run), outcome.tuningPools.map(\.count))
    }
    // All instructions are about one image.
    let (standard, pools) = try await samples("iterations: 3")
    #expect(pools.count == 3 && standard.flatMap(\.branches).count == pools.reduce(0, +))
    let paper = try await samples("iterations: 3, preset: paper").samples
    #expect(paper.map(\.branches.count) == [0])
    #expect(paper.map { $0.parts.count { $0.part == .text("two") } } == [2])
  }

  private let replies: [(String, StopReason)] = [
    ("<think>red</think>two", .stopToken), ("two blue red", .maxTokens), (" \n", .stopToken),
    ("<think>two", .maxTokens), ("two", .stopToken),
  ]

  @Test("omit reasoning; truncated answers have no end token, and are counted")
  func ends() async throws {
    let (answers, said, truncated) = try await trainedOn(replies)
    #expect(answers.sorted() == ["two blue", "two.", "two."])
    #expect(said.contains { $0.hasPrefix("1 of the teacher's 3 answers were truncated") })
    #expect(said.contains { $0.contains("2 of 5 records skipped") } && truncated == 1)
  }

  @Test("are only complete answers with an external trainer")
  func outside() async throws {
    let engine = EngineSettings(train: "train")
    let (answers, said, truncated) = try await trainedOn(replies, by: engine)
    #expect(answers == ["two.", "two."] && truncated == nil)
    #expect(said.contains { $0.contains("3 of 5 records skipped") })
  }

  private func filtered(by command: String) async throws -> (answers: [String], said: [String]) {
    var filters = FilterSettings()
    filters.command = command
    let loop = String(repeating: "red ", count: 30)
    let found = try await trainedOn(
      ["red", loop, "two", "blue"].map { ($0, .stopToken) }, filters: filters)
    return (found.answers.sorted(), found.said)
  }

  @Test("pass the built-in filters and then the user's command, which says why it rejects one")
  func command() async throws {
    let (answers, said) = try await filtered(
      by: #"""
        sed -E 's/.*"answer":"([a-z]*)","id":([0-9]+).*/{"id":\2,"keep":\1,"reason":"a color"}/
          s/:(red|blue),/:false,/; s/:two,/:true,/' | sort -r
        """#)
    #expect(answers == ["two."])
    #expect(said.count { $0.contains("`filters.repetition`") } == 1)
    #expect(said.count { $0.contains("`filters.command`") && $0.contains("a color") } == 2)
  }

  @Test(
    "are not built if the filter command fails, and the error says how",
    arguments: [
      ("exit 3", "exit code 3"), ("true", "0 lines for 3 answers"), ("echo yes", "invalid: yes"),
      (#"yes '{"id": 1, "keep": true}'"#, "repeated id 1"), ("cat /dev/zero", "exceeds"),
    ])
  func brokenCommand(command: String, reason: String) async {
    let error = await #expect(throws: FilterCommandError.self) { try await filtered(by: command) }
    #expect(error?.description.contains(reason) == true, "\(error?.description ?? "")")
  }
}
