import ComdMessages
import Foundation

// How domain values are stored in columns. The codes are part of the schema: add new ones, but
// never change existing ones.

/// The column `state` of `job_states`. `JobTransition` and `Exclusion` change it.
package enum JobStateCode: Int {
  case open = 0
  case leased, done, quarantined
  /// The job is no longer needed, a limit has declined it, a restart has ended its quarantine, or
  /// its result came from a faulty worker.
  case discarded
}

/// The column `outcome` of `attempts`, which is NULL until the attempt has ended.
package enum OutcomeCode: Int, SQLValue {
  case success = 1
  case failure

  package var stored: StoredValue { rawValue.stored }
}

/// The column `comparison` of `duplicates`: how a further result compares with the accepted one.
package enum ComparisonCode: Int, SQLValue {
  case different = 0
  case equal
  /// The job has no accepted result yet.
  case pending

  package var stored: StoredValue { rawValue.stored }
}

// SQL names a code as in `state IN (\(code: .open, .leased))`. That puts its number into the text,
// which a partial index needs: SQLite does not use one for a bound parameter without preparing the
// statement again.
extension DefaultStringInterpolation {
  package mutating func appendInterpolation(code states: JobStateCode...) {
    appendLiteral(states.map { String($0.rawValue) }.joined(separator: ", "))
  }

  package mutating func appendInterpolation(code outcome: OutcomeCode) {
    appendInterpolation(outcome.rawValue)
  }

  package mutating func appendInterpolation(code comparison: ComparisonCode) {
    appendInterpolation(comparison.rawValue)
  }
}

/// The columns of `jobs j` that hold a job's label.
let labelColumns = "j.array, j.item, j.role, j.unit"

extension JobLabel {
  /// The values of `labelColumns`.
  var columns: SQLValues { [array.name, index, array.role.rawValue, array.unit.rawValue] }
}

extension Fields {
  /// Reads `labelColumns`, starting at `first`.
  func label(from first: Int) throws(StoreError) -> JobLabel {
    guard let role = ModelRole(rawValue: try text(first + 2)) else { throw damaged(first + 2) }
    guard let unit = JobArray.Unit(rawValue: try integer(first + 3, in: .counts)) else {
      throw damaged(first + 3)
    }
    let array = JobArray(try text(first), role: role, unit: unit)
    return array[try integer(first + 1, in: .jobIndices)]
  }
}

extension ClosedRange<Int> {
  /// An index may be derived from a digest. Nothing is computed from it.
  static var jobIndices: Self { 0...Int.max }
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
  package var milliseconds: Int64 { Int64((timeIntervalSince1970 * 1000).rounded()) }
}
