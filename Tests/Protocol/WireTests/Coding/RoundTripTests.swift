import ComdMessages
import ComdWire
import RandomMessages
import TestSupport
import Testing

@Suite("A message that is encoded and decoded")
struct RoundTripTests {
  @Test("is the same for every kind of worker message", arguments: 0..<100)
  func worker(seed: UInt64) throws {
    var messages = RandomMessages(seed: seed)
    for kind in 0..<RandomMessages.workerKinds {
      let message = messages.workerMessage(kind)
      #expect(try decodeWorkerMessage(encode(message)) == message)
    }
  }

  @Test("is the same for every kind of coordinator message", arguments: 0..<100)
  func coordinator(seed: UInt64) throws {
    var messages = RandomMessages(seed: seed)
    for kind in 0..<RandomMessages.coordinatorKinds {
      let message = messages.coordinatorMessage(kind)
      #expect(try decodeCoordinatorMessage(encode(message)) == message)
    }
  }

  @Test("is the same for every kind of blob transfer and peer message", arguments: 0..<100)
  func bulk(seed: UInt64) throws {
    var messages = RandomMessages(seed: seed)
    for kind in 0..<RandomMessages.bulkRequestKinds {
      let (request, bytes) = messages.bulkRequest(kind)
      #expect(try decodeBulkRequest(encode(request), payloadBytes: bytes) == request)
    }
    for kind in 0..<RandomMessages.bulkReplyKinds {
      let (reply, bytes) = messages.bulkReply(kind)
      #expect(try decodeBulkReply(encode(reply), payloadBytes: bytes) == reply)
    }
    for kind in 0..<RandomMessages.peerKinds {
      let (message, bytes) = messages.peerMessage(kind)
      #expect(try decodePeerMessage(encode(message), payloadBytes: bytes) == message)
    }
  }

  /// Two fields that are swapped in both directions would pass all other tests. Change the number
  /// only together with `proto/` or `RandomMessages`.
  @Test("has the bytes, and for a request the content address, that other builds expect")
  func bytes() {
    let hash = (0..<400).reduce(0 as UInt64) { hash, kind in
      var messages = RandomMessages(seed: UInt64(kind))
      let all = [
        encode(messages.workerMessage(kind)), encode(messages.coordinatorMessage(kind)),
        encode(messages.bulkRequest(kind).0), encode(messages.bulkReply(kind).0),
        encode(messages.peerMessage(kind).0), messages.request().canonicalBytes,
      ]
      return fnv1a(all.joined(), after: hash)
    }
    #expect(hash == 7_664_659_316_036_949_103)
  }

  @Test("is the same for the on-disk formats", arguments: 0..<100)
  func disk(seed: UInt64) throws {
    var messages = RandomMessages(seed: seed)
    let (report, result, samples) = (messages.report(), messages.result(), messages.samples())
    let request = messages.request()
    #expect(try GenerationRequest(canonicalBytes: request.canonicalBytes) == request)
    #expect(throws: MalformedBytes.self) {
      try GenerationRequest(canonicalBytes: request.canonicalBytes + [9])
    }
    let job = messages.jobRequest()
    #expect(try JobRequest(canonicalBytes: job.canonicalBytes) == job)
    #expect(try decodeJobReport(encode(report)) == report)
    #expect(try decodeGenerationResult(encode(result)) == result)
    #expect(try decodeTrainingSamples(encode(samples)) == samples)
  }

  @Test("preserves a string with U+0000")
  func zeroCharacter() throws {
    let message = WorkerMessage.trainingStatus(
      .pretraining, .failed(.machineFault("a\0b"), tries: 2))
    #expect(try decodeWorkerMessage(encode(message)) == message)
  }

  @Test("has its failure reason truncated at the limit, on a character boundary")
  func longReason() throws {
    let long = String(repeating: "é", count: WireLimits.reasonBytesMax)
    let message = WorkerMessage.trainingStatus(
      .pretraining, .failed(.outOfMemory("x" + long), tries: 1))
    let kept = "x" + String(repeating: "é", count: WireLimits.reasonBytesMax / 2 - 1)
    let decoded = try decodeWorkerMessage(encode(message))
    #expect(decoded == .trainingStatus(.pretraining, .failed(.outOfMemory(kept), tries: 1)))
  }
}

@Suite("A batch")
struct BatchTests {
  @Test("of many reports is split into messages within the limits, none lost, in order")
  func reports() throws {
    var messages = RandomMessages(seed: 1)
    let reports = (0..<3000).map { _ in messages.report() }
    let split = reportMessages(reports)
    #expect(split.count > 1)
    let decoded = try split.flatMap { message -> [JobReport] in
      guard case .reports(let batch) = try decodeWorkerMessage(encode(message)) else { return [] }
      return batch
    }
    #expect(decoded == reports)
    #expect(reportMessages([]).isEmpty)
  }

  @Test("of large assignments is split by its bytes")
  func assignments() throws {
    var messages = RandomMessages(seed: 2)
    var request = messages.request()
    request.prompt = Prompt([.text(String(repeating: "long ", count: 200_000))])
    let assignments = (1...10).map {
      Assignment(
        job: JobID($0), attempt: 1, address: messages.digest(), request: .generation(request))
    }
    let split = CoordinatorMessage.assign(assignments).parts
    #expect(split.count == 5)
    let jobs = try split.flatMap { message -> [JobID] in
      let bytes = encode(message)
      #expect(bytes.count <= WireLimits.messageBytesMax)
      guard case .assign(let batch) = try decodeCoordinatorMessage(bytes) else { return [] }
      return batch.map(\.job)
    }
    #expect(jobs == assignments.map(\.job))
  }

  @Test("of acknowledgements is split by their number")
  func acknowledgements() throws {
    let attempts = (1...Int64(WireLimits.jobsMax) + 1).map { JobAttempt(JobID($0), attempt: 3) }
    let split = CoordinatorMessage.acknowledge(attempts).parts
    #expect(
      split == [
        .acknowledge(Array(attempts.dropLast())), .acknowledge(Array(attempts.suffix(1))),
      ])
    #expect(try split.map { try decodeCoordinatorMessage(encode($0)) } == split)
  }
}
