import ComdKernels
package import ComdMessages
import ComdWire
import ComdWorkerCore

/// The values of a cell while they are being summed.
struct Chunk: Sendable {
  var values: FloatBuffer
  /// Whether `values` may be overwritten: yes if they came from a peer or are a sum made here, no
  /// if they are a gradient that this member computed.
  var isScratch: Bool
  /// Set for the sum of all ranks.
  var vote: CellVote?
}

/// A cell's contribution to a vote.
struct CellVote: Equatable {
  var sumOfSquares: Double
  var check: UInt64
}

extension CellVote {
  init(of values: FloatBuffer, on compute: Compute) {
    var running = RunningCellVote()
    for part in values.parts { running.take(values[part], on: compute) }
    self = running.vote
  }
}

/// Computes a `CellVote` part by part, while each part is in the CPU's cache.
struct RunningCellVote {
  private var sumOfSquares = 0.0
  private var checksum = Checksum()

  var vote: CellVote { CellVote(sumOfSquares: sumOfSquares, check: checksum.value) }

  /// - Parameter part: the next of `FloatBuffer.parts`.
  mutating func take(_ part: FloatBuffer, on compute: Compute) {
    sumOfSquares += ComdKernels.sumOfSquares(part, on: compute)
    checksum.take(part)
  }
}

/// The state that replicas store for a shard besides its weights: the optimizer's moments and, with
/// bf16 gradients, the master weights.
struct ReplicaState: Sendable {
  var moments: [FloatBuffer]
  var master: FloatBuffer?

  init(zeros count: Int, _ gradientFormat: FloatFormat) {
    moments = (0..<optimizerMoments).map { _ in FloatBuffer(zeros: count) }
    if gradientFormat == .bf16 { master = FloatBuffer(zeros: count) }
  }

  /// The initial state of a training run that starts from these weights.
  init(from weights: FloatBuffer, _ gradientFormat: FloatFormat) {
    self.init(zeros: weights.count, gradientFormat)
    master?.copy(from: weights)
  }

  /// A slice that shares the same memory.
  subscript(range: Range<Int>) -> ReplicaState {
    var part = self
    part.moments = moments.map { $0[range] }
    part.master = master?[range]
    return part
  }

  /// Nil for parts that this state does not include.
  subscript(part: StatePart) -> FloatBuffer? {
    switch part {
    case .weights: nil
    case .moment(let number): moments.indices.contains(number) ? moments[number] : nil
    case .master: master
    }
  }

  /// All vectors, in the order of a checkpoint.
  var parts: [FloatBuffer] { moments + (master.map { [$0] } ?? []) }
}

/// A cell that a committed step changes.
struct CellUpdate: Sendable {
  var cell: Int
  /// The range of its elements in the parameter vector.
  var range: Range<Int>
  var gradient: FloatBuffer
  /// Moments and master weights of this cell.
  var state: ReplicaState
}

/// Events from the exchange to the compute thread.
package enum ExchangeEvent: Sendable {
  /// All weights of the open step are here.
  case compute(StepPlan, place: Int)
  /// The moments of a shard must be loaded from the plan's base.
  case load(shard: Int, StepPlan)
  /// All sums that this member votes for are here. The receiver fills in the computing time.
  case vote(StepVote)
  case progressed(TrainingID, TrainingProgress)
  case failed(TrainingID, String)
}

extension FloatBuffer {
  /// Ranges so small that several fit into a core's L1 cache.
  var parts: [Range<Int>] {
    stride(from: 0, to: count, by: 4096).map { $0..<min($0 + 4096, count) }
  }

  /// Values received over a mesh; nil if the size is not a whole number of floats.
  init?(_ payload: Payload) {
    if let values = FloatBuffer(keeping: payload.owner, payload.bytes) {
      self = values
      return
    }
    guard payload.count % 4 == 0 else { return nil }
    self.init(zeros: payload.count / 4)
    withUnsafeMutableBufferPointer {
      UnsafeMutableRawBufferPointer($0).copyMemory(from: payload.bytes)
    }
  }

  /// Little-endian, as on every CPU that this program is built for.
  var payload: Payload {
    withUnsafeMutableBufferPointer { Payload(keeping: self, UnsafeRawBufferPointer($0)) }
  }
}

extension TreeNode {
  /// The node's number in messages: in breadth-first order from the root, which is 0, in a tree of
  /// this height.
  func wireIndex(height: Int) -> Int { (1 << (height - level)) - 1 + index }

  /// Nil if a tree of this height has no such node.
  init?(wireIndex: Int, height: Int) {
    let depth = Int.bitWidth - 1 - (wireIndex + 1).leadingZeroBitCount
    guard wireIndex >= 0, depth <= height else { return nil }
    self.init(level: height - depth, index: wireIndex + 1 - (1 << depth))
  }
}

extension VectorCell {
  /// The header of a cell that a member sends in the open step.
  init(_ what: PeerCell, cell: Int, _ member: ExchangeStateMachine<Chunk>, _ plan: StepPlan) {
    var step = plan.step
    var ranks = [RankStatistics]()
    let kind: CellKind
    switch what {
    case .partial(let node):
      let root = TreeNode.root(virtualRanks: plan.rankOwners.count)
      kind = .partial(node: node.wireIndex(height: root.level))
      ranks = node.ranks(of: plan.rankOwners.count).compactMap { member.statistics[$0] }
    case .sum:
      kind = .sum
      ranks = member.statistics.compactMap { $0 }
    case .state(let part, let version):
      kind = .state(part)
      step = version
    case .change(let version):
      kind = .change
      step = version
    }
    self.init(
      training: plan.training, attempt: plan.attempt, step: step, kind: kind, cell: cell,
      count: member.grid.cells[cell].count, precision: kind.precision(member.gradientFormat),
      ranks: ranks)
  }
}
