import BlobStore
import ChatServer
import ChatTemplates
import CoordinatorRuntime
import Distillation
import Domain
import Endpoints
import Executors
import Formats
import Foundation
import Logging
import Kernels
import Locks
import Settings
import Tasks
import Transformer

/// An image that a task is asked about. A file is read only when its turn has come.
struct InputImage: Sendable {
  enum Content {
    case file(String)
    case bytes([UInt8])
  }

  /// For messages.
  var name: String
  var content: Content

  /// - Throws: `Unanswered`.
  func bytes() throws -> [UInt8] {
    switch content {
    case .bytes(let bytes): return bytes
    case .file(let path):
      guard let data = FileManager.default.contents(atPath: path) else {
        throw Unanswered.image("\(path): it cannot be read any more")
      }
      return [UInt8](data)
    }
  }
}

/// A model that answers a task: in this process, at an endpoint, or on a cluster.
actor TaskModel {
  /// - Throws: `Unanswered` if only this image gets no reply.
  typealias Generate = @Sendable (InputImage) async throws -> GenerationResult

  nonisolated let task: ImageTask
  private let generate: Generate
  private let calibrates: Bool
  private var calibration: Task<[Double]?, any Error>?
  /// The result of the calibration, once there is one.
  private var measured: [Double]??
  /// The requests that wait for the calibration. It is cancelled only when all of them are.
  private let waiting = Mutex<Set<UUID>>([])

  /// - Parameter calibrates: whether to measure the model's prior, if the task has choices.
  init(_ task: ImageTask, calibrates: Bool, _ generate: @escaping Generate) {
    (self.task, self.calibrates, self.generate) = (task, calibrates, generate)
  }

  /// - Throws: `Unanswered`, also for a reply that is not of the task's type.
  func answer(_ image: InputImage) async throws -> (answer: TaskAnswer, reply: GenerationResult) {
    let prior = try await prior()
    let reply = try await generate(image)
    guard let answer = task.answer(in: reply, prior: prior) else {
      let text = String(reply.text.prefix(100)).debugDescription
      throw Unanswered.server("\(image.name): the reply \(text) is not a valid answer")
    }
    return (answer, reply)
  }

  /// The model's bias toward each choice, measured when it is first needed.
  func prior() async throws -> [Double]? {
    guard calibrates, let choices = task.choices else { return nil }
    if let measured { return measured }
    let request = UUID()
    waiting.withLock { _ = $0.insert(request) }
    defer { waiting.withLock { _ = $0.remove(request) } }
    if calibration?.isCancelled == true { calibration = nil }
    let running =
      calibration ?? Task { [generate] in try await measurePrior(of: choices, generate) }
    calibration = running
    do {
      let prior = try await withTaskCancellationHandler {
        try await running.value
      } onCancel: {
        waiting.withLock {
          $0.remove(request)
          if $0.isEmpty { running.cancel() }
        }
      }
      measured = .some(prior)
      return prior
    } catch {
      if calibration == running { calibration = nil }
      throw error
    }
  }
}

private func measurePrior(of choices: Choices, _ generate: @escaping TaskModel.Generate)
  async throws
  -> [Double]?
{
  let progress = Progress("calibrating", unit: "images", total: priorImageCount)
  var logprobs = [[Float]](repeating: [], count: priorImageCount)
  try await withThrowingTaskGroup(of: (Int, [Float]).self) { group in
    for number in logprobs.indices {
      group.addTask {
        let png = priorImage(number).png()
        let image = InputImage(name: "a calibration image", content: .bytes(png))
        do {
          return (number, try await generate(image).choiceLogprobs)
        } catch let problem as Unanswered {
          log("comd: no answer about \(problem)", .warning)
          return (number, [])
        }
      }
    }
    var done = 0
    for try await (number, row) in group {
      (logprobs[number], done) = (row, done + 1)
      progress.update(done)
    }
  }
  progress.finish(priorImageCount)
  let prior = choices.prior(from: logprobs)
  if prior == nil {
    log(
      "comd: the endpoint does not give the probability of every choice, so its answers are taken "
        + "as they are, without calibration", .warning)
  }
  return prior
}

