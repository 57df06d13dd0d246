import ComdKernels
import ComdMessages
import ComdWire

// Summing and sending values in the training run's gradient format.

extension FloatFormat {
  /// Rounds a rank's gradient to this format before it enters the summation tree.
  func round(_ gradient: FloatBuffer, on compute: Compute) {
    if self == .bf16 { roundToBF16(gradient, on: compute) }
  }

  /// Adds other chunks to `first` one after the other, in one pass over memory. The result reuses a
  /// scratch chunk if there is one.
  /// - Parameters:
  ///   - others: at least one.
  ///   - isWhole: whether the result is the sum of all ranks, which needs a vote.
  func sum(
    _ first: Chunk, adding others: [Chunk], isWhole: Bool, on compute: Compute
  ) -> Chunk {
    let count = first.values.count
    let sum = ([first] + others).first { $0.isScratch }?.values ?? FloatBuffer(uninitialized: count)
    let parts = sum.parts
    // Only the last addition writes to `sum`, which may be one of the inputs.
    let partial = FloatBuffer(uninitialized: others.count > 1 ? parts.first?.count ?? 0 : 0)
    var running = RunningCellVote()
    for part in parts {
      var left = first.values[part]
      for (place, other) in others.enumerated() {
        let target = place == others.count - 1 ? sum[part] : partial[0..<part.count]
        ComdKernels.add(left, other.values[part], into: target, on: compute)
        round(target, on: compute)
        left = target
      }
      if isWhole { running.take(sum[part], on: compute) }
    }
    return Chunk(values: sum, isScratch: true, vote: isWhole ? running.vote : nil)
  }

  /// Adds `other` to `half` and rounds as for sending, so that the sum is bit-identical on
  /// whichever member computes it.
  func add(into half: FloatBuffer, _ other: FloatBuffer, on compute: Compute) {
    ComdKernels.add(into: half, other, on: compute)
    round(half, on: compute)
  }

  /// - Parameter values: for bf16, already rounded by `round`.
  func payload(of values: FloatBuffer) -> Payload {
    switch self {
    case .f32: return values.payload
    case .bf16:
      let packed = packBF16(values)
      return packed.withUnsafeMutableBufferPointer {
        let bytes = UnsafeRawBufferPointer($0)[..<(bytes * values.count)]
        return Payload(keeping: packed, UnsafeRawBufferPointer(rebasing: bytes))
      }
    }
  }

  /// Values received over a mesh; nil if the size is not a whole number of elements.
  func values(_ payload: Payload) -> FloatBuffer? {
    switch self {
    case .f32: FloatBuffer(payload)
    case .bf16: payload.count % 2 == 0 ? FloatBuffer(bf16: payload.bytes) : nil
    }
  }
}

extension CellKind {
  /// The format in which a cell's values are sent: f32 for state, otherwise the gradient format.
  func precision(_ gradientFormat: FloatFormat) -> FloatFormat {
    if case .state = self { .f32 } else { gradientFormat }
  }
}

/// Moves the weights that members compute with towards the master weights, by an update that can be
/// sent in bf16. The next update includes the rounding error of this one.
///
/// - Parameters:
///   - weights: (n), updated.
///   - master: (n).
/// - Returns: (n), the update that was added.
func follow(_ weights: FloatBuffer, master: FloatBuffer, on compute: Compute) -> FloatBuffer {
  let change = FloatBuffer(zeros: weights.count)
  change.copy(from: master)
  addScaled(into: change, weights, by: -1, on: compute)
  roundToBF16(change, on: compute)
  add(into: weights, change, on: compute)
  return change
}
