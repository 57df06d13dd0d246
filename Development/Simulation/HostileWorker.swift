import ComdCoordinatorCore
import ComdMessages
import ComdWorkerCore

/// A worker with a valid key that sends any message that the protocol allows.
///
/// It also runs the program of an honest worker, so that it is given jobs, ranks and shards. Some
/// of that program's messages are dropped. Forged ones are added, with extreme numbers and
/// contradictory states.
///
/// It does not falsify data that only it has computed: results of its own jobs, gradients of its
/// own ranks, shards that it owns. Only recomputation could detect that.
struct HostileWorker {
  let number: Int
  /// The kinds of honest messages that are dropped; resampled from time to time.
  private var withheld: Set<Kind> = []
  private var withholdsFromPeers = false
  /// The kinds of messages that it forges.
  private var forged: [Kind] = []
  private var moodUntil = Moment.zero
  private var random: SeededRandom
  /// Attempts in which it was a member, and shards that it has owned, by training run.
  private var epochs: [TrainingID: Set<UInt64>] = [:]
  private var owned: [TrainingID: Set<Int>] = [:]

  /// The kinds of messages: each case of `WorkerMessage`, and messages between peers.
  enum Kind: CaseIterable {
    case hello, heartbeat, reports, trainingStatus, vote, shardSaved, exported, unreachable
    case warning, leaving, goodbye, peer

    init(_ message: WorkerMessage) {
      self =
        switch message {
        case .hello: .hello
        case .heartbeat: .heartbeat
        case .reports: .reports
        case .trainingStatus: .trainingStatus
        case .vote: .vote
        case .shardSaved: .shardSaved
        case .exported: .exported
        case .unreachable: .unreachable
        case .warning: .warning
        case .leaving: .leaving
        case .goodbye: .goodbye
        }
    }
  }

  init(number: Int, seed: UInt64) {
    self.number = number
    random = SeededRandom(seed: seed, "hostile")
  }

  func lets(_ message: WorkerMessage) -> Bool { !withheld.contains(Kind(message)) }
  var letsPeersKnow: Bool { !withholdsFromPeers }

  /// Records what a plan assigns to it, even if the plan never arrives.
  mutating func remember(_ plan: StepPlan, name: String) {
    guard let place = plan.members.firstIndex(where: { $0.worker.name == name }) else { return }
    epochs[plan.training, default: []].insert(plan.attempt)
    for (shard, replicas) in plan.shards.enumerated() where replicas.owner == place {
      owned[plan.training, default: []].insert(shard)
    }
  }

  /// The kinds of the next messages, and the delay until the following batch.
  mutating func next(at now: Moment) -> (kinds: [Kind], pause: Duration) {
    if now >= moodUntil {
      moodUntil = now + .milliseconds(1000 + random.below(30_000))
      withheld = Set(Kind.allCases.filter { _ in random.below(4) == 0 })
      withholdsFromPeers = random.below(4) == 0
      forged = Kind.allCases.filter { _ in random.below(3) == 0 }
    }
    let count = forged.isEmpty ? 0 : 1 + random.below(3)
    return (
      (0..<count).map { _ in forged[random.below(forged.count)] },
      .milliseconds(20 + random.below(1000))
    )
  }

  // MARK: Numbers

  /// A number that the decoder accepts: an end of the range, or one close to a meaningful value.
  mutating func number(near known: Int, in range: ClosedRange<Int>) -> Int {
    let least = range.lowerBound
    let most = range.upperBound
    let near = [known - 1, known, known, known, known + 1].filter(range.contains)
    return one(of: [least, least + 1, most - 1, most] + near)
  }

  mutating func real(near known: Double) -> Double {
    let choices = [
      known, known, 0, -1, .greatestFiniteMagnitude, .leastNonzeroMagnitude, .infinity, .nan,
    ]
    return choices[random.below(choices.count)]
  }

  mutating func one<Item>(of items: [Item]) -> Item { items[random.below(items.count)] }
  mutating func isLucky(_ one: Int = 2) -> Bool { random.below(one) == 0 }
  mutating func draw() -> UInt64 { random.next() }
  mutating func random(below bound: Int) -> Int { random.below(bound) }

  mutating func shards(of count: Int) -> ChunkSet {
    var set = isLucky() ? ChunkSet(all: count) : ChunkSet(none: count)
    if count > 0 { set.insert(random.below(count)) }
    return set
  }

  /// Whether no other worker could verify its claims about this shard.
  func owns(_ shard: Int, of training: TrainingID) -> Bool {
    owned[training]?.contains(shard) == true
  }

  func wasMember(of attempt: UInt64, _ training: TrainingID) -> Bool {
    epochs[training]?.contains(attempt) == true
  }
}

extension ClosedRange<Int> {
  /// Shards, cells and ranks of a message.
  static var parts: Self { 0...65_536 }
}
