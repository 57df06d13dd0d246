import ComdBlobStore
import ComdChat
import ComdFormats
import ComdMessages
import ComdPlatform
import ComdTaskRules
import Foundation

/// A model that answers a task, on any backend.
actor TaskModel {
  /// A request about one image, and what came of it.
  struct Attempt: Sendable {
    var request: GenerationRequest
    var reply: GenerationResult
    /// Nil if the reply is not of the task's type.
    var answer: TaskAnswer?
  }

  private enum Prior {
    case unknown
    case measuring(Task<[Double]?, any Error>)
    /// The value is nil if the model has not given the probabilities of the choices.
    case measured([Double]?)
  }

  nonisolated let task: ImageTask
  nonisolated let backend: any Backend
  private let prompt: TaskPrompt
  private let identity: Digest
  private let calibrates: Bool
  private let reporter: Reporter
  private var priorState = Prior.unknown
  private var hasWarned = false
  /// The requests that wait for the measurement. It is cancelled only when all of them are.
  private let waiting = Mutex<Set<UUID>>([])

  /// - Parameters:
  ///   - identity: of the model, in requests.
  ///   - calibrates: whether to measure the model's prior, if the task has choices.
  init(
    _ task: ImageTask, _ prompt: TaskPrompt, identity: Digest, on backend: any Backend,
    calibrates: Bool, _ reporter: Reporter
  ) {
    self.task = task
    self.prompt = prompt
    self.identity = identity
    self.backend = backend
    self.calibrates = calibrates
    self.reporter = reporter
  }

  /// - Throws: `ComdError.unanswered`, also for a reply that is not of the task's type.
  nonisolated func answer(_ image: InputImage) async throws -> (
    answer: TaskAnswer, reply: GenerationResult
  ) {
    let attempt = try await attempt(image)
    return (try attempt.validAnswer(about: image), attempt.reply)
  }

  /// Like `answer`, but the answer is nil if the reply is not of the task's type.
  nonisolated func attempt(_ image: InputImage) async throws -> Attempt {
    let request = request(about: image)
    let reply = try await send(request, about: image)
    // Without probabilities there is nothing to correct, and calibration would be paid for in vain.
    let prior = reply.choiceLogprobs.isEmpty ? nil : try await prior()
    let answer = task.answer(in: reply, prior: prior)
    if answer != nil, reply.choiceLogprobs.isEmpty { await warnOfMissingProbabilities() }
    return Attempt(request: request, reply: reply, answer: answer)
  }

  /// Measures a local model's bias, so that its progress is not mixed with that of the answers.
  func prepare() async throws { if prompt.template != .messages { _ = try await prior() } }

  private func warnOfMissingProbabilities() {
    guard calibrates, task.choices != nil, !hasWarned else { return }
    hasWarned = true
    reporter.info(
      """
      the endpoint does not return logprobs for every choice, so comd uses its answers without \
      calibration
      """)
  }

  /// The model's bias toward each choice, measured when it is first needed.
  private func prior() async throws -> [Double]? {
    guard calibrates, let choices = task.choices else { return nil }
    let running: Task<[Double]?, any Error>
    switch priorState {
    case .measured(let prior):
      return prior
    case .measuring(let task) where !task.isCancelled:
      running = task
    case .measuring, .unknown:
      running = Task { try await measurePrior(of: choices) }
      priorState = .measuring(running)
    }
    let request = UUID()
    waiting.withLock { _ = $0.insert(request) }
    defer { waiting.withLock { _ = $0.remove(request) } }
    do {
      let prior = try await withTaskCancellationHandler {
        try await running.value
      } onCancel: {
        waiting.withLock {
          $0.remove(request)
          if $0.isEmpty { running.cancel() }
        }
      }
      priorState = .measured(prior)
      return prior
    } catch {
      if case .measuring(running) = priorState { priorState = .unknown }
      throw error
    }
  }

  private nonisolated func request(about image: InputImage) -> GenerationRequest {
    prompt.request(about: image.digest, to: identity)
  }

  private nonisolated func send(_ request: GenerationRequest, about image: InputImage) async throws
    -> GenerationResult
  {
    if prompt.template == .messages {
      // An endpoint might bill an answer about the intact part of a corrupt image.
      do { _ = try Image.decode(image.read(), name: image.name, downTo: 1) } catch {
        throw ComdError.unanswered("\(error)")
      }
    }
    return try await backend.answer(request, images: [image]).result(about: image)
  }

  private nonisolated func measurePrior(of choices: Choices) async throws -> [Double]? {
    let numbers = Array(0..<priorImageCount)
    let logprobs = try await reporter.map(numbers, "calibrating", unit: "images") { [self] number in
      let image = InputImage(priorImage(number).png(), name: "a calibration image")
      do {
        return try await send(request(about: image), about: image).choiceLogprobs
      } catch ComdError.unanswered(let reason) {
        reporter.warning("no answer about \(reason)")
        return []
      }
    }
    let prior = choices.prior(from: logprobs)
    if prior == nil { await warnOfMissingProbabilities() }
    return prior
  }
}

extension TaskModel.Attempt {
  /// - Throws: `unanswered` if the reply is not of the task's type.
  func validAnswer(about image: InputImage) throws(ComdError) -> TaskAnswer {
    guard let answer else { throw ComdError(invalid: reply, about: image) }
    return answer
  }
}

extension ComdError {
  init(invalid reply: GenerationResult, about image: InputImage) {
    let text = String(reply.text.prefix(100)).debugDescription
    let kind = isRefusal(reply.text) ? "a refusal" : "not a valid answer"
    let problem = reply.text.isEmpty ? "the model gave no answer" : "the reply \(text) is \(kind)"
    self = .unanswered("\(image.name): \(problem)")
  }
}

extension Reply {
  fileprivate func result(about image: InputImage) throws(ComdError) -> GenerationResult {
    switch outcome {
    case .success(let result): return result
    case .failure(.imageUnreadable(let digest, let reason)):
      // Workers know an image only by its digest.
      let reason = reason.replacing(digest.hex, with: image.name)
      throw .unanswered(reason.contains(image.name) ? reason : "\(image.name): \(reason)")
    case .failure(let failure): throw .unanswered("\(image.name): \(failure)")
    case .fineTuned: preconditionFailure("a generation request admits no student")
    }
  }
}
