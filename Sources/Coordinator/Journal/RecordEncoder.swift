public import CoordinatorCore
import Distillation
public import Domain
import Foundation
import WireFormat

/// The first byte of a record.
enum RecordKind: UInt8 {
  case start = 1
  case tick, message, reports, disconnected, lookedUp, recalled, prepared
  case datasetBuilt, evaluationScored, command, fingerprint, manifestWritten, probed, selected
}

/// Encodes the records since a coordinator's start. Messages are as on the wire; a worker's name is
/// written once and then replaced by a number.
public struct RecordEncoder {
  private var writer = ByteWriter()
  private var moment = Moment.zero
  private var workers: [WorkerID: Int] = [:]

  init() {}

  public init(_ start: CoordinatorStart) throws {
    begin(.start)
    try json(start)
  }

  /// The number of bytes that `take` would return.
  public var waitingBytes: Int { writer.bytes.count }

  /// Returns the bytes encoded since the last call.
  public mutating func take() -> [UInt8] {
    defer { writer = ByteWriter() }
    return writer.bytes
  }

  public mutating func add(_ fingerprint: StateFingerprint) {
    begin(.fingerprint)
    writer.count(fingerprint.values.count)
    for value in fingerprint.values { writer.word(value) }
  }

  /// - Parameter effects: what the state machine returned for the event. Results that these effects
  ///   store are omitted from the record.
  public mutating func add(_ event: Event, at now: Moment, _ effects: [Effect]) throws {
    switch event {
    case .prepared(let input, let pool):
      begin(.prepared, now)
      try json(input)
      writer.count(pool.count)
    case .received(.reports(let reports), let worker):
      begin(.reports, now, worker)
      // Accepted reports come in the same order.
      var accepted: ArraySlice<JobReport> = []
      for case .persist(.accepted(let report, _)) in effects { accepted.append(report) }
      writer.count(reports.count)
      for report in reports {
        let isKept = accepted.first == report
        if isKept { accepted.removeFirst() }
        add(report, isKept: isKept)
      }
    case .received(let message, let worker):
      begin(.message, now, worker)
      writer.block(encode(message))
    case .disconnected(let worker): begin(.disconnected, now, worker)
    case .tick: begin(.tick, now)
    case .lookedUp(let asked, let found):
      begin(.lookedUp, now)
      add(asked)
      var reused: Set<JobID> = []
      for case .persist(.reused(let job, _)) in effects { reused.insert(job) }
      writer.count(found.count)
      for known in found {
        writer.job(known.job)
        add(known.result, isKept: reused.contains(known.job))
      }
    case .recalled(let report, let worker, let accepted):
      begin(.recalled, now, worker)
      let isEqual =
        report.address == accepted.address && report.outcome == .success(accepted.result)
      add(report, isKept: isEqual)
      // A recalled result came from the store, so it need not be recorded.
      writer.job(report.job)
      add(accepted.result, isKept: true)
    case .datasetBuilt(let training, let dataset, let samples, let classifier):
      begin(.datasetBuilt, now)
      writer.count(training.iteration)
      writer.raw(dataset.bytes)
      writer.count(samples)
      try json(classifier)
    case .probed(let iteration, let needs):
      begin(.probed, now)
      writer.count(iteration)
      try json(needs)
    case .selected(let iteration, let candidates):
      begin(.selected, now)
      writer.count(iteration)
      try json(candidates)
    case .manifestWritten(let training, let checkpoint):
      begin(.manifestWritten, now)
      writer.count(training.iteration)
      writer.count(checkpoint.step)
      writer.raw(checkpoint.state.bytes)
    case .evaluationScored(let score):
      begin(.evaluationScored, now)
      try json(score)
    case .command(let command):
      begin(.command, now)
      try json(command)
    }
  }

  private mutating func begin(_ kind: RecordKind) { writer.byte(kind.rawValue) }

  private mutating func begin(_ kind: RecordKind, _ now: Moment) {
    begin(kind)
    writer.number(now.nanoseconds - moment.nanoseconds)
    moment = now
  }

  private mutating func begin(_ kind: RecordKind, _ now: Moment, _ worker: WorkerID) {
    begin(kind, now)
    if let number = workers[worker] {
      writer.count(number)
      return
    }
    writer.count(workers.count)
    writer.text(worker.name)
    writer.word(worker.incarnation)
    workers[worker] = workers.count
  }

  private mutating func json(_ value: some Encodable) throws {
    let encoder = JSONEncoder()
    encoder.outputFormatting = .sortedKeys
    writer.block([UInt8](try encoder.encode(value)))
  }

  private mutating func add(_ jobs: [JobID]) {
    writer.count(jobs.count)
    var last = JobID(0)
    for job in jobs {
      writer.number(job.number &- last.number)
      last = job
    }
  }

  private mutating func add(_ report: JobReport, isKept: Bool) {
    guard isKept, case .success(let result) = report.outcome else {
      writer.byte(0)
      writer.block(encode(report))
      return
    }
    writer.byte(1)
    writer.job(report.job)
    writer.count(report.attempt)
    writer.word(UInt64(mark(of: result)))
  }

  private mutating func add(_ result: GenerationResult, isKept: Bool) {
    writer.byte(isKept ? 1 : 0)
    if isKept {
      writer.word(UInt64(mark(of: result)))
    } else {
      writer.block(encode(result))
    }
  }
}

/// A checksum to verify that the stored result matches the recorded one: FNV-1a over text and
/// tokens, folded to 32 bits. It omits probabilities, which vary between an endpoint's equal
/// results.
func mark(of result: GenerationResult) -> UInt32 {
  var hash = fnv1a(result.text.utf8)
  for token in result.tokens {
    hash = fnv1a((0..<4).lazy.map { UInt8(truncatingIfNeeded: token >> (8 * $0)) }, after: hash)
  }
  return UInt32(truncatingIfNeeded: hash ^ hash >> 32)
}
