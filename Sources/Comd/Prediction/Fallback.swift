import ChatTemplates
import CoordinatorRuntime
import Distillation
import Domain
import Endpoints
import Executors
import Foundation
import Inference
import Kernels
import Settings
import Store
public import Tasks
import Transformer

/// A teacher that answers where a student is unsure.
public struct Fallback: Hashable, Sendable {
  public var teacher: Teacher
  /// The agreement with the teacher that student and fallback have to reach together, from 0.01 to
  /// 0.9999. It holds at 90 % confidence, on images like those of the validation set.
  public var agreement: Double
  /// The JSON Lines file to which the teacher's answers are appended, as labels for the next
  /// student. Their ledger is beside it, with the extension `.ledger`.
  public var answersFile: String

  public init(
    _ teacher: Teacher, agreement: Double = Verdict.fallbackAgreement,
    answersFile: String = "teacher-answers.jsonl"
  ) {
    (self.teacher, self.agreement, self.answersFile) = (teacher, agreement, answersFile)
  }
}

/// Asks the teacher of a `Fallback`, but does not wait for one that is away.
///
/// An endpoint that is away at the start is asked for the name of its model when it is back. That
/// request blocks, so the actor has its own thread.
actor FallbackTeacher {
  private let executor = ThreadExecutor(label: "fallback")
  nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

  private struct Connection {
    var model: TaskModel
    var ledger: LedgerBackend
    /// Nil for a model in this process.
    var client: ChatClient?
  }

  /// Images whose confidence, before Platt scaling, is below this go to the teacher.
  nonisolated let threshold: Double
  private let connect: () throws -> Connection
  private var connection: Connection?
  private let price: TokenPrice?
  private let kept: TeacherAnswers
  private let reporter: Reporter
  /// Until then, requests do not wait for a teacher that was away.
  private var away: (until: ContinuousClock.Instant, reason: EndpointAway)?

  /// - Parameter compute: the student's, so that a local teacher takes turns with it.
  /// - Throws: for a problem that waiting does not solve.
  init(
    _ fallback: Fallback, for task: ImageTask, _ card: TaskCard, on compute: Compute,
    _ reporter: Reporter
  ) throws {
    let (record, agreement) = (card.validation, fallback.agreement)
    guard (0.01...0.9999).contains(agreement) else {
      throw ComdError.invalidInput("--agreement takes a fraction from 0.01 to 0.9999, such as 0.95")
    }
    guard let threshold = record.threshold(for: agreement) else {
      throw ComdError.invalidInput(
        "an agreement of \(percent(agreement)) cannot be shown on the student's \(record.count) "
          + "validation images; it needs \(ConfidenceRecord.imagesNeeded(for: agreement)). Lower "
          + "--agreement, or train with a larger `data.validation_size`")
    }
    guard !fallback.answersFile.hasSuffix(".ledger") else {
      throw ComdError.invalidInput("--teacher-answers: `.ledger` is for their ledger; use `.jsonl`")
    }
    kept = try TeacherAnswers(fallback.answersFile, reporter)
    let ledger = try Ledger(beside: fallback.answersFile)
    reporter.info(
      "for \(percent(agreement)) agreement, the teacher gets about "
        + "\(percent(record.share(below: threshold))) of the images; its answers are kept in "
        + fallback.answersFile)
    func connect() throws -> Connection {
      let (identity, prompt, backend): (Digest, TaskPrompt, any Backend)
      if let endpoint = try fallback.teacher.endpoint(mayBeAway: true) {
        (identity, prompt) = (endpoint.digest, task.prompt(in: .messages, .f32))
        backend = try endpoint.client()
      } else {
        var path = try ModelSource.path(of: fallback.teacher.model, reporter)
        path = try card.teacherResolution.flatMap { try limitedModel(path, toSide: $0) } ?? path
        let precision = defaultPrecision(ofModel: path, allows8Bit: true)
        (identity, prompt) = try (Digest(ofModelAt: path), task.prompt(forModel: path, precision))
        backend = try LocalBackend(loading: path, precision, on: compute)
      }
      let recorded = LedgerBackend(
        backend, as: .teacher, ledger: ledger, keeps: { task.answer(in: $0) != nil },
        onFailure: { reporter.warning("going on without the teacher's ledger: \($0)") })
      let model = TaskModel(
        task, prompt, identity: identity, on: recorded, calibrates: card.teacherCalibration,
        reporter)
      return Connection(model: model, ledger: recorded, client: backend as? ChatClient)
    }
    do { connection = try connect() } catch let reason as EndpointAway {
      reporter.warning("starting without the teacher: \(reason)")
    }
    (self.threshold, self.connect, self.reporter) = (threshold, connect, reporter)
    price = fallback.teacher.price
  }

  /// - Throws: `EndpointAway` or `ComdError.unanswered`.
  func answer(_ image: InputImage) async throws -> (TaskAnswer, GenerationResult) {
    if let away, .now < away.until { throw away.reason }
    do {
      let teacher = try connected()
      let (answer, reply) =
        if let client = teacher.client {
          try await race(
            { try await teacher.model.answer(image) }, { throw try await client.outage() })
        } else {
          try await teacher.model.answer(image)
        }
      if away != nil { reporter.info("the teacher is responding again") }
      away = nil
      if answer.isTruncated {
        kept.skipTruncated()
      } else {
        kept.add(teacher.model.task.value(of: answer.text), about: image)
      }
      return (answer, reply)
    } catch let reason as EndpointAway {
      if away == nil {
        reporter.warning("the teacher is away (\(reason)); the student's answers are marked")
      }
      away = (.now + .seconds(15), reason)
      throw reason
    }
  }

  func reportCost() async { await connection?.ledger.reportCost(at: price, reporter) }

  private func connected() throws(EndpointAway) -> Connection {
    do {
      let connected = try connection ?? connect()
      connection = connected
      return connected
    } catch {
      throw EndpointAway("\(error)")
    }
  }
}

extension Ledger {
  /// The ledger of a file of answers.
  init(beside file: String) throws {
    try self.init(file: (file as NSString).deletingPathExtension + ".ledger")
  }
}

extension LedgerBackend {
  /// Says how many answers were reused, and what the teacher's endpoint has cost.
  func reportCost(at price: TokenPrice?, _ reporter: Reporter) {
    if hits > 0 {
      reporter.info(
        "\(hits) of the teacher's answers were in \(ledger.path) already; to ask again, delete it")
    }
    guard let usage = try? ledger.totals()[.teacher]?.usage else { return }
    reporter.info(
      "\(ledger.path) has \(usage.requests) requests with "
        + "\(grouped(usage.promptTokens + usage.replyTokens)) tokens in all"
        + (price?.cost(of: usage).map { String(format: ", which cost %.2f", $0) } ?? ""))
  }
}
