import ComdKernels

extension FloatBuffer {
  /// A view of some rows of a matrix.
  func rows(_ rows: Range<Int>, of columns: Int) -> FloatBuffer {
    self[rows.lowerBound * columns..<rows.upperBound * columns]
  }

  /// Views of equal parts: the buffer along its first axis.
  func split(into parts: Int) -> [FloatBuffer] {
    (0..<parts).map { rows($0..<$0 + 1, of: count / parts) }
  }
}

/// The rows of one part in a buffer of the shape (count, parts, columns).
func interleavedRows(_ part: Int, of parts: Int, count: Int) -> [Int32] {
  (0..<count).map { Int32($0 * parts + part) }
}
