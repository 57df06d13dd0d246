import ComdFormats
import ComdKernels

/// A frozen weight of a decoder layer, W (out, in), for training in W8A8.
///
/// A W8A8 matrix is rotated along its sums and scaled across them. The forward pass sums over the
/// inputs and the backward pass over the outputs, so each has its own copy. Together they take
/// 2 bytes for each parameter.
/// - Source: Wortsman et al. 2023 (SwitchBack), arXiv:2304.13013, for 8 bits in both passes.
struct FrozenMatrix: Sendable {
  /// For `Y = X·Wᵀ`.
  let forward: PackedMatrix
  /// For `dX = dY·W`. Its weights are narrow, which is faster with AVX2 and lowers the gradient's
  /// cosine to that of f32 by at most 0.003. In the forward pass, narrow weights lower it by up to
  /// 0.12.
  let backward: PackedMatrix
  /// The exact weights, which stay in their file until the model is saved.
  private let original: TensorRows

  init(_ original: TensorRows, in memory: Arena, on compute: Compute) {
    let outputs = original.count
    let inputs = original.columns
    self.original = original
    forward = PackedMatrix(w8a8: (outputs, inputs), in: memory, on: compute)
    backward = PackedMatrix(w8a8: (inputs, outputs), isNarrow: true, in: memory, on: compute)
    let weight = readOriginal()
    for row in 0..<outputs {
      forward.quantizeRow(row, weight.rows(row..<row + 1, of: inputs).array, on: compute)
    }
    var column = [Float](repeating: 0, count: outputs)
    for input in 0..<inputs {
      for row in 0..<outputs { column[row] = weight[row * inputs + input] }
      backward.quantizeRow(input, column, on: compute)
    }
  }

  /// The exact weights, (out, in), in new memory.
  func readOriginal() -> FloatBuffer {
    defer { original.release() }
    let weight = FloatBuffer(uninitialized: original.count * original.columns)
    for (row, values) in weight.split(into: original.count).enumerated() {
      values.withUnsafeMutableBufferPointer { original.read(row, into: $0) }
    }
    return weight
  }

  /// The bytes that both copies of a weight of this shape take.
  static func bytes(shape: [Int], on compute: Compute) -> Int {
    PackedMatrix.bytes(w8a8: (shape[0], shape[1]), on: compute)
      + PackedMatrix.bytes(w8a8: (shape[1], shape[0]), on: compute)
  }
}

extension ParameterLayout {
  /// The weights that training in W8A8 keeps as a `FrozenMatrix`; none if the backend cannot
  /// multiply them.
  ///
  /// The LM head is not among them. It runs only on the tokens of the loss, and its gradient sums
  /// over the vocabulary, where one scale would round small probabilities to 0.
  func frozenMatrices(on compute: Compute) -> [Parameter] {
    guard compute.canReadQuantized else { return [] }
    return parameters.filter {
      $0.isAdaptable && $0.shape.allSatisfy(PackedMatrix.w8a8Inputs.contains)
    }
  }
}
