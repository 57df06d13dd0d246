import ArgumentParser
import BlobStore
import ChatServer
import ChatTemplates
import Distillation
import Domain
import Executors
import Formats
import Foundation
import Logging
import JSON
import Kernels
import PromptEncoding
import Settings
import Tasks
import Transformer

/// The final answer to a task, for one image.
struct Prediction: Sendable {
  enum Source: String { case student, teacher }

  var answer: TaskAnswer
  var reply: GenerationResult
  var source: Source
  /// Calibrated for a student; the model's own for any other.
  var confidence: Double?
  /// Set if the student was unsure, but the teacher gave no answer.
  var fallback: String?
  /// The student's calibrated confidence, also where the teacher has answered.
  var studentConfidence: Double?

  /// Its line in a file of predictions.
  func json(image: String, _ task: ImageTask) -> JSONValue {
    func number(_ value: Double) -> JSONValue { .literal(String(format: "%.4g", value)) }
    let probabilities = zip(task.choices?.names ?? [], answer.probabilities).map {
      ($0, number($1))
    }
    let members: [(String, JSONValue?)] = [
      ("image", .string(image)), ("answer", task.value(of: answer.text)),
      ("confidence", confidence.map(number)), ("source", .string(source.rawValue)),
      ("fallback", fallback.map(JSONValue.string)),
      ("probabilities", probabilities.isEmpty ? nil : .members(probabilities)),
      ("truncated", answer.isTruncated ? .bool(true) : nil),
    ]
    return .members(members.compactMap { name, value in value.map { (name, $0) } })
  }
}

/// Answers a task with a model, and with the teacher where a student is unsure.
struct Predictor: Sendable {
  let model: TaskModel
  /// Nil unless the model is a student.
  let calibration: ConfidenceCalibration?
  let fallback: Fallback?

  init(_ model: TaskModel, card: TaskCard?, fallback: Fallback?) {
    (self.model, self.fallback) = (model, fallback)
    calibration = card.map { ConfidenceCalibration($0.validation) }
  }

  /// - Throws: `Unanswered` if only this image gets no answer.
  func predict(_ image: InputImage) async throws -> Prediction {
    let (answer, reply) = try await model.answer(image)
    guard let calibration else {
      return Prediction(
        answer: answer, reply: reply, source: .teacher,
        confidence: model.task.zeroShotConfidence(of: answer))
    }
    let confidence = calibration(answer.confidence ?? 0)
    var prediction = Prediction(
      answer: answer, reply: reply, source: .student, confidence: confidence,
      studentConfidence: confidence)
    guard let fallback, answer.confidence ?? 0 < fallback.threshold else { return prediction }
    do {
      (prediction.answer, prediction.reply) = try await fallback.answer(image)
      (prediction.source, prediction.confidence) = (.teacher, nil)
    } catch is TaskEndpoint.Away {
      prediction.fallback = "unavailable"
    } catch let problem as Unanswered {
      log("comd: the teacher gave no answer about \(problem)", .warning)
      prediction.fallback = "failed"
    }
    return prediction
  }
}

/// The teacher behind a student.
actor Fallback {
  /// Images whose confidence, before calibration, is below this go to the teacher.
  nonisolated let threshold: Double
  /// Has to be running while the teacher is asked; nil for an endpoint.
  nonisolated let engine: ChatEngine?
  private let teacher: TaskModel
  private let kept: TeacherAnswers
  /// Until then, requests do not wait for a teacher that was away.
  private var away: (until: ContinuousClock.Instant, reason: TaskEndpoint.Away)?

  init(_ teacher: TaskModel, engine: ChatEngine?, threshold: Double, kept: sending TeacherAnswers) {
    (self.teacher, self.engine, self.threshold, self.kept) = (teacher, engine, threshold, kept)
  }

  /// - Throws: `TaskEndpoint.Away` or `Unanswered`.
  func answer(_ image: InputImage) async throws -> (TaskAnswer, GenerationResult) {
    if let away, .now < away.until { throw away.reason }
    do {
      let (answer, reply) = try await teacher.answer(image)
      if away != nil { log("comd: the teacher is responding again") }
      away = nil
      if answer.isTruncated {
        kept.skipTruncated()
      } else {
        kept.add(teacher.task.value(of: answer.text), about: image)
      }
      return (answer, reply)
    } catch let reason as TaskEndpoint.Away {
      if away == nil {
        log("comd: the teacher is away (\(reason)); the student's answers are marked", .warning)
      }
      away = (.now + .seconds(15), reason)
      throw reason
    }
  }
}

