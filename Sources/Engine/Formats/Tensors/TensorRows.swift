public import ComdBasics

/// The rows of a matrix, decoded to f32 from its mapped file on demand.
///
/// For tables of which few rows are needed at a time: unread rows take no memory, and `release`
/// frees the memory of the others.
public struct TensorRows: Sendable {
  fileprivate let entry: TensorStore.Entry
  public var count: Int { entry.shape[0] }
  public var columns: Int { entry.shape[1] }

  /// - Parameter target: `columns` elements, all overwritten.
  /// - Precondition: `row` is below `count`.
  public func read(_ row: Int, into target: UnsafeMutableBufferPointer<Float>) {
    precondition((0..<count).contains(row), "row \(row) of \(count)")
    precondition(target.count == columns, "\(columns) elements expected")
    entry.file.withBytes(entry.bytes(ofRow: row, rows: count)) { bytes in
      unsafe dequantize(bytes, entry.encoding, into: target, at: 0)
    }
    var span = unsafe target.mutableSpan
    entry.update?.apply(to: &span, firstRow: row)
  }

  /// Removes all rows from this process's memory; reading a row again loads it from the file.
  public func release() { entry.file.release(entry.bytes) }
}

extension TensorStore {
  /// The rows of a matrix that must have `shape`.
  /// - Throws: `FormatError` when the tensor is missing, has another shape or cannot be decoded.
  public func rows(_ name: String, shape: (rows: Int, columns: Int)) throws(FormatError)
    -> TensorRows
  {
    let entry = try decodable(name, shape: [shape.rows, shape.columns])
    precondition(entry.added == 0, "\(name) is not a norm")
    return TensorRows(entry: entry)
  }

  /// Reads the codes of a quantised matrix row by row.
  ///
  /// - Parameter use: receives the row's index and its codes.
  /// - Throws: `FormatError` when the tensor is missing or has another shape.
  /// - Precondition: the tensor's encoding has a `quantization`.
  public func readCodes(
    _ name: String, shape: [Int], _ use: (_ row: Int, _ codes: QuantizedRow) -> Void
  ) throws(FormatError) {
    let entry = try checked(name, shape: shape)
    guard let form = entry.encoding.quantization else {
      preconditionFailure("\(name) is stored as \(entry.encoding)")
    }
    guard let columns = shape.last else { return }
    entry.forEachRow { row, bytes in
      var codes = QuantizedRow(form, columns: columns)
      codes.read(bytes, entry.encoding)
      use(row, codes)
    }
  }

  /// Reads and decodes a matrix row by row.
  ///
  /// - Parameter use: receives the row's index and its elements.
  /// - Throws: `FormatError` when the tensor is missing, has another shape or cannot be decoded.
  public func readRows(
    _ name: String, shape: [Int], _ use: (_ row: Int, _ values: [Float]) -> Void
  ) throws(FormatError) {
    let entry = try decodable(name, shape: shape)
    guard let columns = shape.last else { return }
    precondition(entry.update == nil || shape.count == 2, "\(name) is not a matrix")
    var values = [Float](repeating: 0, count: columns)
    entry.forEachRow { row, bytes in
      unsafe values.withUnsafeMutableBufferPointer {
        unsafe dequantize(bytes, entry.encoding, into: $0, at: 0)
      }
      var span = values.mutableSpan
      entry.update?.apply(to: &span, firstRow: row)
      use(row, values)
    }
  }
}

extension TensorStore.Entry {
  /// Passes the bytes of each row to `use`, and removes those that have been read from this
  /// process's memory.
  fileprivate func forEachRow(_ use: (_ row: Int, _ bytes: Span<UInt8>) -> Void) {
    let rows = shape.dropLast().reduce(1, *)
    var kept = bytes.lowerBound
    for row in 0..<rows {
      let place = bytes(ofRow: row, rows: rows)
      file.withBytes(place) { use(row, $0) }
      // Reordered rows are not read in the order of the file, so they are not released here.
      if interleavedHeadSize == nil, place.upperBound - kept >= 4 << 20 {
        file.release(kept..<place.upperBound)
        kept = place.upperBound
      }
    }
  }
}
