import BlobStore
package import Domain
import Endpoints
import Foundation
package import JSON
import Locks
package import Tasks

/// The answer to a task, for one image.
public struct Prediction: Hashable, Sendable {
  public enum Source: String, Sendable { case student, teacher }

  /// Why the teacher did not answer, although the student was unsure.
  public enum FallbackFailure: String, Sendable {
    /// Its endpoint is away.
    case unavailable
    /// It gave no valid answer about this image.
    case failed
  }

  /// Free text, one of the choices, or a JSON document.
  public var answer: String
  /// From 0 to 1: for a student, the estimated probability that the teacher gives the same answer.
  /// Nil if the fallback has answered.
  public var confidence: Double?
  /// `student` for a student that answers its own task; otherwise `teacher`.
  public var source: Source
  /// Of each choice, before Platt scaling; empty if they are unknown.
  public var probabilities: [String: Double]
  /// Whether the answer reached the token limit.
  public var isTruncated: Bool
  public var fallback: FallbackFailure?
  package var reply: GenerationResult

  init(_ answer: TaskAnswer, _ reply: GenerationResult, from source: Source, to task: ImageTask) {
    (self.answer, isTruncated) = (answer.text, answer.isTruncated)
    (self.reply, self.source) = (reply, source)
    probabilities = Dictionary(zip(task.choices?.names ?? [], answer.probabilities)) { $1 }
  }

  /// Its line in a file of predictions.
  package func json(image: String, _ task: ImageTask) -> JSONValue {
    func number(_ value: Double) -> JSONValue { .literal(String(format: "%.4g", value)) }
    let choices = (task.choices?.names ?? []).compactMap { name in
      probabilities[name].map { (name, number($0)) }
    }
    let members: [(String, JSONValue?)] = [
      ("image", .string(image)), ("answer", task.value(of: answer)),
      ("confidence", confidence.map(number)), ("source", .string(source.rawValue)),
      ("fallback", fallback.map { .string($0.rawValue) }),
      ("probabilities", choices.isEmpty ? nil : .members(choices)),
      ("truncated", isTruncated ? .bool(true) : nil),
    ]
    return .members(members.compactMap { name, value in value.map { (name, $0) } })
  }
}

/// Answers a task with a model, and with the teacher where a student is unsure. The library,
/// `comd predict` and `comd serve` all predict here.
package final class Predictor: Sendable {
  let model: TaskModel
  let fallback: FallbackTeacher?
  let reporter: Reporter
  /// Both are nil unless the model is a student.
  private let scaling: PlattScaling?
  private let drift: Mutex<ConfidenceDrift?>

  package var task: ImageTask { model.task }
  package var hasFallback: Bool { fallback != nil }

  init(_ model: TaskModel, card: TaskCard?, fallback: FallbackTeacher?, _ reporter: Reporter) {
    (self.model, self.fallback, self.reporter) = (model, fallback, reporter)
    scaling = card.map { PlattScaling($0.validation) }
    drift = Mutex(card.map { ConfidenceDrift(expecting: $0.validation) })
  }

  /// - Returns: a failure, which is `unanswered`, if only this image gets no answer.
  package func predict(file path: String) async throws -> Result<Prediction, ComdError> {
    let image: InputImage
    do { image = try InputImage(file: path) } catch { return .failure(.unanswered("\(error)")) }
    return try await predict(image)
  }

  /// - Returns: a failure, which is `unanswered`, if only this image gets no answer.
  package func predict(_ image: InputImage) async throws -> Result<Prediction, ComdError> {
    do {
      return .success(try await prediction(for: image))
    } catch ComdError.unanswered(let reason) {
      return .failure(.unanswered(reason))
    }
  }

  /// Reports what is left to say when there are no more images.
  package func finish() async {
    if let warning = drift.withLock({ $0?.check() }) { reporter.warning(warning) }
    await fallback?.reportCost()
  }

  private func prediction(for image: InputImage) async throws -> Prediction {
    let (answer, reply) = try await model.answer(image)
    guard let confidence = scaling?(answer.confidence ?? 0) else {
      var prediction = Prediction(answer, reply, from: .teacher, to: task)
      prediction.confidence = task.zeroShotConfidence(of: answer)
      return prediction
    }
    var prediction = Prediction(answer, reply, from: .student, to: task)
    prediction.confidence = confidence
    if let warning = drift.withLock({ $0?.add(confidence) }) { reporter.warning(warning) }
    guard let fallback, answer.confidence ?? 0 < fallback.threshold else { return prediction }
    do {
      let (answer, reply) = try await fallback.answer(image)
      return Prediction(answer, reply, from: .teacher, to: task)
    } catch is EndpointAway {
      prediction.fallback = .unavailable
    } catch ComdError.unanswered(let reason) {
      reporter.warning("the teacher gave no answer about \(reason)")
      prediction.fallback = .failed
    }
    return prediction
  }
}

/// Warns once if a student is much less confident than on its validation set.
struct ConfidenceDrift {
  /// Confidence is compared in spans of this many images, and at the end if there are the second.
  private static let span = (most: 200, fewest: 30)
  private static let dropMax = 0.15

  /// The mean scaled confidence on the validation set; nil once there has been a warning.
  private var expected: Double?
  private var recent: [Double] = []

  init(expecting record: ConfidenceRecord) {
    let (scaling, all) = (PlattScaling(record), record.agreed + record.disagreed)
    expected = all.isEmpty ? nil : all.reduce(0) { $0 + scaling($1) } / Double(all.count)
  }

  /// - Returns: a warning, if this scaled confidence has led to one.
  mutating func add(_ confidence: Double) -> String? {
    recent.append(confidence)
    return recent.count == Self.span.most ? check() : nil
  }

  mutating func check() -> String? {
    defer { recent = [] }
    let mean = recent.reduce(0, +) / Double(max(1, recent.count))
    guard let usual = expected, recent.count >= Self.span.fewest, mean < usual - Self.dropMax else {
      return nil
    }
    expected = nil
    return "the student's confidence is \(percent(mean)) on the last \(recent.count) images, "
      + "but was \(percent(usual)) on its validation set. They may differ from its training "
      + "images, and its verdict may not hold for them: train the next student with some of them"
  }
}
