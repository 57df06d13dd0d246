import CoordinatorCore
public import Distillation
import Domain
import Foundation
import WireFormat

/// Decodes the records since a coordinator's start, in order.
public struct RecordDecoder {
  private let stored: StoredParts
  private let decoder = JSONDecoder()
  private var moment: Int64 = 0
  private var workers: [WorkerID] = []
  /// The valid range of nanoseconds since a coordinator's start: up to 146 years.
  static let moments = 0...1 << 62

  /// - Parameter recipes: those that a run may have.
  public init(_ stored: StoredParts = .none, recipes: [any Recipe.Type]) {
    self.stored = stored
    if let key = AnyRecipe.typesKey { decoder.userInfo[key] = recipes }
  }

  /// The records of the next batch.
  ///
  /// - Throws: `JournalError`, `ProtocolError` for an invalid message, or what the store throws.
  public mutating func records(_ bytes: [UInt8], atMost count: Int = .max) throws -> [JournalRecord]
  {
    var reader = ByteReader(bytes)
    var records: [JournalRecord] = []
    do {
      while !reader.isAtEnd, records.count < count { records.append(try next(&reader)) }
    } catch let error as MalformedBytes {
      throw JournalError.malformed(error.description)
    }
    return records
  }

  private mutating func next(_ reader: inout ByteReader) throws -> JournalRecord {
    guard let kind = RecordKind(rawValue: try reader.byte()) else {
      throw JournalError.malformed("unknown record kind")
    }
    switch kind {
    case .start: return .start(try start(&reader))
    case .fingerprint:
      return .fingerprint(
        StateFingerprint(values: try reader.list { reader in try reader.word() }))
    case .tick, .message, .reports, .disconnected, .lookedUp, .recalled, .prepared,
      .datasetBuilt, .evaluationScored, .command, .manifestWritten, .probed, .selected:
      moment = try reader.number(after: moment, in: Self.moments)
      return .event(try event(kind, &reader), at: Moment(nanoseconds: moment))
    }
  }

  private func start(_ reader: inout ByteReader) throws -> CoordinatorStart {
    let start = try json(CoordinatorStart.self, &reader)
    guard start.settings.isSound, ClosedRange.milliseconds.contains(Int(start.startedAt))
    else { throw JournalError.malformed("a number is out of range") }
    return start
  }

  private mutating func event(_ kind: RecordKind, _ reader: inout ByteReader) throws -> Event {
    switch kind {
    case .start, .fingerprint: throw JournalError.malformed("expected an event")
    case .tick: return .tick
    case .message:
      let worker = try worker(&reader)
      return .received(try decodeWorkerMessage(try reader.block()), from: worker)
    case .reports:
      let worker = try worker(&reader)
      let reports = try reader.list { reader in try report(&reader) }
      return .received(.reports(reports), from: worker)
    case .disconnected: return .disconnected(try worker(&reader))
    case .lookedUp:
      let asked = try jobs(&reader)
      let found = try reader.list { reader in
        let job = try reader.job()
        return KnownResult(job: job, result: try result(of: job, &reader).result)
      }
      return .lookedUp(asked: asked, found: found)
    case .recalled:
      let worker = try worker(&reader)
      let report = try report(&reader)
      return .recalled(report, from: worker, try result(of: try reader.job(), &reader))
    case .prepared:
      let input = try json(RunInput.self, &reader)
      guard input.isSound else { throw JournalError.malformed("a number is out of range") }
      let count = try reader.count(in: .counts)
      if count == 0 { return .prepared(input, pool: []) }
      guard let pool = try stored.pool(count) else { throw JournalError.poolMissing(count) }
      return .prepared(input, pool: pool)
    case .datasetBuilt:
      let training = TrainingID(iteration: try reader.count(in: .iterations))
      let dataset = try reader.digest()
      return try .datasetBuilt(
        training, dataset: dataset, samples: reader.count(in: .counts),
        classifier: json(Digest?.self, &reader))
    case .probed:
      return try .probed(
        iteration: reader.count(in: .iterations), needs: json(FeatureJobs?.self, &reader))
    case .selected:
      return try .selected(
        iteration: reader.count(in: .iterations), candidates: json([Int].self, &reader))
    case .manifestWritten:
      let training = TrainingID(iteration: try reader.count(in: .iterations))
      let step = try reader.count(in: .steps)
      return .manifestWritten(
        training, TrainingCheckpoint(step: step, state: try reader.digest()))
    case .evaluationScored: return .evaluationScored(try json(EvaluationScore.self, &reader))
    case .command: return .command(try json(Command.self, &reader))
    }
  }

  private mutating func worker(_ reader: inout ByteReader) throws -> WorkerID {
    let number = try reader.count(in: 0...workers.count)
    if number < workers.count { return workers[number] }
    let worker = WorkerID(name: try reader.text(), incarnation: try reader.word())
    workers.append(worker)
    return worker
  }

  private func json<Value: Decodable>(
    _ type: Value.Type, _ reader: inout ByteReader
  ) throws -> Value {
    let bytes = Data(try reader.block())
    do {
      return try decoder.decode(type, from: bytes)
    } catch {
      throw JournalError.malformed("\(error)")
    }
  }

  private func jobs(_ reader: inout ByteReader) throws -> [JobID] {
    var last: Int64 = 0
    return try reader.list { reader in
      last = try reader.number(after: last, in: .ordinals)
      return JobID(last)
    }
  }

  private func report(_ reader: inout ByteReader) throws -> JobReport {
    guard try reader.flag() else { return try decodeJobReport(try reader.block()) }
    let job = try reader.job()
    let attempt = try reader.count(in: .attempts)
    let accepted = try kept(job, &reader)
    return JobReport(
      job: job, attempt: attempt, address: accepted.address, outcome: .success(accepted.result))
  }

  /// For a result recorded inline, the other fields that the store would supply are placeholders.
  private func result(
    of job: JobID, _ reader: inout ByteReader
  ) throws -> AcceptedResult {
    guard try reader.flag() else {
      return AcceptedResult(
        address: Digest(words: (0, 0, 0, 0)), attempt: 0, givenTo: [],
        result: try decodeGenerationResult(try reader.block()))
    }
    return try kept(job, &reader)
  }

  private func kept(_ job: JobID, _ reader: inout ByteReader) throws -> AcceptedResult {
    let meant = try reader.word()
    guard let accepted = try stored.result(job) else { throw JournalError.resultMissing(job) }
    guard UInt64(mark(of: accepted.result)) == meant else {
      throw JournalError.resultDiffers(job)
    }
    return accepted
  }
}
