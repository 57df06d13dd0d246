import ClusterFixtures
import ComdBlobStore
import ComdKernels
import ComdMessages
import ComdTransformer
import ComdWire
import Foundation
import Logging
import Testing

@testable import ComdWorkerRuntime

/// A worker's library whose cache has a small model, a valid image and an invalid one.
private struct Workshop {
  let cluster: TinyCluster
  let cache: BlobCache
  let blobs: BlobClient
  let library: ModelLibrary
  let model: Digest
  let image: Digest
  let noImage: Digest
  let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

  init(cacheBytes: Int64? = nil) throws {
    cluster = try TinyCluster(instructions: 2)
    cache = try BlobCache(path: cluster.folder + "/blobs", bytesMax: cacheBytes, log: log)
    // There is no coordinator, so only cached blobs are available.
    let nobody = try MessageClient(endpoint: "tcp://127.0.0.1:1", security: .plainForBenchmarks)
    let peering = BlobPeering(
      name: "w1", endpoint: "tcp://127.0.0.1:1", coordinator: { "" }, keys: try .generate(),
      guests: AllowList())
    let models = cluster.folder + "/models"
    try FileManager.default.createDirectory(atPath: models, withIntermediateDirectories: true)
    blobs = BlobClient(client: nobody, cache: cache, peering: peering, log: log)
    library = ModelLibrary(blobs: blobs, folder: models, loadedMax: 1)
    model = try Self.keep(cluster.folder + "/teacher", in: cache)
    image = try cache.put(file: cluster.image)
    noImage = try cache.put(Array("not an image".utf8))
  }

  /// Puts a model's folder into the cache.
  static func keep(_ folder: String, in cache: BlobCache) throws -> Digest {
    let manifest = try ModelManifest(scanning: folder)
    for file in manifest.files { _ = try cache.put(file: folder + "/" + file.path) }
    return try cache.put(manifest.canonicalBytes)
  }

  func request(_ parts: [PromptPart], stops: [String] = [], model other: Digest? = nil)
    -> GenerationRequest
  {
    GenerationRequest(
      model: other ?? model, prompt: Prompt(parts),
      sampling: Sampling(temperature: 0.5, maxTokens: 5, seed: 3, stops: stops))
  }

  func runner(memoryBytes: Int? = nil) throws -> JobRunner {
    try JobRunner(
      library: library, blobs: blobs, compute: Compute(threads: 1), memoryBytes: memoryBytes,
      folder: cluster.folder + "/engine", activity: Activity(), log: log)
  }

  func assignment(_ job: Int64, _ request: GenerationRequest) -> Assignment {
    Assignment(
      job: JobID(job), attempt: 2, address: Digest(of: request), request: .generation(request))
  }

  /// The outcomes of these requests when they run as one batch.
  func outcomes(_ requests: [GenerationRequest]) async throws -> [JobOutcome?] {
    let runner = try runner()
    var reports: [JobReport] = []
    for (place, request) in requests.enumerated() {
      let assignment = assignment(Int64(place), request)
      if let failure = await runner.use(request.served) {
        reports.append(JobReport(assignment, .failure(failure)))
      } else {
        await runner.take([assignment])
      }
    }
    reports += await runner.allReports()
    #expect(reports.count == requests.count)
    #expect(reports.allSatisfy { $0.attempt == 2 })
    return requests.enumerated().map { place, request in
      reports.first { $0.job == JobID(Int64(place)) && $0.address == Digest(of: request) }?.outcome
    }
  }
}

extension JobRunner {
  fileprivate func allReports() async -> [JobReport] {
    let (reports, continues) = await nextReports()
    return continues ? await reports + allReports() : reports
  }

  // These do not leave the actor in between, so no job can end first.

  fileprivate func takeAndDrop(_ assignments: [Assignment], dropping jobs: [JobID]) async {
    await take(assignments)
    drop(jobs)
  }

  fileprivate func take(_ assignments: [Assignment], thenUse model: ServedModel) async {
    await take(assignments)
    #expect(await use(model) == nil)
  }
}

@Suite("Running jobs")
struct JobRunnerTests {
  @Test("never loads a cached model file that is damaged, although its size is right")
  func damagedModel() async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    let weights = try Digest(ofFile: workshop.cluster.folder + "/teacher/model.safetensors")
    let file = URL(filePath: workshop.cache.folder.path(weights))
    var bytes = try Data(contentsOf: file)
    bytes[bytes.count - 1] ^= 1
    try bytes.write(to: file)

