package import ComdBasics
import ComdBlobStore
import ComdFormats
package import ComdMessages
import ComdPlatform
import ComdSharedRules
package import ComdTaskRules
import Foundation

/// The answer to a task, for one image.
public struct Prediction: Hashable, Sendable {
  public enum Source: String, Sendable { case student, teacher }

  /// Why the teacher did not answer, although the student was unsure.
  public enum FallbackFailure: String, Sendable {
    /// Its endpoint is unreachable.
    case unavailable
    /// It gave no valid answer about this image.
    case failed
    /// Its budget, or its limit on requests, is used up.
    case overBudget = "over-budget"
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
  /// Whether calibration has put this choice in the place of the teacher's own.
  public var isCorrected: Bool
  public var fallback: FallbackFailure?
  package var reply: GenerationResult
  /// Of the image, in a file of predictions.
  var digest: Digest?
  /// False if the reply is not of the task's type. Only `comd label` gets such a prediction.
  let isValid: Bool

  init(_ answer: TaskAnswer?, _ reply: GenerationResult, from source: Source, to task: ImageTask) {
    self.answer = answer?.text ?? ""
    isTruncated = answer?.isTruncated ?? false
    isCorrected = answer?.isCorrected ?? false
    self.reply = reply
    self.source = source
    isValid = answer != nil
    let byChoice = zip(task.choices?.names ?? [], answer?.probabilities ?? [])
    probabilities = Dictionary(byChoice, uniquingKeysWith: { _, last in last })
  }

