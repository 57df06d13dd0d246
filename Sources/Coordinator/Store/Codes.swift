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

enum PurposeCode: Int, SQLValue {
  case teacherAnswer = 0
  case studentAnswer, judgement, newInstruction, evaluation, fineTuning, firstInstruction
  case judgeCheck, candidate, features

  var stored: StoredValue { rawValue.stored }
}

enum ProposalCode: Int, SQLValue {
  case admitted = 0
  case empty, form, tooSimilar, failed

  var stored: StoredValue { rawValue.stored }
}

/// The columns of `jobs j` that hold a job's purpose.
let purposeColumns = """
  j.purpose, j.iteration, j.instruction, j.presentation, j.judge_attempt, j.subject, j.eval_set,
  j.item
  """

extension JobKind {
  /// The values of `purposeColumns`; those that do not apply are null.
  var columns: SQLValues {
    func row(
      _ code: PurposeCode, iteration: Int?, instruction: InstructionID? = nil,
      order: PresentationOrder? = nil, attempt: Int? = nil, subject: String? = nil,
      set: Int? = nil, item: Int? = nil
    ) -> SQLValues {
      [code, iteration, instruction?.number, order?.rawValue, attempt, subject, set, item]
    }
    return switch self {
    case .teacherAnswer(let id): row(.teacherAnswer, iteration: nil, instruction: id)
    case .studentAnswer(let id, let iteration):
      row(.studentAnswer, iteration: iteration, instruction: id)
    case .judgement(let id, let iteration, let order, let attempt):
      row(.judgement, iteration: iteration, instruction: id, order: order, attempt: attempt)
    case .newInstruction(let source, let iteration):
      row(.newInstruction, iteration: iteration, instruction: source)
    case .evaluation(let subject, let set, let item, let iteration):
      row(.evaluation, iteration: iteration, subject: subject.rawValue, set: set, item: item)
    case .fineTuning(let iteration): row(.fineTuning, iteration: iteration)
    case .firstInstruction(let image, let turn):
      row(.firstInstruction, iteration: 0, subject: image.hex, item: turn)
    case .judgeCheck(let pair, let order, let attempt):
      row(.judgeCheck, iteration: 1, order: order, attempt: attempt, item: pair)
    case .candidate(let index, let iteration): row(.candidate, iteration: iteration, item: index)
    case .features(let image, let encoder, let iteration):
      row(.features, iteration: iteration, subject: image.hex, item: encoder)
    case .prediction: preconditionFailure("a run has no predictions")
    }
  }
}

extension ProposalOutcome {
  /// The values of `outcome`, `instruction`, `rouge_l` and `form`.
  var columns: SQLValues {
    switch self {
    case .admitted(let id): [ProposalCode.admitted, id.number, nil, nil]
    case .rejected(.empty): [ProposalCode.empty, nil, nil, nil]
    case .rejected(.form(let words)): [ProposalCode.form, nil, nil, words]
    case .rejected(.tooSimilar(let id, let score)):
      [ProposalCode.tooSimilar, id.number, score, nil]
    case .rejected(.failed): [ProposalCode.failed, nil, nil, nil]
    }
  }
}

extension Fields {
  /// Reads `purposeColumns`, which follow the first field.
  func purpose() throws -> JobKind {
    func given<Value>(_ value: Value?) throws -> Value {
      guard let value else { throw damaged(1) }
      return value
    }
    let code = try PurposeCode(rawValue: integer(1, in: .counts))
    let iteration = try optionalInteger(2, in: .iterations)
    let id = try isNull(3) ? nil : InstructionID(ordinal(3))
    let order = try optionalInteger(4, in: .counts).flatMap(PresentationOrder.init(rawValue:))
    let (attempt, subject) = try (optionalInteger(5, in: .counts), optionalText(6) ?? "")
    let (set, item) = try (optionalInteger(7, in: .counts), optionalInteger(8, in: .counts))
    return switch try given(code) {
    case .teacherAnswer: try .teacherAnswer(given(id))
    case .studentAnswer: try .studentAnswer(given(id), iteration: given(iteration))
    case .judgement:
      try .judgement(
        given(id), iteration: given(iteration), order: given(order), attempt: given(attempt))
    case .newInstruction: try .newInstruction(from: given(id), iteration: given(iteration))
    case .evaluation:
      try .evaluation(
        given(EvaluationSubject(rawValue: subject)), set: given(set), item: given(item),
        iteration: given(iteration))
    case .fineTuning: try .fineTuning(iteration: given(iteration))
    case .firstInstruction:
      try .firstInstruction(image: given(Digest(hex: subject)), turn: given(item))
    case .judgeCheck:
      try .judgeCheck(pair: given(item), order: given(order), attempt: given(attempt))
    case .candidate: try .candidate(given(item), iteration: given(iteration))
    case .features:
      try .features(
        image: given(Digest(hex: subject)), encoder: given(item), iteration: given(iteration))
    }
  }

  /// Reads `ProposalOutcome.columns`, starting at `first`.
  func proposal(from first: Int) throws -> ProposalOutcome {
    let code = try ProposalCode(rawValue: integer(first, in: .counts))
    let id = try isNull(first + 1) ? nil : InstructionID(ordinal(first + 1))
    let rougeL = try isNull(first + 2) ? nil : real(first + 2)
    return switch (code, id, rougeL, try optionalText(first + 3)) {
    case (.admitted, let id?, _, _): .admitted(id)
    case (.empty, _, _, _): .rejected(.empty)
    case (.form, _, _, let words?): .rejected(.form(words))
    case (.tooSimilar, let id?, let rougeL?, _): .rejected(.tooSimilar(to: id, rougeL: rougeL))
    case (.failed, _, _, _): .rejected(.failed)
    default: throw damaged(first)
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
}
