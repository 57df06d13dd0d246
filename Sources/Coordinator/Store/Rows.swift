import CComdSQLite
package import ComdMessages
package import Foundation

/// A row whose values are read by position. An invalid value throws an error instead of crashing.
///
/// Values are read directly from SQLite's memory: restoring a run with a million jobs reads ten
/// million values, so copying each through `Data` would be slow.
@safe
package struct Fields {
  /// The statement whose current row this is.
  let statement: OpaquePointer

  package func text(_ index: Int) throws(StoreError) -> String {
    guard let text = try optionalText(index) else { throw damaged(index) }
    return text
  }

  package func optionalText(_ index: Int) throws(StoreError) -> String? {
    guard let bytes = unsafe bytes(index) else { return nil }
    guard let text = unsafe String(validating: bytes, as: UTF8.self) else { throw damaged(index) }
    return text
  }

  package func isNull(_ index: Int) -> Bool {
    unsafe sqlite3_column_type(statement, CInt(index)) == SQLITE_NULL
  }

  /// An integer within a range. The range has no default, so that every caller states its bounds.
  package func integer(_ index: Int, in range: ClosedRange<Int>) throws(StoreError) -> Int {
    let value = Int(try bits(index))
    guard range.contains(value) else { throw damaged(index) }
    return value
  }

  /// Like `integer`; nil for NULL.
  func optionalInteger(_ index: Int, in range: ClosedRange<Int>) throws(StoreError) -> Int? {
    isNull(index) ? nil : try integer(index, in: range)
  }

  /// Reads a column of milliseconds as seconds.
  func seconds(_ index: Int) throws(StoreError) -> Double {
    Double(try integer(index, in: .milliseconds)) / 1000
  }

  /// A column with milliseconds since 1970.
  package func date(_ index: Int) throws(StoreError) -> Date {
    Date(timeIntervalSince1970: try seconds(index))
  }

  /// The ID of an instruction, a job or an event.
  package func ordinal(_ index: Int) throws(StoreError) -> Int64 {
    Int64(try integer(index, in: .ordinals))
  }

  package func flag(_ index: Int) throws(StoreError) -> Bool { try bits(index) != 0 }

  /// A random number or a seed: any 64 bits.
  func word(_ index: Int) throws(StoreError) -> UInt64 { UInt64(bitPattern: try bits(index)) }

  private func bits(_ index: Int) throws(StoreError) -> Int64 {
    guard unsafe sqlite3_column_type(statement, CInt(index)) == SQLITE_INTEGER else {
      throw damaged(index)
    }
    return unsafe sqlite3_column_int64(statement, CInt(index))
  }

  package func real(_ index: Int) throws(StoreError) -> Double {
    switch unsafe sqlite3_column_type(statement, CInt(index)) {
    case SQLITE_FLOAT, SQLITE_INTEGER: return unsafe sqlite3_column_double(statement, CInt(index))
    default: throw damaged(index)
    }
  }

  package func digest(_ index: Int) throws(StoreError) -> Digest {
    guard let digest = try optionalDigest(index) else { throw damaged(index) }
    return digest
  }

  func optionalDigest(_ index: Int) throws(StoreError) -> Digest? {
    guard let bytes = unsafe bytes(index) else { return nil }
    guard let digest = unsafe Digest(bytes: bytes) else { throw damaged(index) }
    return digest
  }

  /// Decodes concatenated digests.
  package func digests(_ index: Int) throws(StoreError) -> [Digest] {
    guard let bytes = unsafe bytes(index) else { return [] }
    guard bytes.count > 0, bytes.count % 32 == 0 else { throw damaged(index) }
    return stride(from: 0, to: bytes.count, by: 32).compactMap { start in
      unsafe Digest(bytes: bytes[start..<start + 32])
    }
  }

  package func data(_ index: Int) throws(StoreError) -> [UInt8] {
    guard let bytes = unsafe bytes(index) else { throw damaged(index) }
    return unsafe Array(bytes)
  }

  /// The bytes of a text or blob, valid until the statement's next step; nil for NULL.
  private func bytes(_ index: Int) -> UnsafeBufferPointer<UInt8>? {
    guard unsafe sqlite3_column_type(statement, CInt(index)) != SQLITE_NULL else { return nil }
    // The order matters: the first call may convert the value, the second returns its new size.
    let start = unsafe sqlite3_column_blob(statement, CInt(index))
    let count = Int(unsafe sqlite3_column_bytes(statement, CInt(index)))
    return unsafe UnsafeBufferPointer(
      start: start?.assumingMemoryBound(to: UInt8.self), count: count)
  }

  /// A blob in one of this program's formats.
  package func decoded<Value>(_ index: Int, _ decode: ([UInt8]) throws -> Value) throws(StoreError)
    -> Value
  {
    guard let value = try? decode(data(index)) else { throw damaged(index) }
    return value
  }

  func stop(_ index: Int) throws(StoreError) -> StopReason {
    guard let stop = StopReason(rawValue: try integer(index, in: .counts)) else {
      throw damaged(index)
    }
    return stop
  }

  /// The row's values as they are, for a copy.
  func values() throws(StoreError) -> SQLValues {
    var values: SQLValues = []
    for index in 0..<Int(unsafe sqlite3_column_count(statement)) {
      switch unsafe sqlite3_column_type(statement, CInt(index)) {
      case SQLITE_NULL: values.append(nil)
      case SQLITE_INTEGER: values.append(try bits(index))
      case SQLITE_FLOAT: values.append(try real(index))
      case SQLITE_TEXT where (try? text(index)) != nil: values.append(try text(index))
      default: values.append(try data(index))
      }
    }
    return values
  }

  func damaged(_ index: Int) -> StoreError {
    let name = unsafe String(cString: sqlite3_column_name(statement, CInt(index)))
    return .corrupt(path: "run.sqlite", reason: "invalid value in column \(name)")
  }
}