  /// Its line in a file of predictions or, without the name of an image, the reply to an upload.
  package func json(image: String?, _ task: ImageTask) -> JSONValue {
    let number = JSONValue.probability
    let choices = (task.choices?.names ?? []).compactMap { name in
      probabilities[name].map { (name, number($0)) }
    }
    let members: [(String, JSONValue?)] = [
      ("image", image.map(JSONValue.string)), ("answer", task.value(of: answer)),
      ("confidence", confidence.map(number)), ("source", .string(source.rawValue)),
      ("fallback", fallback.map { .string($0.rawValue) }),
      ("probabilities", choices.isEmpty ? nil : .members(choices)),
      ("invalid", isValid ? nil : .bool(true)),
      ("truncated", isTruncated ? .bool(true) : nil),
      ("corrected", isCorrected ? .bool(true) : nil), ("digest", digest?.json),
    ]
    return .members(members.compactMap { name, value in value.map { (name, $0) } })
  }
}

extension JSONValue {
  /// A number from 0 to 1 as `%.4g` prints it, but without the slow `String(format:)`.
  static func probability(_ value: Double) -> JSONValue {
    guard value > 1e-300, value < 0.99995 else { return .literal(value > 0.5 ? "1" : "0") }
    var exponent = Int(PortableMath.log10(value).rounded(.down))
    let withFourDigits = value * PortableMath.pow(10, integer: 3 - exponent)
    var digits = Int(withFourDigits.rounded(.toNearestOrEven))
    // Rounding may carry into a fifth digit.
    if digits >= 10_000 { exponent += 1 }
    while digits % 10 == 0 { digits /= 10 }
    var text = String(digits)
    if exponent >= -4 {
      return .literal("0." + String(repeating: "0", count: -1 - exponent) + text)
    }
    if digits > 9 { text.insert(".", at: text.index(after: text.startIndex)) }
    return .literal(text + (exponent > -10 ? "e-0" : "e-") + String(-exponent))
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
  private let drift: Mutex<Drift?>
  private let pixelMapping: PixelMapping
  private let losses: Mutex<MappingLosses>
  private let started = Mutex(0)
  private let keepsInvalid: Bool

  package var task: ImageTask { model.task }
  package var hasFallback: Bool { fallback != nil }

  /// - Parameter keepsInvalid: whether an invalid reply is a prediction, and not a failure.
  init(
    _ model: TaskModel, card: TaskCard?, pixelMapping: PixelMapping = .standard,
    fallback: FallbackTeacher?, keepsInvalid: Bool = false, _ reporter: Reporter
  ) {
    self.model = model
    self.fallback = fallback
    self.reporter = reporter
    self.keepsInvalid = keepsInvalid
    self.pixelMapping = pixelMapping
    losses = Mutex(MappingLosses(pixelMapping))
    scaling = card.map { PlattScaling($0.validation) }
    drift = Mutex(card.map { Drift(expecting: $0.validation, $0.appearance) })
  }

  /// - Parameter position: of the image, from 0, if its line is to be the same in every rerun. That
  ///   line also has the image's digest.
  /// - Returns: a failure, which is `unanswered`, if only this image gets no answer.
  package func predict(file path: String, at position: Int? = nil) async throws -> Result<
    Prediction, ComdError
  > {
    let image: InputImage
    do { image = try InputImage(file: path) } catch { return .failure(.unanswered("\(error)")) }
    return try await predict(image, at: position).map {
      var prediction = $0
      prediction.digest = position.map { _ in image.digest }
      return prediction
    }
  }

  /// - Returns: a failure, which is `unanswered`, if only this image gets no answer.
  package func predict(_ image: InputImage, at position: Int? = nil) async throws -> Result<
    Prediction, ComdError
  > {
    let number = started.withLock { count in
      defer { count += 1 }
      return count
    }
    do {
      return .success(try await prediction(for: image, at: position ?? number))
    } catch ComdError.unanswered(let reason) {
      return .failure(.unanswered(reason))
    }
  }

  /// Reports what is left to say when there are no more images.
  package func finish() async {
    for warning in drift.withLock({ $0?.finish() }) ?? [] { reporter.warning(warning) }
    if let summary = losses.withLock({ $0.summary }) { reporter.warning(summary) }
    await fallback?.finish()
  }

  /// Warns at once, because a server may never finish.
  private func checkMapping(of image: InputImage, at position: Int) {
    guard losses.withLock({ $0.checksImage(at: position) }),
      let profile = try? PixelProfile(image.read(), name: image.name),
      let warning = losses.withLock({ $0.add(profile, of: image.name) })
    else { return }
    reporter.warning(warning + MappingLosses.remedy)
  }

  private func prediction(for image: InputImage, at position: Int) async throws -> Prediction {
    let attempt = try await model.attempt(image)
    let reply = attempt.reply
    checkMapping(of: image, at: position)
    guard let answer = attempt.answer else {
      let own = Prediction(nil, reply, from: .student, to: task)
      let found = try await fallback?.prediction(for: image, at: position, own, .invalid) ?? own
      guard found.isValid || keepsInvalid else { throw ComdError(invalid: reply, about: image) }
      return found
    }
    guard let scaling else {
      var prediction = Prediction(answer, reply, from: .teacher, to: task)
      prediction.confidence = task.zeroShotConfidence(of: answer)
      return prediction
    }
    let unscaled = answer.confidence ?? 0
    let confidence = scaling(unscaled)
    var own = Prediction(answer, reply, from: .student, to: task)
    own.confidence = confidence
    checkDrift(of: image, at: position, confidence: confidence)
    return try await fallback?.prediction(for: image, at: position, own, .unscaled(unscaled)) ?? own
  }

  private func checkDrift(of image: InputImage, at position: Int, confidence: Double) {
    var thumbnail: Thumbnail?
    if drift.withLock({ $0?.looksAtImage(at: position) }) == true {
      let decoded = try? Image.decode(
        image.read(), name: "", mapping: pixelMapping, downTo: Thumbnail.decodedSide)
      thumbnail = decoded.map { Thumbnail($0.image) }
    }
    let warnings = drift.withLock { $0?.add(confidence, thumbnail) }
    for warning in warnings ?? [] { reporter.warning(warning) }
  }
}
