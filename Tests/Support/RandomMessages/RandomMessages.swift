package import ComdMessages
package import ComdWire
import TestSupport

/// Generates random protocol messages, including edge cases: empty strings, U+0000, four-byte
/// characters and boundary numbers.
package struct RandomMessages: RandomValues {
  package var random: SeededRandom

  package init(seed: UInt64) { random = SeededRandom(seed: seed) }

  package mutating func upTo(_ bound: Int) -> Int { random.below(bound + 1) }

  package mutating func several<Value>(
    _ countMax: Int, _ make: (inout RandomMessages) -> Value
  ) -> [Value] {
    (0..<upTo(countMax)).map { _ in make(&self) }
  }

  package mutating func name() -> String { "n" + text() }

  package mutating func count() -> Int { pick([0, 1, 7, 4096, Int(UInt32.max)]) }
  package mutating func number(_ range: ClosedRange<Int>) -> Int {
    pick([range.lowerBound, range.lowerBound + 1, range.upperBound])
  }
  package mutating func word() -> UInt64 { pick([0, 1, .max, random.next()]) }
  package mutating func counter() -> UInt64 { UInt64(number(.counters)) }
  package mutating func bytes() -> Int64 { Int64(number(.bytes)) }
  package mutating func job() -> JobID { JobID(Int64(number(.ordinals))) }
  package mutating func attempt() -> Int { pick([1, 2, Int(UInt32.max)]) }
  package mutating func training() -> TrainingID { TrainingID(iteration: upTo(5)) }
  package mutating func key() -> String {
    String((0..<40).map { _ in pick(Array("0123456789abcxyzABCXYZ.-:+=^!/*?&<>()[]{}@%$#")) })
  }

  package mutating func result() -> GenerationResult {
    let tokens: [Int32] = several(40) { $0.pick([0, 1, -1, .max, .min, 151_000]) }
    let logprobs = tokens.map { _ in logprob() }
    return GenerationResult(
      text: text(), tokens: tokens, stop: pick([.stopToken, .maxTokens, .contextFull]),
      promptTokens: count(), logprobs: pick([[], logprobs]),
      choiceLogprobs: several(3) { $0.logprob() },
      scores: pick([nil, JudgeScores(1, 10), JudgeScores(7.43, 2.08)]),
      features: several(3) { $0.pick([0, -1e6, 0.3, 1e6]) })
  }

  private mutating func logprob() -> Float { pick([0, -1e-30, -0.3, -9999]) }

  package mutating func jobRequest() -> JobRequest {
    if upTo(3) > 0 { return .generation(request()) }
    return .fineTuning(
      ExternalFineTuning(
        student: digest(), samples: digest(), command: text(), batch: number(.batches),
        epochs: number(.epochs), learningRate: pick([0, 2e-5, 1e6]),
        seed: number(ExternalFineTuning.seeds)))
  }

  package mutating func failure(_ index: Int) -> JobFailure {
    switch index % 7 {
    case 0: .blobUnavailable(digest(), text())
    case 1: .imageUnreadable(digest(), text())
    case 2: .modelUnusable(digest(), text())
    case 3: .promptTooLong(tokens: number(.tokens), limit: number(.tokens))
    case 4: .outOfMemory(text())
    case 5: .requestRefused(text())
    default: .machineFault(text())
    }
  }

  package mutating func report() -> JobReport {
    let index = upTo(8)
    let outcome: JobOutcome =
      switch index {
      case 7: .success(result())
      case 8: .fineTuned(student: digest())
      default: .failure(failure(index))
      }
    return JobReport(
      job: job(), attempt: attempt(), address: digest(), outcome: outcome, cost: cost())
  }

  package mutating func cost() -> WorkCost? {
    var cost = WorkCost()
    for count in WorkCost.counts { cost[keyPath: count] = number(WorkCost.countRange) }
    for amount in WorkCost.amounts {
      cost[keyPath: amount] = pick([0, 0.25, WorkCost.amountRange.upperBound])
    }
    cost.peakBytes = pick([nil, 1, WorkCost.countRange.upperBound])
    return pick([cost, nil])
  }

  package mutating func part() -> PromptPart {
    switch upTo(2) {
    case 0: .text(text())
    case 1: .special(name())
    default: .image(digest())
    }
  }

  package mutating func request() -> GenerationRequest {
    GenerationRequest(
      model: digest(), prompt: Prompt(several(6) { $0.part() }),
      sampling: Sampling(
        temperature: pick([0, 0.5, 1000]), topP: pick([0, 0.9, 1]),
        maxTokens: pick([0, 1, 1 << 20]), seed: word(), stops: several(3) { $0.name() }),
      precision: pick(Precision.allCases),
      form: pick([
        .text, .scores(lead: text()), .preference(lead: text()),
        .choice([name(), name()], lead: text()), .classification([name(), name()], lead: text()),
        .json(schema: name()), .features(count: pick([1, 1 << 16])), .selfTest,
      ]))
  }

  package mutating func checkpoint() -> TrainingCheckpoint {
    TrainingCheckpoint(step: number(.steps), state: digest())
  }

  package mutating func trainingStatus(_ index: Int) -> TrainingStatus {
    switch index % 4 {
    case 0: .preparing
    case 1, 2: .following(progress(isSummed: index % 4 == 2))
    default: .failed(failure(index / 4), tries: upTo(9))
    }
  }

  package mutating func progress(isSummed: Bool) -> TrainingProgress {
    let shards = pick([0, 1, 64, 200])
    var progress = TrainingProgress(
      rollbackGeneration: counter(), elements: number(.elements), step: number(.steps),
      isWhole: upTo(1) == 0,
      kept: set(of: shards),
      summed: isSummed ? SummedShards(attempt: counter(), shards: set(of: shards)) : nil)
    progress.layout = word()
    return progress
  }

  private mutating func vote() -> StepVote {
    var vote = StepVote(
      training: training(), attempt: counter(), step: number(.steps),
      loss: pick([0, 0.693, .infinity, -0.0]), tokens: Int64(number(.tokens)),
      sums: several(16) {
        ShardSum(shard: $0.upTo(65_535), sumOfSquares: $0.pick([0, 2.5]), check: $0.word())
      }, computing: .nanoseconds(upTo(1_000_000)), cost: cost())
    vote.skippedAnswers = upTo(3)
    return vote
  }

  package mutating func set(of count: Int) -> ChunkSet {
    var set = ChunkSet(none: count)
    for chunk in 0..<count where upTo(1) == 0 { set.insert(chunk) }
    return set
  }

  package mutating func totals() -> StepTotals {
    StepTotals(
      loss: pick([0, 0.693, -0.0]), tokens: Int64(number(.tokens)),
      sumOfSquares: pick([0, 1e300]), attempt: counter())
  }

  package mutating func saved() -> SavedShard {
    SavedShard(shard: upTo(65_535), weights: digest(), moments: digest())
  }

  package mutating func plan() -> TrainingPlan {
    var arguments = TrainingArguments(
      batch: number(.batches), learningRate: pick([0, 2e-5]),
      warmupRatio: pick([0, 0.03, 1]), epochs: 1, weightDecay: 0.1, beta1: 0.9, beta2: 0.999,
      epsilon: 1e-8, maxGradNorm: pick([0, 1]), trained: pick(Trainable.allCases),
      virtualRanks: pick([1, 16, 65_536]), checkpointEvery: count(), seed: word(),
      precision: pick([.f32, .bf16]))
    arguments.gradientCheckpointing = pick([false, true])
    arguments.gradientFormat = pick(FloatFormat.allCases)
    arguments.adapters = pick([
      nil, LoRAConfig(rank: pick([1, 65_536]), alpha: pick([0.5, 32])),
      LoRAConfig(rank: 8, targets: [pick(AdaptedLayer.allCases), .down]),
    ])
    (arguments.stopsEarly, arguments.savesBF16) = (pick([false, true]), pick([false, true]))
    arguments.freezesProjector = pick([false, true])
    arguments.projectorLearningRate = pick([nil, 5e-5])
    arguments.inferencePrecision = pick(Precision.allCases)
    return TrainingPlan(
      training: training(), model: digest(), dataset: digest(), arguments: arguments,
      stepsTotal: 1 + upTo(1 << 40), checkpoint: upTo(1) == 0 ? nil : checkpoint())
  }

  package mutating func worker() -> WorkerID { WorkerID(name: name(), incarnation: word()) }

  package mutating func step() -> StepPlan {
    let members = (0...upTo(3)).map { _ in
      StepMember(worker: worker(), endpoint: endpoint(), publicKey: key())
    }
    return StepPlan(
      training: training(), attempt: counter(), step: number(.steps), members: members,
      rankOwners: several(16) { $0.upTo(members.count - 1) },
      shards: several(16) { messages in
        let first = messages.upTo(members.count - 1)
        return ShardReplicas(
          [first] + messages.several(3) { $0.upTo(members.count - 1) },
          joining: messages.upTo(1) == 0 ? nil : messages.upTo(members.count - 1))
      }, before: upTo(1) == 0 ? nil : totals(),
      base: pick([nil, .beginning, .checkpoint(checkpoint())]))
  }

  package static let workerKinds = 11

  package mutating func workerMessage(_ kind: Int) -> WorkerMessage {
    switch kind % RandomMessages.workerKinds {
    case 0:
      .hello(
        WorkerHello(
          protocolVersion: pick([1, 2, Int(UInt32.max)]), worker: worker(),
          threads: pick([1, 64, 65_536]), memoryBytes: bytes(), kernelSet: name(),
          peerEndpoint: endpoint(), peerPublicKey: key(), models: several(3) { $0.digest() },
          served: several(3) { $0.digest() }))
    case 1:
      .heartbeat(
        Heartbeat(
          sequence: counter(), holding: several(9) { $0.job() }, credit: upTo(65_536),
          busyMilliseconds: Int64(number(.milliseconds)), training: upTo(1) == 0 ? nil : training(),
          trainingStatus: upTo(1) == 0 ? nil : trainingStatus(upTo(3)), activity: name()))
    case 2: .reports(several(5) { $0.report() })
    case 3: .trainingStatus(training(), trainingStatus(upTo(3)))
    case 4: .vote(vote())
    case 5: .shardSaved(training(), step: number(.steps), saved())
    case 6: .exported(TrainingExport(training: training(), model: digest(), weights: digest()))
    case 7:
      .unreachable(
        training(), several(4) { UnreachablePeer(worker: $0.worker(), reason: $0.name()) })
    case 8: .leaving
    case 9: .warning(name())
    default: .goodbye
    }
  }

  package static let coordinatorKinds = 14

  package mutating func coordinatorMessage(_ kind: Int) -> CoordinatorMessage {
    switch kind % RandomMessages.coordinatorKinds {
    case 0:
      .welcome(
        Welcome(
          run: name(), heartbeatEvery: pick([.nanoseconds(1), .seconds(2), .seconds(86_400)]),
          heldJobsMax: upTo(65_536)))
    case 1: .refused(.protocolVersion(ours: count(), yours: count()))
    case 2:
      .refused(pick([.revoked, .nameInUse(at: name()), .kernelSet(ours: name(), yours: name())]))
    case 3: .helloWanted
    case 4:
      .assign(
        several(4) {
          Assignment(
            job: $0.job(), attempt: $0.pick([1, 9]), address: $0.digest(), request: $0.jobRequest())
        })
    case 5: .acknowledge(several(20) { JobAttempt($0.job(), attempt: $0.attempt()) })
    case 6: .cancel(several(20) { $0.job() })
    case 7: .prepareTraining(plan())
    case 8: .openStep(step())
    case 9:
      .commitStep(training(), step: number(.steps), totals(), isSaved: upTo(1) == 0)
    case 10: .export(training(), steps: number(.steps))
    case 11: .endTraining(training())
    case 12: .testLinks(training(), step().members)
    default: .drain(isRunOver: upTo(1) == 0)
    }
  }

  package static let bulkRequestKinds = 7

  package mutating func bulkRequest(_ kind: Int) -> (BulkRequest, payloadBytes: Int) {
    let length = pick([1, 4096, WireLimits.chunkBytesMax])
    return switch kind % RandomMessages.bulkRequestKinds {
    case 0: (.fetch(request: word(), blob: digest(), offset: bytes(), length: length), 0)
    case 1: (.offer(request: word(), blob: digest(), size: bytes()), 0)
    case 2: (.find(request: word(), blob: digest()), 0)
    case 3: (.survey(request: word(), blob: digest()), 0)
    case 4:
      (
        .announce(endpoint: endpoint(), publicKey: key(), blobs: several(4) { $0.digest() }), 0
      )
    case 5: (.reportCorruptChunk(blob: digest(), chunk: upTo(262_143), source: name()), 0)
    default:
      (.chunk(request: word(), blob: digest(), offset: bytes(), length: length), length)
    }
  }

  private mutating func endpoint() -> String {
    pick(["tcp://*:7702", "tcp://node-1.example:1", "tcp://[fe80::1%eth0]:65535"])
  }

  private mutating func source() -> BlobSource {
    BlobSource(name: name(), endpoint: endpoint(), publicKey: key())
  }

  package static let bulkReplyKinds = 12

  package mutating func bulkReply(_ kind: Int) -> (BulkReply, payloadBytes: Int) {
    let (number, blob) = (word(), digest())
    func refused(_ refusal: BulkRefusal) -> (BulkReply, payloadBytes: Int) {
      (.refused(request: number, blob: blob, refusal), 0)
    }
    switch kind % RandomMessages.bulkReplyKinds {
    case 0:
      let length = pick([0, 1, 4096])
      let offset = pick([0, 77, 1 << 40])
      return (
        .chunk(
          request: number, blob: blob, size: Int64(offset + length + upTo(1)),
          offset: Int64(offset), length: length), length
      )
    case 1: return (.wanted(request: number, blob: blob, from: bytes()), 0)
    case 2: return (.stored(request: number, blob: blob), 0)
    case 3: return refused(.unknownBlob)
    case 4: return refused(.range)
    case 5: return refused(.tooLarge(limit: bytes()))
    case 6: return refused(.mismatch)
    case 7:
      let sources = several(4) { $0.source() }
      return (
        .found(
          request: number, blob: blob, size: pick([0, 77, 1 << 48]), sources: sources),
        pick([0, 32, 320])
      )
    case 8: return (.holding(request: number, blob: blob), pick([1, 77]))
    case 9: return (.allowPeer(source(), blob: blob), 0)
    case 10: return (.revokePeer(name: name()), 0)
    default: return refused(.storage(text()))
    }
  }

  package static let peerKinds = 2

  package mutating func peerMessage(_ kind: Int) -> (PeerMessage, payloadBytes: Int) {
    let elements = pick([1, 2, 1000])
    let part = pick([StatePart.weights, .moment(0), .moment(1), .master])
    switch kind % RandomMessages.peerKinds {
    case 0:
      let kinds: [CellKind] = [.partial(node: upTo(99)), .sum, .state(part), .change]
      let precision = pick(FloatFormat.allCases)
      let cell = VectorCell(
        training: training(), attempt: counter(), step: number(.steps), kind: pick(kinds),
        cell: upTo(1 << 30),
        count: elements, precision: precision,
        ranks: several(4) {
          RankStatistics(
            rank: $0.upTo(65_535), lossSum: $0.pick([0, -1.5]),
            tokens: Int64($0.number(.tokens)))
        })
      return (.cell(cell), (precision == .f32 ? 4 : 2) * elements)
    default:
      return (
        .ask(
          training(), step: number(.steps), part: pick([.weights, .moment(0)]),
          shard: upTo(65_535)),
        0
      )
    }
  }

  package mutating func samples() -> [TrainingSample] {
    several(4) { messages in
      func parts(_ messages: inout Self) -> [SamplePart] {
        messages.several(5) { SamplePart($0.part(), trained: $0.upTo(1) == 0) }
      }
      var sample = TrainingSample(parts(&messages), branches: messages.several(2) { parts(&$0) })
      sample.isValidation = messages.upTo(1) == 0
      return sample
    }
  }
}
