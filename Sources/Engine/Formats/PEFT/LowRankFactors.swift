/// The factors B·A of the difference between two versions of a matrix.
///
/// Merging LoRA adapters, even several one after another, changes a weight by a matrix of low rank.
/// So one adapter that has the effect of all of them can be recovered from f32 weights.
public struct LowRankFactors: Sendable {
  /// `rank` rows of A, each (in).
  public private(set) var a: [[Float]] = []
  /// `rank` columns of B, each (out).
  public private(set) var b: [[Float]] = []

  public var rank: Int { a.count }

  /// The error that may remain in a row, relative to the longest row of the matrix. It is above the
  /// rounding errors of merging in f32, and 400 times below those of storing the matrix in bf16.
  private static let tolerance: Float = 1e-5

  /// Gram-Schmidt with pivoting: the longest row of the remaining difference becomes a row of A.
  ///
  /// - Parameters:
  ///   - new: (out, columns), row-major; `old` likewise.
  /// - Returns: nil if the difference has a rank above `rankMax`, or is not finite.
  /// - Source: Businger and Golub 1965, "Linear least squares solutions by Householder
  ///   transformations", for the pivoting.
  public init?(of new: [Float], minus old: [Float], columns: Int, rankMax: Int) {
    precondition(new.count == old.count && new.count % columns == 0, "two equal shapes expected")
    var rest = new
    var squares = [Float](repeating: 0, count: new.count / columns)
    /// Changes each row of `rest`, and records its squared norm.
    func update(_ change: (_ index: Int, _ row: UnsafeMutableBufferPointer<Float>) -> Void) {
      unsafe rest.withUnsafeMutableBufferPointer { rest in
        for index in squares.indices {
          let row = unsafe UnsafeMutableBufferPointer(
            rebasing: rest[index * columns..<(index + 1) * columns])
          unsafe change(index, row)
          squares[index] = unsafe dot(UnsafeBufferPointer(row), UnsafeBufferPointer(row))
        }
      }
    }
    unsafe update { _, _ in }
    let limit = Self.tolerance * Self.tolerance * (squares.max() ?? 0)
    unsafe update { index, row in
      for column in 0..<columns { unsafe row[column] -= old[index * columns + column] }
    }
    guard squares.allSatisfy(\.isFinite) else { return nil }
    while let longest = squares.max(), longest > limit, let pivot = squares.firstIndex(of: longest)
    {
      guard a.count < rankMax else { return nil }
      let direction = rest[pivot * columns..<(pivot + 1) * columns].map {
        $0 / longest.squareRoot()
      }
      var shares = [Float](repeating: 0, count: squares.count)
      unsafe direction.withUnsafeBufferPointer { direction in
        unsafe update { index, row in
          shares[index] = unsafe dot(UnsafeBufferPointer(row), direction)
          unsafe addScaled(-shares[index], direction, to: row)
        }
      }
      a.append(direction)
      b.append(shares)
    }
  }
}

/// target += factor · source
/// - Precondition: both have the same length.
func addScaled(
  _ factor: Float, _ source: UnsafeBufferPointer<Float>,
  to target: UnsafeMutableBufferPointer<Float>
) {
  precondition(source.count == target.count, "equal lengths expected")
  guard let from = source.baseAddress, let to = target.baseAddress else { return }
  for index in 0..<source.count { unsafe to[index] += factor * from[index] }
}

/// The sum of products, in an order that is the same on every machine.
/// - Precondition: both have the same length.
func dot(_ x: UnsafeBufferPointer<Float>, _ y: UnsafeBufferPointer<Float>) -> Float {
  precondition(x.count == y.count, "equal lengths expected")
  typealias Lanes = SIMD16<Float>
  let left = UnsafeRawBufferPointer(x)
  let right = UnsafeRawBufferPointer(y)
  let whole = x.count - x.count % Lanes.scalarCount
  var lanes = Lanes.zero
  for index in stride(from: 0, to: whole, by: Lanes.scalarCount) {
    let first = unsafe left.loadUnaligned(fromByteOffset: 4 * index, as: Lanes.self)
    let second = unsafe right.loadUnaligned(fromByteOffset: 4 * index, as: Lanes.self)
    lanes += first * second
  }
  var sum: Float = 0
  for lane in lanes.indices { sum += lanes[lane] }
  for index in whole..<x.count { sum += unsafe x[index] * y[index] }
  return sum
}
