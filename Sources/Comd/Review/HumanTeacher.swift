import ComdBasics
import ComdBlobStore
import ComdCoordinatorRuntime
import ComdFormats
package import ComdMessages
import ComdPlatform
import ComdSharedSteps
import ComdStore
import ComdTaskRules
package import Foundation

/// `--teacher human`: a backend whose requests a person answers in the browser.
///
/// Undo has to happen before the run uses an answer. The backend therefore holds back the latest
/// answers until the page submits them, which it does when no question is left.
package actor HumanTeacher: Backend {
  private let executor = ThreadExecutor(label: "human teacher")
  package nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  /// What the page shows. It has no file name, which might give the answer away.
  struct Page: Codable {
    struct Field: Codable {
      var name: String
      var classes: [String]
    }

    var prompt: String
    var fields: [Field]
    /// The digests of the next images, so that the page can load them ahead.
    var questions: [String]
    var answered: Int
    var undoable: Int
    /// The answer that undo would take back; empty for "can't tell".
    var lastAnswer: String?
    var isFinished: Bool
  }

  private struct Decision: Decodable {
    /// The image's digest.
    var id: String
    /// One for each field; nil if the person cannot tell.
    var classes: [Int]?
    var cannotTell: Bool?
  }

  private struct Question {
    /// The address of its request.
    let address: Digest
    let image: Digest
    /// The image as the models read it, in a format that browsers show.
    let display: Data
    let reply: CheckedContinuation<Reply, any Error>
  }

  static let undoableMax = 20
  private static let preloadedImages = 4

  package nonisolated let capacity = 64
  private let prompt: String
  private let heads: ClassHeads
  private let pixelMapping: PixelMapping
  /// Nil until the coordinator has opened the run.
  private nonisolated let answers = Mutex<HumanAnswers?>(nil)
  private var open: [Question] = []
  /// The answers that the run has not got yet, the oldest first.
  private var held: [(question: Question, answer: String)] = []
  private var isFinished = false

  /// - Precondition: the task's answers are classes.
  init(_ task: ImageTask, pixelMapping: PixelMapping) {
    guard let heads = task.heads else { preconditionFailure("a person chooses among classes") }
    prompt = task.prompt
    self.heads = heads
    self.pixelMapping = pixelMapping
  }

  /// Has to be called before the first request.
  nonisolated func keepAnswers(in store: RunStore) throws {
    let kept = try HumanAnswers(in: store)
    answers.withLock { $0 = kept }
  }

  // MARK: The run's requests

  /// Waits for the person. "Can't tell" is an empty reply, which counts like a model's refusal.
  ///
  /// - Precondition: the request has one image, and no equal request is waiting.
  package nonisolated func answer(_ request: GenerationRequest, images: [InputImage]) async throws
    -> Reply
  {
    let image = images[0]
    let display: Data
    do {
      display = try image.forReview(pixelMapping)
    } catch {
      return Reply(.failure(.imageUnreadable(image.digest, "\(error)")))
    }
    let address = Digest(of: request)
    return try await withTaskCancellationHandler {
      try await ask(address, about: image.digest, showing: display)
    } onCancel: {
      Task { await self.withdraw(address) }
    }
  }

  private func ask(_ address: Digest, about image: Digest, showing display: Data) async throws
    -> Reply
  {
    try Task.checkCancellation()
    return try await withCheckedThrowingContinuation { reply in
      open.append(Question(address: address, image: image, display: display, reply: reply))
    }
  }

  private func withdraw(_ address: Digest) {
    if let index = open.firstIndex(where: { $0.address == address }) {
      open.remove(at: index).reply.resume(throwing: CancellationError())
    } else if let index = held.firstIndex(where: { $0.question.address == address }) {
      release(at: index)
    }
  }

  private func release(at index: Int) {
    let (question, answer) = held.remove(at: index)
    question.reply.resume(returning: Reply(.success(GenerationResult(humanAnswer: answer))))
  }

  /// Tells the page that no more questions will come.
  package func finish() { isFinished = true }

  // MARK: The page's requests

  /// - Parameter route: `state` or `image/DIGEST`; with a body, `decide`, `undo` or `submit`.
  /// - Returns: a `Page` as JSON, or an image; nil for another route.
  /// - Throws: `invalidInput` with a message for the person.
  package func respond(to route: String, body: Data?) throws -> Data? {
    switch (route, body) {
    case ("state", nil): break
    case ("decide", let body?): try decide(body)
    case ("undo", _?): try undo()
    case ("submit", _?): while open.isEmpty, !held.isEmpty { release(at: 0) }
    case (_, nil): return open.first { route == "image/" + $0.image.hex }?.display
    default: return nil
    }
    return try JSONEncoder().encode(page)
  }

  var page: Page {
    Page(
      prompt: prompt, fields: heads.heads.map { Page.Field(name: $0.name, classes: $0.labels) },
      questions: open.prefix(Self.preloadedImages).map(\.image.hex),
      answered: answers.withLock { $0?.count ?? 0 },
      undoable: held.count, lastAnswer: held.last?.answer, isFinished: isFinished)
  }

  private func decide(_ body: Data) throws {
    guard let decision = try? JSONDecoder().decode(Decision.self, from: body),
      (decision.classes == nil) == (decision.cannotTell == true)
    else { throw ComdError.invalidInput("expected `id`, and either `classes` or `cannotTell`") }
    var answer = ""
    if let classes = decision.classes {
      guard let text = heads.answer(withClasses: classes) else {
        throw ComdError.invalidInput("The task does not allow that answer.")
      }
      answer = text
    }
    // Otherwise another tab has answered it.
    guard let index = open.firstIndex(where: { $0.image.hex == decision.id }) else { return }
    let address = open[index].address
    try answers.withLock { try $0?.add(GenerationResult(humanAnswer: answer), at: address) }
    held.append((open.remove(at: index), answer))
    if held.count > Self.undoableMax { release(at: 0) }
  }

  private func undo() throws {
    guard let address = held.last?.question.address,
      try answers.withLock({ try $0?.remove(at: address) }) == true
    else {
      throw ComdError.invalidInput("There is nothing to undo: the student has all your answers.")
    }
    open.insert(held.removeLast().question, at: 0)
  }
}

extension GenerationResult {
  fileprivate init(humanAnswer text: String) {
    self.init(text: text, tokens: [], stop: .stopToken, promptTokens: 0)
  }
}

extension InputImage {
  /// The image as a JPEG or PNG file that fills a screen.
  func forReview(_ mapping: PixelMapping) throws -> Data {
    try Data(thumbnail(read(), name: name, mapping: mapping, edge: 1_280))
  }
}