/// The options of `comd predict` and `comd serve` for a fallback.
struct FallbackOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The teacher that answers where the student is unsure: a model or a URL.",
      valueName: "teacher"))
  var fallback: String?
  @Option(
    help: ArgumentHelp(
      "The agreement with the teacher that --fallback has to reach (default: 0.95).",
      valueName: "fraction"))
  var agreement: Double?
  @Option(
    help: ArgumentHelp(
      "Where the teacher's answers are kept, to train the next student with --labels.",
      valueName: "file"))
  var teacherAnswers: String?
  @OptionGroup var endpoint: EndpointOptions

  func validate() throws {
    if let fallback, !isEndpoint(fallback) { try requireModel("--fallback", fallback) }
    if fallback == nil, agreement != nil || teacherAnswers != nil {
      throw ValidationError("--agreement and --teacher-answers need --fallback.")
    }
    if let agreement, !(0.01...0.9999).contains(agreement) {
      throw ValidationError("--agreement takes a fraction from 0.01 to 0.9999, such as 0.95.")
    }
  }

  /// Nil without `--fallback`.
  ///
  /// - Parameter file: the default of `--teacher-answers`.
  func make(
    for student: (card: TaskCard, task: ImageTask)?, on compute: Compute, keepingIn file: String
  )
    throws -> Fallback?
  {
    guard let fallback else { return nil }
    guard let (card, task) = student else {
      throw CommandError.usage(
        "--fallback needs a student of `comd run --prompt`, asked its own task; its folder has "
          + "\(TaskCard.fileName)"
      )
    }
    let (record, agreement) = (card.validation, agreement ?? Verdict.fallbackAgreement)
    guard let threshold = record.threshold(for: agreement) else {
      throw CommandError.usage(
        "an agreement of \(percent(agreement)) cannot be shown on the student's \(record.count) "
          + "validation images; it needs \(ConfidenceRecord.imagesNeeded(for: agreement)). Lower "
          + "--agreement, or train with a larger `data.validation_size`")
    }
    let kept = try TeacherAnswers(teacherAnswers ?? file)
    log(
      "comd: for \(percent(agreement)) agreement, the teacher gets about "
        + "\(percent(record.share(below: threshold))) of the images; its answers are kept in "
        + "\(kept.path)"
    )
    var engine: ChatEngine?
    let generate: TaskModel.Generate
    if isEndpoint(fallback) {
      let prompt = task.prompt(in: .messages, .f32)
      generate = try FallbackEndpoint(fallback, endpoint, prompt: prompt).generate
    } else {
      let path = try modelPath(fallback)
      let prompt = try task.prompt(
        forModel: path, defaultPrecision(ofModel: path, allows8Bit: true))
      let loaded = try ChatEngine.load(path, prompt.template, prompt.precision, on: compute)
      (engine, generate) = (loaded, loaded.generate(prompt))
    }
    let teacher = TaskModel(task, calibrates: card.teacherCalibration, generate)
    return Fallback(teacher, engine: engine, threshold: threshold, kept: kept)
  }
}

extension ImageTask {
  /// The task in a local model's own chat template. Reads no weights.
  func prompt(forModel path: String, _ precision: Precision, isFineTuned: Bool = false) throws
    -> TaskPrompt
  {
    let files = try ModelFiles(path)
    guard let tokenizer = files.tokenizer else { throw PromptEncoder.Mismatch.noTokenizer }
    guard files.seesImages else { throw PromptEncoder.Mismatch.noVision }
    let template = try ownChatTemplate(tokenizer, files.config, of: path, otherwise: .vicunaV1)
    return prompt(in: template, precision, isFineTuned: isFineTuned)
  }
}

/// A file of labels to which the answers of a fallback are appended. Labels may name only images
/// below their own folder, so any other image is copied there.
final class TeacherAnswers {
  /// Clients of `comd serve` must not fill the disk.
  private static let imageBytesMax = 4 << 30

  let path: String
  private let file: FileHandle
  private var imageFolder: String { (path as NSString).deletingPathExtension + "-images" }
  private var imageBytes = 0
  private var hasStopped = false
  private var hasSkipped = false

  init(_ path: String) throws {
    self.path = path
    try requireRegularOrAbsent("--teacher-answers", path)
    try makeFolder(URL(filePath: path).deletingLastPathComponent().path)
    file = try openToAppend(path)
    // Nothing follows the last line break, unless a write was interrupted.
    let saved = try Data(contentsOf: URL(filePath: path), options: .alwaysMapped)
    let end = saved.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
    let rest = [UInt8](saved[end...])
    if rest.first == UInt8(ascii: "{"), (try? JSONParser.parse(rest, .strict)) == nil {
      try file.truncate(atOffset: UInt64(end))
    } else if !rest.isEmpty {
      try file.write(contentsOf: Data("\n".utf8))
    }
    for name in (try? FileManager.default.contentsOfDirectory(atPath: imageFolder)) ?? [] {
      let found = try? FileManager.default.attributesOfItem(atPath: imageFolder + "/" + name)
      imageBytes += found?[.size] as? Int ?? 0
    }
  }

  /// A failure is logged once, and ends the keeping, not the predictions.
  func add(_ answer: JSONValue, about image: InputImage) {
    if hasStopped { return }
    do {
      let members: [(String, JSONValue)] = [
        ("image", .string(try name(of: image))), ("answer", answer), ("source", .string("teacher")),
      ]
      try file.write(contentsOf: JSONValue.members(members).encoded(indented: false) + "\n".utf8)
    } catch {
      hasStopped = true
      log("comd: no more of the teacher's answers are kept in \(path): \(error)", .warning)
    }
  }

  /// As a label, a truncated answer would teach the next student to stop in mid-sentence.
  func skipTruncated() {
    if hasSkipped { return }
    hasSkipped = true
    log("comd: the teacher's answers that reach the token limit are not kept in \(path)", .warning)
  }

  private func name(of image: InputImage) throws -> String {
    if case .file(let original) = image.content {
      let whole = URL(filePath: original).standardizedFileURL.path
      let folder = URL(filePath: path).standardizedFileURL.deletingLastPathComponent()
      if whole.hasPrefix(folder.path + "/") { return whole }
    }
    let bytes = try image.bytes()
    let name = "/\(Digest(hashing: bytes).hex).\(try ImageFormat(of: bytes))"
    if !FileManager.default.fileExists(atPath: imageFolder + name) {
      imageBytes += bytes.count
      guard imageBytes <= Self.imageBytesMax else {
        throw CommandError.failed("\(imageFolder) has reached \(Self.imageBytesMax >> 30) GiB")
      }
      try write(Data(bytes), toFile: imageFolder + name)
    }
    return (imageFolder as NSString).lastPathComponent + name
  }
}
