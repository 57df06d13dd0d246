import CComdKernels

/// The index of each row's largest value: the first of equal ones, 0 if all are NaN.
///
/// - Parameters:
///   - places: one for each row, overwritten.
///   - x: (rows, columns).
public func argmaxRows(
  into places: inout [Int32], _ x: FloatBuffer, columns: Int, on compute: Compute
) {
  precondition(x.count == places.count * columns, "(\(places.count), \(columns)) expected")
  unsafe places.withUnsafeMutableBufferPointer { places in
    var work = unsafe ck_argmax()
    unsafe work.rows = places.count
    unsafe work.columns = columns
    unsafe work.x = UnsafePointer(x.base)
    unsafe work.places = places.baseAddress
    unsafe ck_argmax_run(compute.pool, &work)
  }
}
