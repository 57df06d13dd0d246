import CComdProtocol
import ComdMessages

/// Encodes the head of a message between members; a cell's values are sent as the payload.
public func encode(_ message: PeerMessage) -> [UInt8] {
  CMessageType.peerMessage.packVersioned(message, Wire.peerMessage)
}

/// A message from a member.
/// - Parameter payloadBytes: size of the payload; 0 when there is none.
public func decodePeerMessage(
  _ bytes: [UInt8], payloadBytes: Int
) throws(ProtocolError) -> PeerMessage {
  try CMessageType.peerMessage.unpackVersioned(bytes, payloadBytes, Wire.peerMessage) {
    if case .cell(let cell) = $0 { cell.count * cell.precision.bytes } else { 0 }
  }
}

extension Wire {
  static let peerMessage = oneOf(PeerMessage.self) { kind in
    let cell = kind("cell", PeerMessage.cell, required(vectorCell))
    let ask = kind(
      "ask", PeerMessage.ask, with: inner("training", trainingID), inner("step", integer(.steps)),
      inner("part", statePart), inner("shard", index(of: WireLimits.shardsMax)))
    return {
      switch $0 {
      case .cell(let value): cell(value)
      case .ask(let training, let step, let part, let shard): ask(training, step, part, shard)
      }
    }
  }

  static let vectorCell = message(VectorCell.self) { field in
    let node = try field("node", \.kind.value.node, index(of: 2 * WireLimits.ranksMax))
    return try VectorCell(
      training: field("training", \.training, trainingID),
      attempt: field("epoch", \.attempt, counter),
      step: field("step", \.step, integer(.steps)),
      kind: field("kind", \.kind, cellKind(node: node)),
      cell: field("cell", \.cell, integer(.elements)),
      count: field(
        "count", \.count, integer(1...WireLimits.tensorBytesMax / FloatFormat.f32.bytes)),
      precision: field("half", { $0.precision == .bf16 }, flag) ? .bf16 : .f32,
      ranks: field("ranks", \.ranks, list(required(statistics), max: WireLimits.ranksMax)))
  }

  static let statistics = message(RankStatistics.self) { field in
    try RankStatistics(
      rank: field("rank", \.rank, index(of: WireLimits.ranksMax)),
      lossSum: field("loss_sum", \.lossSum, anyReal),
      tokens: field("tokens", \.tokens, integer(.tokens)))
  }

  private static func cellKind(node: Int) -> FieldCoding<CellKind> {
    Coding(write: { $1.bits = UInt64($0.value.kind.rawValue) }) { field in
      let all: [CellKind] = [
        .partial(node: node), .sum, .state(.weights), .state(.moment(node)), .state(.master),
        .change,
      ]
      if let kind = all.first(where: { $0.value.kind.rawValue == field.bits }) { return kind }
      throw ProtocolError.missing(field: field.name)
    }
  }

  private static let statePart = FieldCoding<StatePart> { part, field in
    cellKind(node: 0).write(.state(part), field)
  } read: { field in
    if case .state(let part) = try cellKind(node: 0).read(field) { return part }
    throw field.refusal("a sum or a change", allowed: "a part of the state")
  }
}

extension CellKind {
  fileprivate var value: (kind: Comd__CellKind, node: Int) {
    switch self {
    case .partial(let node): (COMD__CELL_KIND__CELL_PARTIAL, node)
    case .sum: (COMD__CELL_KIND__CELL_SUM, 0)
    case .state(.weights): (COMD__CELL_KIND__CELL_WEIGHTS, 0)
    case .state(.moment(let number)): (COMD__CELL_KIND__CELL_MOMENT, number)
    case .state(.master): (COMD__CELL_KIND__CELL_MASTER, 0)
    case .change: (COMD__CELL_KIND__CELL_CHANGE, 0)
    }
  }
}
