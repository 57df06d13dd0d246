import CComdKernels
import ComdBasics

/// Cosines and sines of rotary position embeddings, computed once.
///
/// The angle of pair i at position p is `p · base^(−2i / headSize) / divisor(i)`, each step rounded
/// to f32 as `transformers` does.
/// - Source: Su et al. 2021, eq. 15.
public struct RotaryTable: Sendable {
  public let headSize: Int
  public let positions: Int
  /// (positions, headSize / 2)
  let cosines: FloatBuffer
  /// (positions, headSize / 2)
  let sines: FloatBuffer

  /// - Parameter divisors: headSize / 2 numbers that the angles are divided by; empty: all 1.
  /// - Precondition: an even head size.
  public init(headSize: Int, base: Float, divisors: [Float] = [], positions: Int) {
    precondition(
      divisors.isEmpty || divisors.count == headSize / 2, "\(headSize / 2) divisors expected")
    precondition(headSize > 0 && headSize % 2 == 0, "an even head size expected, not \(headSize)")
    precondition(positions >= 0, "a count of 0 or more expected, \(positions) given")
    self.headSize = headSize
    self.positions = positions
    let half = headSize / 2
    cosines = FloatBuffer(zeros: positions * half)
    sines = FloatBuffer(zeros: positions * half)
    for i in 0..<half {
      let exponent = Float(2 * i) / Float(headSize)
      let whole = 1 / Float(PortableMath.pow(Double(base), Double(exponent)))
      let frequency = divisors.isEmpty ? whole : whole / divisors[i]
      for position in 0..<positions {
        let angle = Double(Float(position) * frequency)
        cosines[position * half + i] = Float(PortableMath.cos(angle))
        sines[position * half + i] = Float(PortableMath.sin(angle))
      }
    }
  }

  /// A table with a position for each row of a pass, for positions that have several axes.
  ///
  /// - Parameter source: where `table` has the angle of a row's pair.
  public init(
    from table: RotaryTable, headSize: Int, rows: Int,
    source: (_ row: Int, _ pair: Int) -> (position: Int, pair: Int)
  ) {
    self.headSize = headSize
    positions = rows
    let half = headSize / 2
    cosines = FloatBuffer(zeros: rows * half)
    sines = FloatBuffer(zeros: rows * half)
    for index in 0..<rows * half {
      let (position, pair) = source(index / half, index % half)
      cosines[index] = table.cosines[position * table.headSize / 2 + pair]
      sines[index] = table.sines[position * table.headSize / 2 + pair]
    }
  }
}

/// Rotates every head of every row by the angles of its position, in place: value i with value
/// i + headSize / 2, as in Hugging Face's weights.
///
/// - Parameters:
///   - x: (T, heads, headSize), overwritten.
///   - positions: (T), each below `table.positions`.
///   - inverse: rotates back; this is also the backward pass of the rotation.
/// - Precondition: `x.count` is a multiple of T · headSize.
public func rotate(
  _ x: FloatBuffer, positions: [Int32], _ table: RotaryTable, inverse: Bool = false,
  on compute: Compute
) {
  guard !positions.isEmpty else { return }
  precondition(
    x.count % (positions.count * table.headSize) == 0, "(T, heads, \(table.headSize)) expected")
  for position in positions {
    precondition(
      position >= 0 && position < table.positions, "\(position) not in 0..<\(table.positions)")
  }
  var call = unsafe ck_rotation()
  unsafe call.rows = positions.count
  unsafe call.heads = x.count / positions.count / table.headSize
  unsafe call.size = table.headSize
  unsafe call.inverse = inverse
  unsafe call.x = x.base
  unsafe (call.cosines, call.sines) = (
    UnsafePointer(table.cosines.base), UnsafePointer(table.sines.base)
  )
  unsafe positions.withUnsafeBufferPointer { places in
    unsafe call.positions = places.baseAddress
    unsafe ck_rotate(compute.pool, &call)
  }
}
