import ComdBasics
import Foundation

@testable import ComdKernels

/// The reference implementation of `attention`, in f64.
func attentionReference(
  into out: FloatBuffer, logSumExp: FloatBuffer, q: FloatBuffer, k: FloatBuffer, v: FloatBuffer,
  _ layout: AttentionLayout, _ shape: AttentionShape
) {
  checkAttention([out, q], [k, v], logSumExp, layout, shape)
  for (row, seen) in visibleRows(layout, shape).enumerated() {
    for head in 0..<shape.heads {
      let (weights, total) = attentionWeights(row, head, seen, q: q, k: k, shape)
      logSumExp[row * shape.heads + head] = Float(total)
      for d in 0..<shape.headSize {
        var sum = 0.0
        for (weight, key) in zip(weights, seen) {
          sum += weight * Double(v[keyOffset(key, head, shape) + d])
        }
        out[row * shape.columns + head * shape.headSize + d] = Float(sum)
      }
    }
  }
}

/// The reference implementation of `attentionBackward`, in f64.
func attentionBackwardReference(
  dq: FloatBuffer, dk: FloatBuffer, dv: FloatBuffer, dOut: FloatBuffer, out: FloatBuffer,
  logSumExp: FloatBuffer,
  q: FloatBuffer, k: FloatBuffer, v: FloatBuffer, _ layout: AttentionLayout, _ shape: AttentionShape
) {
  checkAttention([dq, dOut, out, q], [dk, dv, k, v], logSumExp, layout, shape)
  for target in [dq, dk, dv] { target.fill(0) }
  let size = shape.headSize
  for (row, seen) in visibleRows(layout, shape).enumerated() {
    for head in 0..<shape.heads {
      let (weights, _) = attentionWeights(row, head, seen, q: q, k: k, shape)
      let query = row * shape.columns + head * size
      let dWeights = seen.map { key in
        let start = keyOffset(key, head, shape)
        return (0..<size).reduce(0.0) { $0 + Double(dOut[query + $1]) * Double(v[start + $1]) }
      }
      let mean = zip(weights, dWeights).reduce(0.0) { $0 + $1.0 * $1.1 }
      for (index, key) in seen.enumerated() {
        let start = keyOffset(key, head, shape)
        let dScore = Float(weights[index] * (dWeights[index] - mean) * Double(shape.scale))
        for d in 0..<size {
          dq[query + d] += dScore * k[start + d]
          dk[start + d] += dScore * q[query + d]
          dv[start + d] += Float(weights[index]) * dOut[query + d]
        }
      }
    }
  }
}

/// The reference implementation of `attentionOverPages`, in f64.
func attentionOverPagesReference(
  into out: FloatBuffer, q: FloatBuffer, k: FloatBuffer, v: FloatBuffer, _ batch: PagedBatch,
  layer: Int,
  _ shape: AttentionShape
) {
  let columns = shape.keyValueColumns
  var row = 0
  for sequence in batch.sequences {
    let first = sequence.length - sequence.newRows
    for new in 0..<sequence.newRows {
      let from = (row + new) * columns
      batch.layout.write(
        k[from..<from + columns], v[from..<from + columns], position: first + new,
        of: sequence.pages, layer: layer)
    }
    let keys = FloatBuffer(zeros: sequence.length * columns)
    let values = FloatBuffer(zeros: sequence.length * columns)
    for position in 0..<sequence.length {
      let range = position * columns..<(position + 1) * columns
      batch.layout.read(
        into: keys[range], values[range], position: position, of: sequence.pages, layer: layer)
    }
    for new in 0..<sequence.newRows {
      let seen = Array((0...first + new).suffix(shape.window ?? .max))
      for head in 0..<shape.heads {
        let (weights, _) = attentionWeights(row, head, seen, q: q, k: keys, shape)
        for d in 0..<shape.headSize {
          var sum = 0.0
          for (weight, key) in zip(weights, seen) {
            sum += weight * Double(values[keyOffset(key, head, shape) + d])
          }
          out[row * shape.columns + head * shape.headSize + d] = Float(sum)
        }
      }
      row += 1
    }
  }
}

extension PageLayout {
  /// The indices in a page of element `d` of a head's key and value at a position.
  private func place(_ layer: Int, _ head: Int, _ d: Int, position: Int) -> (key: Int, value: Int) {
    let row = position % rows
    let (keys, values) = (
      keysOffset(layer) + head * headCount, valuesOffset(layer) + head * headCount
    )
    guard precision == .bf16 else {
      return (keys + d * rows + row, values + row * headSize + d)
    }
    // Pairs are neighbors, but VDPBF16PS needs the terms (2, 0), (3, 1), (6, 4), …
    func offset(_ term: Int) -> Int {
      let slot = InstructionSet.best == .avx512bf16 ? term / 4 * 4 + [1, 3, 0, 2][term % 4] : term
      return slot / 2 * 32 + slot % 2
    }
    return (
      keys + row / 16 * 16 * paddedSize + offset(d) + row % 16 * 2,
      values + d / 16 * rows * 16 + offset(row) + d % 16 * 2
    )
  }