// MARK: - In this process

extension ChatEngine {
  /// Loads a model. Nothing is answered unless `run` is running.
  ///
  /// - Parameter compute: shared with another model, so that they take turns on the cores.
  static func load(
    _ path: String, _ template: ChatTemplate, _ precision: Precision, on compute: Compute
  ) throws -> ChatEngine {
    let limits = try ModelOutline(path, precision)
      .fitting(GenerationLimits(), into: availableMemoryBytes(), on: compute)
    return try ChatEngine(
      Model.load(path, for: .generation(precision, on: compute)), template: template,
      compute: compute, limits: limits)
  }

  nonisolated func generate(_ prompt: TaskPrompt) -> TaskModel.Generate {
    { image in
      do {
        return try await self.answer(
          about: image.name, { prompt.request(about: $0, to: .unnamedModel) }, load: image.bytes)
      } catch let error as FormatError {
        throw Unanswered.image("\(error)")
      } catch InputError.tooLong {
        throw Unanswered.image("\(image.name): \(Unanswered.tooLong)")
      }
    }
  }
}

extension Digest {
  /// Stands for the model of a request that is not stored or scheduled.
  static let unnamedModel = Digest(words: (0, 0, 0, 0))
}

// MARK: - On a cluster

extension PredictionCluster {
  nonisolated func generate(_ prompt: TaskPrompt) -> TaskModel.Generate {
    { image in
      let digest: Digest
      var files: [Digest: String] = [:]
      switch image.content {
      case .bytes(let bytes): digest = try self.put(image: bytes)
      case .file(let path):
        guard let hashed = try? Digest(ofFile: path) else {
          throw Unanswered.image("\(path): it cannot be read any more")
        }
        (digest, files) = (hashed, [hashed: path])
      }
      let request = prompt.request(about: digest, to: self.model)
      return try await self.answer(request, files: files).result(about: image)
    }
  }
}

extension JobOutcome {
  fileprivate func result(about image: InputImage) throws(Unanswered) -> GenerationResult {
    switch self {
    case .success(let result): return result
    case .failure(.imageUnreadable(let digest, let reason)):
      throw .image(
        reason.contains(digest.hex)
          ? reason.replacing(digest.hex, with: image.name) : "\(image.name): \(reason)")
    case .failure(let failure): throw .server("\(image.name): \(failure)")
    case .fineTuned: preconditionFailure("a generation request admits no student")
    }
  }
}

// MARK: - At an endpoint

/// An endpoint that is asked about images that belong to no run.
final class TaskEndpoint: Sendable {
  /// It has no connection, fails, or does not respond.
  struct Away: Error, CustomStringConvertible { var description: String }

  /// The images of the requests in flight, and how many requests have each.
  private final class Images: Sendable {
    let held = Mutex<[Digest: (image: InputImage, uses: Int)]>([:])
  }

  let client: ChatClient
  private let images = Images()
  private let counted = Mutex(TokenUsage())
  var usage: TokenUsage { counted.withLock { $0 } }

  /// - Parameter retriesMax: see `ChatClient`.
  init(_ settings: EndpointSettings, retriesMax: Int = .max) throws {
    client = try settings.client(retriesMax: retriesMax) { [images] digest in
      try images.held.withLock { $0[digest]?.image }?.bytes() ?? []
    }
  }

