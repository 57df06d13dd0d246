public import ComdMessages

public func encode(_ message: WorkerMessage) -> [UInt8] {
  CMessageType.workerMessage.pack { Wire.workerMessage.write(message, $0) }
}

/// Decodes a message from a worker and checks every field.
public func decodeWorkerMessage(_ bytes: [UInt8]) throws(ProtocolError) -> WorkerMessage {
  try CMessageType.workerMessage.unpack(bytes, Wire.workerMessage.read)
}

extension Wire {
  static let workerMessage = oneOf(WorkerMessage.self) { kind in
    let training = inner("training", trainingID)
    let hello = kind("hello", WorkerMessage.hello, required(Wire.hello))
    let heartbeat = kind("heartbeat", WorkerMessage.heartbeat, required(Wire.heartbeat))
    let reports = kind(
      "reports", WorkerMessage.reports,
      with: inner("reports", list(required(report), max: WireLimits.batchMax)))
    let trainingStatus = kind(
      "training_status", WorkerMessage.trainingStatus, with: training,
      inner("training_status", required(status)))
    let vote = kind("vote", WorkerMessage.vote, required(stepVote))
    let shardSaved = kind(
      "shard_saved", WorkerMessage.shardSaved, with: training, inner("step", integer(.steps)),
      inner(savedShard))
    let exported = kind("exported", WorkerMessage.exported, required(trainingExport))
    let unreachable = kind(
      "unreachable", WorkerMessage.unreachable, with: training,
      inner("peers", list(required(unreachablePeer), max: WireLimits.membersMax)))
    let warning = kind("warning", WorkerMessage.warning, with: inner("text", reason))
    let leaving = kind("leaving") { .leaving }
    let goodbye = kind("goodbye") { .goodbye }
    return {
      switch $0 {
      case .hello(let value): hello(value)
      case .heartbeat(let value): heartbeat(value)
      case .reports(let all): reports(all)
      case .trainingStatus(let training, let status): trainingStatus(training, status)
      case .vote(let value): vote(value)
      case .shardSaved(let training, let step, let shard): shardSaved(training, step, shard)
      case .exported(let value): exported(value)
      case .unreachable(let training, let peers): unreachable(training, peers)
      case .warning(let text): warning(text)
      case .leaving: leaving()
      case .goodbye: goodbye()
      }
    }
  }

  static let workerID = message(WorkerID.self) { field in
    try WorkerID(
      name: field("name", \.name, name),
      incarnation: field("incarnation", \.incarnation, word))
  }

  static let hello = message(WorkerHello.self) { field in
    try WorkerHello(
      protocolVersion: field("protocol_version", \.protocolVersion, integer(1...Int(UInt32.max))),
      worker: field("worker", \.worker, required(workerID)),
      threads: field("threads", \.threads, integer(1...65_536)),
      memoryBytes: field("memory_bytes", \.memoryBytes, integer(.bytes)),
      kernelSet: field("kernel_set", \.kernelSet, name),
      peerEndpoint: field("peer_endpoint", \.peerEndpoint, endpoint),
      peerPublicKey: field("peer_public_key", \.peerPublicKey, curveKey),
      models: field("models", \.models, list(digest, max: WireLimits.modelsMax)),
      served: field("served", \.served, list(digest, max: WireLimits.modelsMax)))
  }

  static let heartbeat = message(Heartbeat.self) { field in
    try Heartbeat(
      sequence: field("sequence", \.sequence, counter),
      holding: field("holding", \.holding, list(jobID, max: WireLimits.jobsMax)),
      credit: field("credit", \.credit, integer(0...WireLimits.jobsMax)),
      busyMilliseconds: field("busy_milliseconds", \.busyMilliseconds, integer(.milliseconds)),
      training: field("training", \.training, optional(Wire.field("training", trainingID))),
      trainingStatus: field("training_status", \.trainingStatus, optional(status)),
      activity: field("activity", \.activity, reason))
  }

  static let unreachablePeer = message(UnreachablePeer.self) { field in
    try UnreachablePeer(
      worker: field("worker", \.worker, required(workerID)),
      reason: field("reason", \.reason, name))
  }
}

/// Splits reports, in order, into messages within the limits; no messages for an empty list.
public func reportMessages(_ reports: [JobReport]) -> [WorkerMessage] {
  batches(reports) { report in
    CMessageType.jobReport.pack { Wire.report.write(report, $0) }.count
  }.map { .reports($0) }
}

/// Splits `items`, in order, into batches of at most `batchMax` items and `batchBytes` bytes. An
/// item larger than that gets its own batch.
func batches<Item>(_ items: [Item], size: (Item) -> Int) -> [[Item]] {
  var batches: [[Item]] = []
  var bytes = 0
  for item in items {
    let more = size(item)
    let isFull = batches.last?.count == WireLimits.batchMax || bytes + more > WireLimits.batchBytes
    if batches.isEmpty || isFull {
      batches.append([])
      bytes = 0
    }
    batches[batches.count - 1].append(item)
    bytes += more
  }
  return batches
}
