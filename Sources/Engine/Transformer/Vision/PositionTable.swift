import Foundation
import ComdKernels

/// A vision tower's position table, resized to another grid of patches.
///
/// Patch positions are resized bicubically (`a = −0.75`, borders repeated, no antialiasing) as
/// `torch.nn.functional.interpolate(mode: "bicubic", align_corners: False)` does; the class token's
/// position stays. If the grid is the table's own, the table is used unchanged.
/// - Source: Keys 1981, eq. 4; `interpolate_pos_encoding` of transformers.
struct PositionTable {
  /// Grid of the table: `side` × `side`.
  let side: Int
  let gridRows: Int
  let gridColumns: Int
  var classRows = 1
  /// Resize bilinearly with aligned corners instead.
  var isLinear = false

  var isIdentity: Bool { gridRows == side && gridColumns == side }

  /// - Parameters:
  ///   - positions: (classRows + gridRows · gridColumns, hiddenSize), overwritten.
  ///   - table: (classRows + side², hiddenSize).
  func resize(into positions: FloatBuffer, _ table: FloatBuffer, columns: Int, on compute: Compute)
  {
    guard !isIdentity else { return positions.copy(from: table) }
    positions.fill(0)
    positions[0..<classRows * columns].copy(from: table[0..<classRows * columns])
    forEachTap { cell, source, weight in
      addScaled(
        into: positions[cell * columns..<(cell + 1) * columns],
        table[source * columns..<(source + 1) * columns], by: weight, on: compute)
    }
  }

  /// The backward pass of `resize`.
  ///
  /// - Parameters:
  ///   - dTable: (classRows + side², hiddenSize), added to.
  ///   - dPositions: (classRows + gridRows · gridColumns, hiddenSize).
  func resizeBackward(
    dTable: FloatBuffer, _ dPositions: FloatBuffer, columns: Int, on compute: Compute
  ) {
    guard !isIdentity else { return add(into: dTable, dPositions, on: compute) }
    if classRows > 0 { add(into: dTable[0..<columns], dPositions[0..<columns], on: compute) }
    forEachTap { cell, source, weight in
      addScaled(
        into: dTable[source * columns..<(source + 1) * columns],
        dPositions[cell * columns..<(cell + 1) * columns], by: weight, on: compute)
    }
  }

  /// Calls `body` for the neighbours of each patch with the patch's row in the resized table,
  /// the neighbour's row in the original table, and its weight.
  private func forEachTap(_ body: (_ cell: Int, _ source: Int, _ weight: Float) -> Void) {
    let down = (0..<gridRows).map { taps(of: $0, outputs: gridRows) }
    let across = (0..<gridColumns).map { taps(of: $0, outputs: gridColumns) }
    for row in 0..<gridRows {
      for column in 0..<gridColumns {
        let cell = classRows + row * gridColumns + column
        for y in down[row] {
          for x in across[column] {
            body(cell, classRows + y.source * side + x.source, y.weight * x.weight)
          }
        }
      }
    }
  }

  private func taps(of output: Int, outputs: Int) -> [(source: Int, weight: Float)] {
    if isLinear {
      let place = Float(output * (side - 1)) / Float(max(1, outputs - 1))
      let t = place - place.rounded(.down)
      return [(Int(place), 1 - t), (min(Int(place) + 1, side - 1), t)]
    }
    let scale = Float(side) / Float(outputs)
    let place = scale * (Float(output) + 0.5) - 0.5
    let first = place.rounded(.down)
    let t = place - first
    let weights = [outer(t + 1), inner(t), inner(1 - t), outer(2 - t)]
    return weights.enumerated().map { offset, weight in
      (min(max(Int(first) - 1 + offset, 0), side - 1), weight)
    }
  }

  /// The cubic kernel at distances up to 1.
  private func inner(_ t: Float) -> Float { ((a + 2) * t - (a + 3)) * t * t + 1 }
  /// The cubic kernel at distances from 1 to 2.
  private func outer(_ t: Float) -> Float { ((a * t - 5 * a) * t + 8 * a) * t - 4 * a }
  private var a: Float { -0.75 }
}
