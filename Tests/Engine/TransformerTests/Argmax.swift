import ComdKernels

/// The index of the largest value: the first of equal ones, 0 if all are NaN.
func argmax(_ row: FloatBuffer) -> Int32 {
  let numbers = (0..<row.count).filter { !row[$0].isNaN }
  return Int32(numbers.max { row[$0] < row[$1] } ?? 0)
}