    // A client that has stopped fails at once when the file is fetched again.
    await workshop.blobs.client.close()
    await workshop.blobs.run()
    await #expect(throws: BlobTransferError.self) {
      try await workshop.library.path(of: workshop.model)
    }
    #expect(!workshop.cache.has(weights))
  }

  @Test("complete, except invalid ones, which fail with a reason and affect no other job")
  func oneBad() async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    let seen = workshop.request([.special("<s>"), .image(workshop.image), .text("red circle")])
    let blind = workshop.request([.special("<s>"), .text("how many")], stops: ["</s>"])
    let long = String(repeating: "red ", count: 300)
    let outcomes = try await workshop.outcomes([
      seen,
      workshop.request([.image(workshop.noImage), .text("red")]),
      workshop.request([.text(long)]),
      workshop.request([.special("<nowhere>"), .text("red")]),
      workshop.request([.text("red")], stops: ["<nowhere>"]),
      blind,
    ])
    for (place, request) in [(0, seen), (5, blind)] {
      guard case .success(let result) = outcomes[place] else {
        Issue.record("\(String(describing: outcomes[place]))")
        continue
      }
      #expect((1...5).contains(result.tokens.count))
      #expect(result.logprobs.count == result.tokens.count && result.logprobs[0] < 0)
      #expect(try await workshop.outcomes([request]) == [outcomes[place]])
    }
    guard case .failure(.imageUnreadable(workshop.noImage, _)) = outcomes[1] else {
      Issue.record("\(String(describing: outcomes[1]))")
      return
    }
    #expect(outcomes[2] == .failure(.promptTooLong(tokens: 300, limit: 256)))
    for outcome in outcomes[3...4] {
      guard case .failure(.modelUnusable(workshop.model, let reason)) = outcome else {
        Issue.record("\(String(describing: outcome))")
        continue
      }
      #expect(reason.contains("<nowhere>"))
    }
  }

  @Test("return a judge's scores with their distribution, and fail on invalid sampling parameters")
  func typed() async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    var requests = Array(repeating: workshop.request([.text("red")]), count: 3)
    requests[0].form = .preference(lead: "")
    (requests[1].sampling.topP, requests[2].sampling.maxTokens) = (0, 0)
    let outcomes = try await workshop.outcomes(requests)
    guard case .success(let result) = outcomes[0], case .failure = outcomes[1],
      case .failure = outcomes[2]
    else {
      Issue.record("\(outcomes)")
      return
    }
    try #require(result.choiceLogprobs.count == 2)
    let first = 1 + 9 * exp(Double(result.choiceLogprobs[0]))
    #expect(result.scores == JudgeScores(first, 11 - first))
  }

  @Test("get no report if they are dropped, and one if they are then assigned again")
  func dropping() async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    let runner = try workshop.runner()
    let jobs = ["red circle", "how many", "red"].enumerated().map { number, text in
      var request = workshop.request([.special("<s>"), .image(workshop.image), .text(text)])
      request.sampling.maxTokens = 200
      return workshop.assignment(Int64(number), request)
    }
    let alone = try await workshop.outcomes(jobs.compactMap(\.request.generation))
    #expect(await runner.use(ServedModel(workshop.model)) == nil)
    #expect(await runner.nextReports() == ([], false))
    await runner.takeAndDrop(jobs, dropping: [JobID(1), JobID(2), JobID(77)])
    await runner.take([jobs[2]])
    let reports = await runner.allReports().sorted { $0.job < $1.job }
    #expect(reports.map(\.job.number) == [0, 2] && reports.map(\.outcome) == [alone[0], alone[2]])
    #expect(reports.allSatisfy { $0.cost?.images == 1 && $0.cost?.peakBytes ?? 0 > 0 })
    // Jobs are dropped when another model is loaded.
    let student = try Workshop.keep(workshop.cluster.folder + "/student", in: workshop.cache)
    await runner.take([jobs[1]], thenUse: ServedModel(student))
    #expect(await runner.nextReports() == ([], false))
  }

  @Test("of a model that does not fit in memory fail with the memory it needs")
  func tooLarge() async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    let runner = try workshop.runner(memoryBytes: 1 << 20)
    guard case .outOfMemory(let reason) = await runner.use(ServedModel(workshop.model)) else {
      Issue.record("it was not refused")
      return
    }
    #expect(reason.contains("weights") && reason.contains("--memory"))
  }

  @Test("of a corrupt or invalid model each fail with the reason")
  func brokenModel() async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    let broken = workshop.cluster.folder + "/broken"
    try FileManager.default.createDirectory(atPath: broken, withIntermediateDirectories: true)
    try Data("{}".utf8).write(to: URL(filePath: broken + "/config.json"))
    for (model, reason) in [
      (try Workshop.keep(broken, in: workshop.cache), "config.json"),
      (workshop.noImage, "not a model manifest"),
    ] {
      let request = workshop.request([.text("red")], model: model)
      for outcome in try await workshop.outcomes([request, request]) {
        guard case .failure(.modelUnusable(model, let found)) = outcome else {
          Issue.record("\(String(describing: outcome))")
          continue
        }
        #expect(found.contains(reason))
      }
    }
  }
}

