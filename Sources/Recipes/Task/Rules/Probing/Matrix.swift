import ComdKernels

/// A row-major matrix. Its products are those of the kernels: bit-identical on every machine.
struct Matrix {
  let rows: Int
  let columns: Int
  let values: FloatBuffer

  init(rows: Int, columns: Int) {
    self.rows = rows
    self.columns = columns
    values = FloatBuffer(zeros: rows * columns)
  }

  /// - Parameter columns: the part of each row that is taken.
  init(_ rows: [[Float]], columns: Range<Int>) {
    self.init(rows: rows.count, columns: columns.count)
    for (index, row) in rows.enumerated() { self[index].copy(from: Array(row[columns])) }
  }

  /// A view of a row.
  subscript(row: Int) -> FloatBuffer { values[row * columns..<(row + 1) * columns] }

  subscript(rows: Range<Int>, columns: Range<Int>) -> Matrix {
    get {
      let block = Matrix(rows: rows.count, columns: columns.count)
      for (index, row) in rows.enumerated() { block[index].copy(from: self[row][columns]) }
      return block
    }
    nonmutating set {
      for (index, row) in rows.enumerated() { self[row][columns].copy(from: newValue[index]) }
    }
  }

  /// One of the two factors of a product.
  enum Factor {
    case left, right
  }

  /// The product with another matrix, which is the right factor.
  ///
  /// - Parameter transposed: the factor that is transposed first, if there is one.
  func times(_ other: Matrix, transposing transposed: Factor? = nil, on compute: Compute) -> Matrix
  {
    let transposesLeft = transposed == .left
    let transposesRight = transposed == .right
    let product = Matrix(
      rows: transposesLeft ? columns : rows, columns: transposesRight ? other.rows : other.columns)
    let shape = MatMulShape(
      m: product.rows, n: product.columns, k: transposesLeft ? rows : columns,
      transposeA: transposesLeft, transposeB: transposesRight)
    matmul(into: product.values, values, other.values, shape, on: compute)
    return product
  }

  /// Subtracts each column's mean, and returns the means.
  func center(on compute: Compute) -> FloatBuffer {
    let means = FloatBuffer(zeros: columns)
    addColumnSums(into: means, values, on: compute)
    scale(means, by: 1 / Float(rows), on: compute)
    for row in 0..<rows { addScaled(into: self[row], means, by: -1, on: compute) }
    return means
  }

  /// The sum of squares of each column.
  var columnSquares: [Double] {
    var sums = [Double](repeating: 0, count: columns)
    for row in 0..<rows {
      for (column, value) in self[row].array.enumerated() { sums[column] += Double(value * value) }
    }
    return sums
  }

  /// For a symmetric, positive semidefinite matrix A: the lower triangular W with
  /// WᵀW = (A + λI)⁻¹, the inverse of the Cholesky factor. It recurses on halves, so that nearly
  /// all the work is in matmuls.
  ///
  /// - Source: Golub & Van Loan 2013, "Matrix Computations", section 4.2.9.
  func inverseFactor(adding lambda: Float, on compute: Compute) -> Matrix {
    let factor = Matrix(rows: rows, columns: rows)
    guard rows > 1 else {
      // Rounding can take a Schur complement below 0.
      factor.values[0] = 1 / (max(0, values[0]) + lambda).squareRoot()
      return factor
    }
    let top = 0..<rows / 2
    let bottom = rows / 2..<rows
    let first = self[top, top].inverseFactor(adding: lambda, on: compute)
    let below = self[bottom, top].times(first, transposing: .right, on: compute)
    let rest = self[bottom, bottom]
    let explained = below.times(below, transposing: .right, on: compute)
    addScaled(into: rest.values, explained.values, by: -1, on: compute)
    let second = rest.inverseFactor(adding: lambda, on: compute)
    let corner = second.times(below.times(first, on: compute), on: compute)
    scale(corner.values, by: -1, on: compute)
    factor[top, top] = first
    factor[bottom, top] = corner
    factor[bottom, bottom] = second
    return factor
  }

  /// (A + λI)⁻¹ times another matrix, if this is the `inverseFactor` of A.
  func solving(_ other: Matrix, on compute: Compute) -> Matrix {
    times(times(other, on: compute), transposing: .left, on: compute)
  }
}
