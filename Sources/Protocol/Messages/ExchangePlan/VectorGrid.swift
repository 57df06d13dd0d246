/// How a parameter vector is divided: into shards, which have owners, and each shard into cells,
/// which are summed and sent one by one.
public struct VectorGrid: Hashable, Sendable {
  /// Number of elements in the vector.
  public let count: Int
  /// The elements of each cell; none is empty.
  public let cells: [Range<Int>]
  /// The shard of each cell.
  public let shardOfCell: [Int]
  /// The cells of each shard; none where there are more shards than elements.
  public let cellsOfShard: [Range<Int>]

  /// - Parameter cellMax: maximum elements per cell.
  public init(count: Int, shards: Int, cellMax: Int) {
    precondition(count >= 0 && shards > 0 && cellMax > 0, "a vector, shards and cells expected")
    self.count = count
    var cells: [Range<Int>] = []
    var shardOfCell: [Int] = []
    var cellsOfShard: [Range<Int>] = []
    for shard in 0..<shards {
      let range = shardRange(shard, of: count, shards: shards)
      let parts = (range.count + cellMax - 1) / cellMax
      let first = cells.count
      for part in 0..<parts {
        let cell = shardRange(part, of: range.count, shards: parts)
        cells.append(range.lowerBound + cell.lowerBound..<range.lowerBound + cell.upperBound)
        shardOfCell.append(shard)
      }
      cellsOfShard.append(first..<cells.count)
    }
    self.cells = cells
    self.shardOfCell = shardOfCell
    self.cellsOfShard = cellsOfShard
  }

  /// The elements of a shard.
  public func range(ofShard shard: Int) -> Range<Int> {
    shardRange(shard, of: count, shards: cellsOfShard.count)
  }
}