@Suite("A worker's models")
struct ModelLibraryTests {
  @Test("are loaded once, unloaded for newer ones, and then stay on disk")
  func loading() async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    let student = try Workshop.keep(workshop.cluster.folder + "/student", in: workshop.cache)
    // Mark the weights in memory, to detect whether the same instance is returned.
    let weights = try await workshop.library.model(workshop.model, for: .anything).parameters
    weights[0] = 1_234
    #expect(try await workshop.library.model(workshop.model, for: .anything).parameters[0] == 1_234)
    // Training gets a private copy, which replaces the inference copy.
    let arguments = TrainingArguments(learningRate: 0, trained: .all, seed: 0)
    let own = try await workshop.library.student(workshop.model, arguments, on: Compute())
      .parameters
    #expect(own[0] != 1_234)
    own[0] = 5_678
    #expect(
      try await workshop.library.student(workshop.model, arguments, on: Compute()).parameters[0]
        != 5_678)
    let again = try await workshop.library.model(workshop.model, for: .anything).parameters
    #expect(again[0] != 1_234 && again[0] != 5_678)
    again[0] = 1_234
    #expect(await workshop.library.onDisk == [workshop.model])
    _ = try await workshop.library.model(student, for: .anything)
    #expect(try await workshop.library.model(workshop.model, for: .anything).parameters[0] != 1_234)
    #expect(await workshop.library.onDisk == [workshop.model, student].sorted())
  }

  @Test(
    "are quantized for training in w8a8 only if their language model is frozen",
    .enabled(if: (try? Compute())?.canReadQuantized == true, "OpenBLAS computes only in f32"),
    arguments: [(Trainable.projector, true), (.projectorAndLanguage, false)])
  func quantizing(trained: Trainable, isQuantized: Bool) async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    let arguments = TrainingArguments(learningRate: 0, trained: trained, seed: 0, precision: .w8a8)
    let model = try await workshop.library.student(workshop.model, arguments, on: Compute())
    #expect((model.parameters.count < ParameterLayout(model.config).count) == isQuantized)
  }
}

@Suite("A worker's models", .timeLimit(.minutes(20)))
struct ModelsInUseTests {
  @Test("stay on disk while in use, whatever else is fetched, and are evicted afterwards")
  func inUse() async throws {
    let bytes = try {
      let workshop = try Workshop()
      defer { workshop.cluster.remove() }
      return try workshop.cache.folder.contents().reduce(0) { $0 + $1.size }
    }()
    // Room for the model in use, the next model, and some short-lived blobs.
    let workshop = try Workshop(cacheBytes: 3 * bytes)
    defer { workshop.cluster.remove() }
    _ = try await workshop.library.path(of: workshop.model)
    #expect(await workshop.library.onDisk == [workshop.model])
    // Blobs that are used once cycle through the rest of the cache.
    for number in 0..<10 {
      _ = try workshop.cache.put(Array(repeating: UInt8(number), count: Int(bytes / 2)))
    }
    #expect(await workshop.library.onDisk == [workshop.model])
    let other = try Workshop.keep(workshop.cluster.folder + "/student", in: workshop.cache)
    _ = try await workshop.library.path(of: other)
    for number in 10..<20 {
      _ = try workshop.cache.put(Array(repeating: UInt8(number), count: Int(bytes / 2)))
    }
    #expect(await workshop.library.onDisk == [other])
  }
}
