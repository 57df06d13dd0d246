public import ComdMessages

public func encode(_ message: CoordinatorMessage) -> [UInt8] {
  CMessageType.coordinatorMessage.pack { Wire.coordinatorMessage.write(message, $0) }
}

/// Decodes a message from the coordinator and checks every field.
public func decodeCoordinatorMessage(_ bytes: [UInt8]) throws(ProtocolError) -> CoordinatorMessage {
  try CMessageType.coordinatorMessage.unpack(bytes, Wire.coordinatorMessage.read)
}

extension Wire {
  static let coordinatorMessage = oneOf(CoordinatorMessage.self) { kind in
    let training = inner("training", trainingID)
    let welcome = kind("welcome", CoordinatorMessage.welcome, required(Wire.welcome))
    let refused = kind("refused", CoordinatorMessage.refused, required(refusal))
    let helloWanted = kind("hello_wanted") { .helloWanted }
    let assign = kind(
      "assign", CoordinatorMessage.assign,
      with: inner("assignments", list(required(assignment), max: WireLimits.batchMax)))
    let acknowledge = kind(
      "acknowledge", CoordinatorMessage.acknowledge,
      with: inner("attempts", list(required(attempt), max: WireLimits.jobsMax)))
    let cancel = kind(
      "cancel", CoordinatorMessage.cancel, with: inner("jobs", list(jobID, max: WireLimits.jobsMax))
    )
    let prepareTraining = kind(
      "prepare_training", CoordinatorMessage.prepareTraining, required(trainingPlan))
    let testLinks = kind(
      "test_links", CoordinatorMessage.testLinks, with: training,
      inner("peers", list(required(member), max: WireLimits.membersMax)))
    let openStep = kind("open_step", CoordinatorMessage.openStep, required(stepPlan))
    let commitStep = kind(
      "commit_step", CoordinatorMessage.commitStep, with: training, inner("step", integer(.steps)),
      inner("totals", required(totals)), inner("saved", flag))
    let export = kind(
      "export_student", CoordinatorMessage.export, with: training, inner("steps", integer(.steps)))
    let endTraining = kind("end_training", CoordinatorMessage.endTraining, with: training)
    let drain = kind("drain", CoordinatorMessage.drain, with: inner("run_is_over", flag))
    return {
      switch $0 {
      case .welcome(let value): welcome(value)
      case .refused(let value): refused(value)
      case .helloWanted: helloWanted()
      case .assign(let assignments): assign(assignments)
      case .acknowledge(let attempts): acknowledge(attempts)
      case .cancel(let jobs): cancel(jobs)
      case .prepareTraining(let value): prepareTraining(value)
      case .testLinks(let training, let peers): testLinks(training, peers)
      case .openStep(let value): openStep(value)
      case .commitStep(let training, let step, let totals, let isSaved):
        commitStep(training, step, totals, isSaved)
      case .export(let training, let steps): export(training, steps)
      case .endTraining(let training): endTraining(training)
      case .drain(let isRunOver): drain(isRunOver)
      }
    }
  }

  static let welcome = message(Welcome.self) { field in
    try Welcome(
      run: field("run", \.run, name),
      heartbeatEvery: field(
        "heartbeat_nanoseconds", \.heartbeatEvery, nanoseconds(min: 1, secondsMax: 86_400)),
      heldJobsMax: field("credit_max", \.heldJobsMax, integer(0...WireLimits.jobsMax)))
  }

  static let refusal = oneOf(Refusal.self) { kind in
    let protocolVersion = kind(
      "protocol_version", Refusal.protocolVersion, with: inner("ours", integer(.counts)),
      inner("yours", integer(.counts)))
    let kernelSet = kind(
      "kernel_set", Refusal.kernelSet, with: inner("ours", name), inner("yours", name))
    let revoked = kind("revoked") { .revoked }
    let nameInUse = kind("name_in_use", Refusal.nameInUse, with: inner("address", reason))
    return {
      switch $0 {
      case .protocolVersion(let ours, let yours): protocolVersion(ours, yours)
      case .kernelSet(let ours, let yours): kernelSet(ours, yours)
      case .revoked: revoked()
      case .nameInUse(let address): nameInUse(address)
      }
    }
  }
}

extension CoordinatorMessage {
  /// This message, split into messages within the wire limits.
  public var parts: [CoordinatorMessage] {
    switch self {
    case .assign(let assignments):
      batches(assignments) { assignment in
        CMessageType.assignment.pack { Wire.assignment.write(assignment, $0) }.count
      }.map { .assign($0) }
    case .acknowledge(let attempts):
      stride(from: 0, to: attempts.count, by: WireLimits.jobsMax).map {
        .acknowledge(Array(attempts[$0...].prefix(WireLimits.jobsMax)))
      }
    case .welcome, .refused, .helloWanted, .cancel, .prepareTraining, .testLinks, .openStep,
      .commitStep, .export, .endTraining, .drain:
      [self]
    }
  }
}