  /// The head size, in bf16 rounded up to whole groups.
  private var paddedSize: Int { precision == .f32 ? headSize : (headSize + 31) / 32 * 32 }

  /// Writes one position's key and value, (keyValueHeads · headSize) each, into its page.
  fileprivate func write(
    _ key: FloatBuffer, _ value: FloatBuffer, position: Int, of pages: [FloatBuffer], layer: Int
  ) {
    let page = pages[position / rows]
    for (head, d) in (0..<keyValueHeads).flatMap({ head in (0..<paddedSize).map { (head, $0) } }) {
      // Values after the last position are 0 up to the end of its group.
      if precision == .bf16 {
        for next in position..<position / 32 * 32 + 32 {
          put(0, into: page, at: place(layer, head, d, position: next).value)
        }
      }
      let column = head * headSize + d
      let place = place(layer, head, d, position: position)
      put(d < headSize ? key[column] : 0, into: page, at: place.key)
      put(d < headSize ? value[column] : 0, into: page, at: place.value)
    }
  }

  /// Reads one position's key and value, (keyValueHeads · headSize) each, from its page.
  fileprivate func read(
    into key: FloatBuffer, _ value: FloatBuffer, position: Int, of pages: [FloatBuffer], layer: Int
  ) {
    for column in 0..<columns {
      let (head, d) = column.quotientAndRemainder(dividingBy: headSize)
      let place = place(layer, head, d, position: position)
      key[column] = number(in: pages[position / rows], at: place.key)
      value[column] = number(in: pages[position / rows], at: place.value)
    }
  }

  /// Two bf16 numbers share a word; the first is in its lower half.
  private func put(_ number: Float, into page: FloatBuffer, at place: Int) {
    guard precision == .bf16 else { return page[place] = number }
    let bits = bf16Reference(number).bitPattern, word = page[place / 2].bitPattern
    page[place / 2] = Float(
      bitPattern: place % 2 == 0 ? word & 0xffff_0000 | bits >> 16 : word & 0xffff | bits)
  }

  private func number(in page: FloatBuffer, at place: Int) -> Float {
    guard precision == .bf16 else { return page[place] }
    let word = page[place / 2].bitPattern
    return Float(bitPattern: place % 2 == 0 ? word << 16 : word & 0xffff_0000)
  }
}

/// The rows that each row attends to.
private func visibleRows(_ layout: AttentionLayout, _ shape: AttentionShape) -> [[Int]] {
  layout.pieces.flatMap { piece in
    piece.own.map { row in
      let own = layout.causal ? piece.own.lowerBound..<row + 1 : piece.own
      let later = (0..<Int(layout.lookahead.isEmpty ? 0 : layout.lookahead[row])).map {
        row + 1 + $0
      }
      return Array((Array(piece.prefix) + Array(own)).suffix(shape.window ?? .max)) + later
    }
  }
}

/// Where a query head's key (or value) begins in row `key`.
private func keyOffset(_ key: Int, _ head: Int, _ shape: AttentionShape) -> Int {
  let group = head / (shape.heads / shape.keyValueHeads)
  return key * shape.keyValueColumns + group * shape.headSize
}

/// The softmax of one head's scores in one row, and their log-sum-exp.
private func attentionWeights(
  _ row: Int, _ head: Int, _ seen: [Int], q: FloatBuffer, k: FloatBuffer, _ shape: AttentionShape
) -> (weights: [Double], logSumExp: Double) {
  let query = row * shape.columns + head * shape.headSize
  let scores = seen.map { key in
    let start = keyOffset(key, head, shape)
    let dot = (0..<shape.headSize).reduce(0.0) {
      $0 + Double(q[query + $1]) * Double(k[start + $1])
    }
    return dot * Double(shape.scale)
  }
  let top = scores.max() ?? 0
  let sum = scores.reduce(0) { $0 + exp($1 - top) }
  return (scores.map { exp($0 - top) / sum }, top + log(sum))
}

extension AttentionLayout {
  /// Plain sequences of these lengths; each row sees itself and the rows before it.
  static func causal(_ lengths: [Int]) -> AttentionLayout {
    AttentionLayout(lengths.map { Sequence(prefix: $0) }, causal: true)
  }
}
