import ComdFormats
import ComdKernels

/// A frozen weight of a decoder layer, W (out, in), for training in integers.
///
/// Such a matrix has one scale for each sum. The forward pass sums over the inputs and the backward
/// pass over the outputs, so each has its own copy. Rounding matters far more in the forward pass,
/// so the backward pass has 8 bits even if that has 16.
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

  /// - Parameter integers: of the forward pass.
  init(_ original: TensorRows, _ integers: IntegerScheme, in memory: Arena, on compute: Compute) {
    let outputs = original.count
    let inputs = original.columns
    let weight = Self.read(original)
    self.original = original
    forward = PackedMatrix(integers, of: weight, outputs: outputs, in: memory, on: compute)
    backward = PackedMatrix(.narrowW8A8, outputs: inputs, inputs: outputs, in: memory, on: compute)
    // The columns of one cache line are read together.
    let columns = FloatBuffer(uninitialized: 16 * outputs)
    for first in stride(from: 0, to: inputs, by: 16) {
      let count = min(16, inputs - first)
      for row in 0..<outputs {
        for index in 0..<count {
          columns[index * outputs + row] = weight[row * inputs + first + index]
        }
      }
      for (index, column) in columns.split(into: 16).prefix(count).enumerated() {
        backward.quantizeRow(first + index, column.array, on: compute)
      }
    }
  }

  /// The exact weights, (out, in), in new memory.
  func readOriginal() -> FloatBuffer { Self.read(original) }

  private static func read(_ original: TensorRows) -> FloatBuffer {
    defer { original.release() }
    let weight = FloatBuffer(uninitialized: original.count * original.columns)
    for (row, values) in weight.split(into: original.count).enumerated() {
      values.withUnsafeMutableBufferPointer { original.read(row, into: $0) }
    }
    return weight
  }

  /// The bytes that both copies of a weight of this shape take.
  static func bytes(shape: [Int], _ integers: IntegerScheme, on compute: Compute) -> Int {
    integers.bytes(outputs: shape[0], inputs: shape[1], on: compute)
      + IntegerScheme.narrowW8A8.bytes(outputs: shape[1], inputs: shape[0], on: compute)
  }
}

extension ParameterLayout {
  /// The weights that training in integers keeps as a `FrozenMatrix`; none if the backend cannot
  /// multiply them.
  ///
  /// The LM head is not among them. Its gradient sums over the vocabulary, where one scale would
  /// round small probabilities to 0.
  func frozenMatrices(on compute: Compute) -> [Parameter] {
    guard compute.canReadQuantized else { return [] }
    return parameters.filter {
      $0.isAdaptable && $0.shape.allSatisfy(IntegerScheme.inputs.contains)
    }
  }
}
