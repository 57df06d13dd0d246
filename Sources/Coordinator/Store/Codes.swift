import Domain
import Foundation

// How domain values are stored in columns. The codes are part of the schema: add new ones, but
// never change existing ones.

enum JobStateCode: Int {
  case open = 0
  case leased, done, quarantined
  /// The job is no longer needed, or its work is redone because a worker was faulty.
  case discarded
}

/// The columns of `jobs j` that `PurposeColumns` holds.
let purposeColumns = """
  j.purpose, j.iteration, j.instruction, j.presentation, j.judge_attempt, j.subject, j.eval_set,
  j.item
  """

/// A job's purpose in columns; those that do not apply are null.
struct PurposeColumns {
  var purpose: Int
  var iteration: Int?
  var instruction: Int64?
  var presentation: Int?
  var judgeAttempt: Int?
  var subject: String?
  var set: Int?
  var item: Int?
}

extension PurposeColumns {
  static let teacherAnswer = 0
  static let studentAnswer = 1
  /// Requests for new instructions.
  static let newInstruction = 3
  /// `subject` is the image's digest in hex, and `item` the turn.
  static let firstInstruction = 6
  /// `item` is the index of the pair, or of the candidate.
  static let judgeCheck = 7
  static let candidate = 8
  /// `subject` is the image's digest in hex, and `item` the encoder.
  static let features = 9

  init(_ purpose: JobKind) {
    switch purpose {
    case .teacherAnswer(let instruction):
      self.init(purpose: PurposeColumns.teacherAnswer, instruction: instruction.number)
    case .studentAnswer(let instruction, let iteration):
      self.init(
        purpose: PurposeColumns.studentAnswer, iteration: iteration,
        instruction: instruction.number)
    case .judgement(let instruction, let iteration, let order, let attempt):
      self.init(
        purpose: 2, iteration: iteration, instruction: instruction.number,
        presentation: order.rawValue, judgeAttempt: attempt)
    case .newInstruction(let source, let iteration):
      self.init(
        purpose: PurposeColumns.newInstruction, iteration: iteration, instruction: source.number)
    case .evaluation(let subject, let set, let item, let iteration):
      self.init(
        purpose: 4, iteration: iteration, subject: subject.rawValue, set: set, item: item)
    case .judgeCheck(let pair, let order, let attempt):
      self.init(
        purpose: PurposeColumns.judgeCheck, iteration: 1, presentation: order.rawValue,
        judgeAttempt: attempt, item: pair)
    case .candidate(let index, let iteration):
      self.init(purpose: PurposeColumns.candidate, iteration: iteration, item: index)
    case .features(let image, let encoder, let iteration):
      self.init(
        purpose: PurposeColumns.features, iteration: iteration, subject: image.hex, item: encoder)
    case .prediction: preconditionFailure("a run has no predictions")
    case .fineTuning(let iteration): self.init(purpose: 5, iteration: iteration)
    case .firstInstruction(let image, let turn):
      self.init(
        purpose: PurposeColumns.firstInstruction, iteration: 0, subject: image.hex, item: turn)
    }
  }

  var value: JobKind? {
    let order = presentation.flatMap { PresentationOrder(rawValue: $0) }
    switch purpose {
    case 0: return instruction.map { .teacherAnswer(InstructionID($0)) }
    case 1:
      guard let instruction, let iteration else { return nil }
      return .studentAnswer(InstructionID(instruction), iteration: iteration)
    case 2:
      guard let instruction, let iteration, let judgeAttempt, let order else { return nil }
      return .judgement(
        InstructionID(instruction), iteration: iteration, order: order, attempt: judgeAttempt)
    case PurposeColumns.newInstruction:
      guard let instruction, let iteration else { return nil }
      return .newInstruction(from: InstructionID(instruction), iteration: iteration)
    case 4:
      guard let subject = subject.flatMap({ EvaluationSubject(rawValue: $0) }), let set, let item,
        let iteration
      else { return nil }
      return .evaluation(subject, set: set, item: item, iteration: iteration)
    case 5: return iteration.map { .fineTuning(iteration: $0) }
    case PurposeColumns.firstInstruction:
      guard let image = subject.flatMap({ Digest(hex: $0) }), let item else { return nil }
      return .firstInstruction(image: image, turn: item)
    case PurposeColumns.judgeCheck:
      guard let item, let judgeAttempt, let order else { return nil }
      return .judgeCheck(pair: item, order: order, attempt: judgeAttempt)
    case PurposeColumns.candidate:
      guard let item, let iteration else { return nil }
      return .candidate(item, iteration: iteration)
    case PurposeColumns.features:
      guard let image = subject.flatMap({ Digest(hex: $0) }), let item, let iteration else {
        return nil
      }
      return .features(image: image, encoder: item, iteration: iteration)
    default: return nil
    }
  }
}

/// The outcome of a proposal in columns.
struct ProposalColumns {
  static let admitted = 0
  static let empty = 1
  static let form = 2
  static let tooSimilar = 3
  static let failed = 4

  var outcome: Int
  var instruction: Int64?
  var rougeL: Double?
  var form: String?
}

extension ProposalColumns {
  init(_ outcome: ProposalOutcome) {
    self.outcome = ProposalColumns.failed
    switch outcome {
    case .admitted(let id):
      (self.outcome, instruction) = (ProposalColumns.admitted, id.number)
    case .rejected(.empty): self.outcome = ProposalColumns.empty
    case .rejected(.form(let words)): (self.outcome, form) = (ProposalColumns.form, words)
    case .rejected(.tooSimilar(let id, let rougeL)):
      (self.outcome, instruction, self.rougeL) = (ProposalColumns.tooSimilar, id.number, rougeL)
    case .rejected(.failed): self.outcome = ProposalColumns.failed
    }
  }

  var value: ProposalOutcome? {
    switch outcome {
    case ProposalColumns.admitted: instruction.map { .admitted(InstructionID($0)) }
    case ProposalColumns.empty: .rejected(.empty)
    case ProposalColumns.form: form.map { .rejected(.form($0)) }
    case ProposalColumns.tooSimilar:
      if let instruction, let rougeL {
        .rejected(.tooSimilar(to: InstructionID(instruction), rougeL: rougeL))
      } else {
        nil
      }
    case ProposalColumns.failed: .rejected(.failed)
    default: nil
    }
  }
}

extension [Int32] {
  /// Little-endian encoding, 4 bytes per element.
  var littleEndian: [UInt8] {
    (0..<4 * count).map { UInt8(truncatingIfNeeded: self[$0 / 4] >> ($0 % 4 * 8)) }
  }

  init(littleEndian bytes: [UInt8]) {
    self = (0..<bytes.count / 4).map { index in
      (0..<4).reduce(0) { $0 | Int32(bytes[4 * index + $1]) << (8 * $1) }
    }
  }
}

extension Date {
  /// Milliseconds since 1970.
  var milliseconds: Int64 { Int64((timeIntervalSince1970 * 1000).rounded()) }

  init(milliseconds: Int64) {
    self.init(timeIntervalSince1970: Double(milliseconds) / 1000)
  }
}