  /// - Parameter waits: whether a request outlasts an outage; otherwise it throws `Away`.
  func generate(_ prompt: TaskPrompt, waits: Bool) -> TaskModel.Generate {
    { [self] image in
      let bytes = try image.bytes()
      do { _ = try Image.decode(bytes, name: image.name) } catch {
        throw Unanswered.image("\(error)")
      }
      let digest = Digest(hashing: bytes)
      images.held.withLock { $0[digest] = (image, ($0[digest]?.uses ?? 0) + 1) }
      defer {
        images.held.withLock {
          $0[digest]?.uses -= 1
          if $0[digest]?.uses == 0 { $0[digest] = nil }
        }
      }
      let request = prompt.request(about: digest, to: .unnamedModel)
      let (outcome, usage) =
        waits
        ? try await client.answer(request)
        : try await race(
          { try await self.client.answer(request) }, { throw try await self.outage() })
      counted.withLock { $0 += usage }
      return try outcome.result(about: image)
    }
  }

  /// Returns when the endpoint is found to be away.
  private func outage() async throws -> Away {
    // After an outage, the probe that shows whether it is over needs time.
    if await client.trouble != nil { try await Task.sleep(for: .seconds(5)) }
    var (answers, since) = (await client.answers, ContinuousClock.now)
    while true {
      if let trouble = await client.trouble {
        return Away(description: trouble.replacing("; retrying", with: ""))
      }
      if case let now = await client.answers, now != answers { (answers, since) = (now, .now) }
      if .now - since > .seconds(60) {
        return Away(description: "\(client.address) has not responded for a minute")
      }
      try await Task.sleep(for: .milliseconds(200))
    }
  }

  /// Checks the URL, the key and the model name, then logs outages until it is cancelled.
  func watch() async throws {
    switch await client.check(within: .seconds(60)) {
    case .denied(let reason), .away(let reason): throw CommandError.failed(reason)
    case .answer, .refused, .unusable, .busy, .trouble: break
    }
    var trouble: String?
    while true {
      try await Task.sleep(for: .seconds(1))
      let now = await client.trouble
      if now != trouble { log("comd: \(now ?? "the endpoint is responding again")", .warning) }
      trouble = now
    }
  }
}

/// The endpoint of a fallback teacher. If it is away at the start, it is asked for the name of its
/// model when it is back. That request blocks, so the actor has its own thread.
actor FallbackEndpoint {
  private let executor = ThreadExecutor(label: "fallback endpoint")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private let connect: @Sendable () throws -> TaskModel.Generate
  private var connected: TaskModel.Generate?
  /// The requests that have waited for a failed attempt share its result.
  private var failure: (until: ContinuousClock.Instant, reason: TaskEndpoint.Away)?

  /// - Throws: `CommandError` or `KeyError` for a problem that waiting does not solve.
  init(_ url: String, _ options: EndpointOptions, prompt: TaskPrompt) throws {
    let endpoint = try TeacherEndpoint(url: url, key: options.teacherApiKey)
    connect = { [named = options.teacherModel] in
      let model = try named ?? endpoint.servedModel(mayBeAway: true)
      return try TaskEndpoint(EndpointSettings(endpoint, model: model))
        .generate(prompt, waits: false)
    }
    do { connected = try connect() } catch let reason as TaskEndpoint.Away {
      log("comd: starting without the teacher: \(reason)", .warning)
    }
  }

  /// It throws `TaskEndpoint.Away` instead of waiting for the endpoint.
  nonisolated var generate: TaskModel.Generate { { try await self.connection()($0) } }

  private func connection() throws -> TaskModel.Generate {
    if let connected { return connected }
    if let failure, .now < failure.until { throw failure.reason }
    do {
      let generate = try connect()
      connected = generate
      return generate
    } catch {
      let reason = TaskEndpoint.Away(description: "\(error)")
      failure = (.now + .seconds(5), reason)
      throw reason
    }
  }
}

extension EndpointSettings {
  init(_ url: String, _ options: EndpointOptions) throws {
    let endpoint = try TeacherEndpoint(url: url, key: options.teacherApiKey)
    self.init(endpoint, model: try options.teacherModel ?? endpoint.servedModel())
  }

  fileprivate init(_ endpoint: TeacherEndpoint, model: String) {
    self.init(url: endpoint.url, model: model, key: endpoint.key.flatMap(KeySource.init(written:)))
  }
}
