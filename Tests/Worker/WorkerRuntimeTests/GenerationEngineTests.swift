import ClusterFixtures
import Domain
import Foundation
import BlobStore
import Kernels
import Logging
import Testing
import Transformer
import Transport

@testable import WorkerRuntime

/// A worker's library whose cache has a small model, a valid image and an invalid one.
private struct Workshop {
  let cluster: TinyCluster
  let cache: BlobCache
  let library: ModelLibrary
  let model: Digest
  let image: Digest
  let noImage: Digest

  init(cacheBytes: Int64? = nil) throws {
    cluster = try TinyCluster(instructions: 2)
    let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    cache = try BlobCache(path: cluster.folder + "/blobs", bytesMax: cacheBytes, log: log)
    // There is no coordinator, so only cached blobs are available.
    let nobody = try MessageClient(endpoint: "tcp://127.0.0.1:1", security: .plainForBenchmarks)
    let peering = BlobPeering(
      name: "w1", endpoint: "tcp://127.0.0.1:1", coordinator: { "" }, keys: try .generate(),
      guests: AllowList())
    let models = cluster.folder + "/models"
    try FileManager.default.createDirectory(atPath: models, withIntermediateDirectories: true)
    library = ModelLibrary(
      blobs: BlobClient(client: nobody, cache: cache, peering: peering, log: log), cache: cache,
      folder: models, loadedMax: 1)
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

  func engine() throws -> GenerationEngine {
    GenerationEngine(library: library, compute: try Compute(threads: 1))
  }

  func assignment(_ job: Int64, _ request: GenerationRequest) -> Assignment {
    Assignment(
      job: JobID(job), attempt: 2, address: Digest(of: request), request: .generation(request))
  }

  /// The outcomes of these requests when they run as one batch.
  func outcomes(_ requests: [GenerationRequest]) async throws -> [JobOutcome?] {
    let engine = try engine()
    var reports: [JobReport] = []
    for (place, request) in requests.enumerated() {
      let assignment = assignment(Int64(place), request)
      if let failure = await engine.use(request.served) {
        reports.append(JobReport(assignment, .failure(failure)))
      } else {
        reports += await engine.take([assignment])
      }
    }
    while true {
      let (ended, continues) = await engine.step()
      reports += ended
      if !continues { break }
    }
    #expect(reports.count == requests.count)
    #expect(reports.allSatisfy { $0.attempt == 2 })
    return requests.enumerated().map { place, request in
      reports.first { $0.job == JobID(Int64(place)) && $0.address == Digest(of: request) }?.outcome
    }
  }
}

@Suite("Running jobs")
struct GenerationEngineTests {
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

  @Test("that are submitted together start together, even if steps run meanwhile")
  func together() async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    let engine = try workshop.engine()
    var requests: [GenerationRequest] = []
    for text in ["red", "how many", "red circle", "how many red", "circle", "many red"] {
      var request = workshop.request([.special("<s>"), .image(workshop.image), .text(text)])
      request.sampling.maxTokens = 1
      // Without an image, they share no prefix that one of them would wait for.
      request.prompt.parts.remove(at: 1)
      requests.append(request)
    }
    #expect(await engine.use(ServedModel(workshop.model)) == nil)
    let count = requests.count
    let stepping = Task {
      var ended: [Int] = []
      while ended.reduce(0, +) < count {
        try Task.checkCancellation()
        let reports = await engine.step().reports
        if !reports.isEmpty { ended.append(reports.count) }
      }
      return ended
    }
    let assignments = requests.enumerated().map { workshop.assignment(Int64($0), $1) }
    #expect(await engine.take(assignments).isEmpty)
    #expect(try await stepping.value == [count])
  }

  @Test("join and leave the batch at any token; a dropped job gets no report")
  func joining() async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    let engine = try workshop.engine()
    func request(_ text: String, maxTokens: Int) -> GenerationRequest {
      var request = workshop.request([.special("<s>"), .image(workshop.image), .text(text)])
      request.sampling.maxTokens = maxTokens
      return request
    }
    let requests = [
      request("red circle", maxTokens: 9), request("how many", maxTokens: 4),
      request("red", maxTokens: 30), request("how many red", maxTokens: 2),
    ]
    let alone = try await workshop.outcomes(requests)
    #expect(await engine.use(ServedModel(workshop.model)) == nil)
    #expect(await engine.step() == ([], false))
    var ended: [Int64: JobOutcome] = [:]
    for step in 0..<40 {
      if step < 3 {
        let assignment = workshop.assignment(Int64(step), requests[step])
        #expect(await engine.take([assignment]).isEmpty)
      }
      // Job 2 is cancelled while running, and then assigned again.
      if step == 5 { await engine.drop([JobID(2), JobID(77)]) }
      if step == 6 {
        #expect(await engine.take([workshop.assignment(3, requests[3])]).isEmpty)
        #expect(await engine.take([workshop.assignment(2, requests[2])]).isEmpty)
      }
      let (reports, continues) = await engine.step()
      for report in reports { ended[report.job.number] = report.outcome }
      if step == 5 { #expect(ended.keys.sorted() == [1]) }
      if !continues { break }
    }
    #expect((0..<4).map { ended[$0] } == alone)
    // A dropped job is not computed any further.
    #expect(await engine.take([workshop.assignment(5, requests[2])]).isEmpty)
    #expect(await engine.step() == ([], true))
    await engine.drop([JobID(5)])
    #expect(await engine.step() == ([], false))
    // Jobs are dropped when another model is loaded.
    #expect(await engine.take([workshop.assignment(4, requests[2])]).isEmpty)
    let student = try Workshop.keep(workshop.cluster.folder + "/student", in: workshop.cache)
    #expect(await engine.use(ServedModel(student)) == nil)
    #expect(await engine.step() == ([], false))
  }

  @Test("of a model that does not fit in memory fail with the memory it needs")
  func tooLarge() async throws {
    let workshop = try Workshop()
    defer { workshop.cluster.remove() }
    let engine = GenerationEngine(
      library: workshop.library, compute: try Compute(), memoryBytes: 1 << 20)
    guard case .outOfMemory(let reason) = await engine.use(ServedModel(workshop.model)) else {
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
    let own = try await workshop.library.student(workshop.model, arguments).parameters
    #expect(own[0] != 1_234)
    own[0] = 5_678
    #expect(try await workshop.library.student(workshop.model, arguments).parameters[0] != 5_678)
    let again = try await workshop.library.model(workshop.model, for: .anything).parameters
    #expect(again[0] != 1_234 && again[0] != 5_678)
    again[0] = 1_234
    #expect(await workshop.library.onDisk == [workshop.model])
    _ = try await workshop.library.model(student, for: .anything)
    #expect(try await workshop.library.model(workshop.model, for: .anything).parameters[0] != 1_234)
    #expect(await workshop.library.onDisk == [workshop.model, student].sorted())
  }
}

@Suite("A worker's models", .timeLimit(.minutes(5)))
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
