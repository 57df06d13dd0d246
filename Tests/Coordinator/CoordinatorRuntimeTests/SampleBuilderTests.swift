import ClusterFixtures
import CoordinatorCore
import Datasets
import Distillation
import Domain
import Foundation
import BlobStore
import Logging
import PromptEncoding
import RecipeFiles
import Settings
import Store
import Testing
import WireFormat

@testable import CoordinatorRuntime
@testable import Tasks

private func samplesBuilder(
  _ settings: ClusterSettings, in path: String, _ store: RunStore, _ said: SaidLines
) throws -> SampleBuilder {
  let preparation = try Preparation(
    settings, io: settings.recipeIO, store: store,
    fileDigests: FileDigestCache(path: RunFolder(path: path).fileDigests, blobs: store.blobs),
    log: Logger(label: "test") { _ in said.handler })
  let student = settings.models.student
  return SampleBuilder(preparation, student: try CheckedModel(student.path, student.chatTemplate))
}

private func runInput(_ recipe: any Recipe = CompetitiveRecipe()) -> RunInput {
  let model = Digest(hashing: [1])
  return RunInput(
    recipe: recipe, teacher: model, student: model, hasPretraining: false, evaluationSets: [])
}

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
    var settings = try ClusterSettings.load(file: cluster.config)
    settings.data.captions = nil
    settings.data.conversations = file
    settings.reading.badRecords = badRecords
    let folder = cluster.folder + "/run"
    let store = try RunStore(folder: folder)
    defer { store.close() }
    let builder = try samplesBuilder(settings, in: folder, store, SaidLines())
    var material = try builder.pretrainingMaterial()
    return (try builder.samples(from: &material), material.skipped)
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
  /// The student's training data for these teacher replies.
  private func trainedOn(
    _ replies: [(String, StopReason)], by engine: EngineSettings? = nil,
    filters: FilterSettings = FilterSettings()
  ) throws -> (answers: [String], said: [String], truncated: String?) {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    var settings = try ClusterSettings.load(file: cluster.config)
    (settings.engine, settings.filters) = (engine, filters)
    let folder = cluster.folder + "/run"
    let store = try RunStore(folder: folder)
    defer { store.close() }
    for (place, (text, stop)) in replies.enumerated() {
      try store.answer(place + 1, text, stop)
    }
    let said = SaidLines()
    let samples = try samplesBuilder(settings, in: folder, store, said).samples(
      of: TrainingID(iteration: 1), runInput())
    let answers = samples.map { sample in
      sample.parts.filter(\.trained).map { part in
        if case .text(let text) = part.part { text } else { "." }
      }.joined()
    }
    return (answers, said.lines, try store.fact(Fact.answersTruncated(iteration: 1)))
  }

  @Test("cover all iterations in the inference format, or follow the paper")
  func rounds() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    var settings = try ClusterSettings.load(file: cluster.config)
    let store = try RunStore(folder: cluster.folder + "/run")
    defer { store.close() }
    func samples(_ trainOn: TrainingScope, _ format: SampleFormat) throws -> [TrainingSample] {
      (settings.trainOn, settings.samples) = (trainOn, format)
      let builder = try samplesBuilder(settings, in: cluster.folder + "/run", store, SaidLines())
      let image = try builder.reader.fileDigests.digest(ofFile: cluster.image)
      if try store.tuningPool(iteration: 1).isEmpty {
        for (place, iteration) in [1, 1, 2].enumerated() {
          try store.answer(place + 1, "two", .stopToken, about: [image], iteration: iteration)
        }
      }
      return try builder.samples(of: TrainingID(iteration: 2), runInput())
    }
    #expect(try samples(.all, .singleTurn).map(\.branches.count) == [3])
    #expect(try samples(.new, .singleTurn).map(\.branches.count) == [0])
    let sample = try #require(try samples(.all, .multiTurn).first)
    #expect(sample.branches.isEmpty && sample.parts.count { $0.part == .text("two") } == 3)
  }

  @Test("of a task with choices carry the teacher's class probabilities to a classifier")
  func classProbabilities() throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let store = try RunStore(folder: cluster.folder + "/run")
    defer { store.close() }
    let builder = try samplesBuilder(
      ClusterSettings.load(file: cluster.config), in: cluster.folder + "/run", store, SaidLines())
    let image = try builder.reader.fileDigests.digest(ofFile: cluster.image)
    try store.answer(1, "", .stopToken, about: [image], choiceLogprobs: [-9999, -1, -1])
    let task = ImageTask(prompt: "how many", answer: .choice(try Choices(["one", "two", "three"])))
    let recipe = TaskRecipe(task, studentPrecision: .f32, split: TaskSplit(), priorImages: [])
    let examples = try builder.examples(for: TrainingID(iteration: 1), runInput(recipe))
    #expect(examples.map(\.probabilities) == [[0, 0.5, 0.5]] && examples.map(\.answer) == ["two"])
  }

  private let replies: [(String, StopReason)] = [
    ("<think>red</think>two", .stopToken), ("two blue red", .maxTokens), (" \n", .stopToken),
    ("<think>two", .maxTokens), ("two", .stopToken),
  ]

  @Test("omit reasoning; truncated answers have no end token, and are counted")
  func ends() throws {
    let (answers, said, truncated) = try trainedOn(replies)
    #expect(answers.sorted() == ["two blue", "two.", "two."])
    #expect(said.contains { $0.hasPrefix("1 of the teacher's 3 answers were truncated") })
    #expect(said.contains { $0.contains("2 of 5 records skipped") } && truncated == "1")
  }

  @Test("are only complete answers with an external trainer")
  func outside() throws {
    let engine = EngineSettings(train: "train")
    let (answers, said, truncated) = try trainedOn(replies, by: engine)
    #expect(answers == ["two.", "two."] && truncated == nil)
    #expect(said.contains { $0.contains("3 of 5 records skipped") })
  }

  private func filtered(by command: String) throws -> (answers: [String], said: [String]) {
    var filters = FilterSettings()
    filters.command = command
    let loop = String(repeating: "red ", count: 30)
    let found = try trainedOn(
      ["red", loop, "two", "blue"].map { ($0, .stopToken) }, filters: filters)
    return (found.answers.sorted(), found.said)
  }

  @Test("pass the built-in filters and then the user's command, which says why it rejects one")
  func command() throws {
    let (answers, said) = try filtered(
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
  func brokenCommand(command: String, reason: String) {
    let error = #expect(throws: FilterCommandError.self) { try filtered(by: command) }
    #expect(error?.description.contains(reason) == true, "\(error?.description ?? "")")
  }
}

extension RunStore {
  /// Stores an instruction with the teacher's reply, as a run does.
  fileprivate func answer(
    _ number: Int, _ text: String, _ stop: StopReason, about images: [Digest] = [],
    iteration: Int = 1, choiceLogprobs: [Float] = []
  ) throws {
    let worker = WorkerID(name: "w", incarnation: 1)
    let id = InstructionID(Int64(number))
    let request = GenerationRequest(
      model: Digest(hashing: [1]), prompt: Prompt([.text("how many \(number)")]),
      sampling: Sampling(temperature: 0, maxTokens: 8, seed: 0))
    let job = Job(
      id: JobID(Int64(number)), purpose: .teacherAnswer(id), address: Digest(of: request),
      request: .generation(request))
    let result = GenerationResult(
      text: text, tokens: [], stop: stop, promptTokens: 3, choiceLogprobs: choiceLogprobs)
    let instruction = Instruction(
      id: id, images: images, text: "how many", type: .conversation,
      lineage: .imported(record: "\(number)", turn: 0))
    try commit([
      .instructionsAdded([instruction], iteration: iteration), .jobsCreated([job]),
      .leased(job.id, attempt: 1, to: worker),
      .accepted(
        JobReport(job: job.id, attempt: 1, address: job.address, outcome: .success(result)),
        from: worker),
    ])
  }
}
