import ComdMessages
import Testing

@testable import ComdWorkerCore

private func second(_ seconds: Double) -> Moment { .zero + .seconds(seconds) }

private func schedule(_ chunks: Int, seed: UInt64 = 0) -> ChunkSchedule {
  ChunkSchedule(here: ChunkSet(none: chunks), seed: seed, at: .zero)
}

private func set(_ chunks: Range<Int>, of count: Int) -> ChunkSet {
  var set = ChunkSet(none: count)
  for chunk in chunks { set.insert(chunk) }
  return set
}

@Suite("The chunks of a blob")
struct ChunkScheduleTests {
  typealias Ask = ChunkSchedule.Ask

  @Test("come from the coordinator if no member has them, in a window that grows with speed")
  func alone() {
    var schedule = schedule(20)
    var open = schedule.asks(at: .zero)
    #expect(open == [Ask(source: .coordinator, chunk: 0)])
    var most = 0
    while !open.isEmpty {
      let ask = open.removeFirst()
      schedule.take(ask.chunk, from: ask.source, at: second(0.1))
      open += schedule.asks(at: second(0.1))
      most = max(most, open.count)
    }
    #expect(most == ChunkSchedule.windowMax)
    #expect(schedule.isComplete)
  }

  @Test("come from members that have them, and only the rest from the coordinator")
  func members() {
    var schedule = schedule(10)
    schedule.add("w1", at: .zero)
    #expect(schedule.surveys(at: .zero) { _ in true } == ["w1"])
    // The member's chunks are not known yet, so the coordinator is not asked yet either.
    #expect(schedule.asks(at: .zero) == [])
    schedule.surveyed("w1", has: set(0..<6, of: 10))
    #expect(
      Set(schedule.asks(at: .zero))
        == [Ask(source: .member("w1"), chunk: 0), Ask(source: .coordinator, chunk: 6)])
  }

  @Test("are requested without a poll if there is only one, and from the coordinator if refused")
  func single() {
    var schedule = schedule(1)
    schedule.add("w1", at: .zero)
    #expect(schedule.surveys(at: .zero) { _ in false }.isEmpty)
    #expect(schedule.asks(at: .zero).isEmpty)
    #expect(schedule.surveys(at: second(0.1)) { _ in true }.isEmpty)
    #expect(schedule.asks(at: second(0.1)) == [Ask(source: .member("w1"), chunk: 0)])
    schedule.lost(.member("w1"))
    #expect(schedule.asks(at: second(0.2)) == [Ask(source: .coordinator, chunk: 0)])
  }

  @Test("come from the coordinator when a member does not report its chunks")
  func silent() {
    var schedule = schedule(10)
    schedule.add("w1", at: .zero)
    #expect(schedule.asks(at: second(0.9)).isEmpty)
    #expect(schedule.asks(at: second(1.1)) == [Ask(source: .coordinator, chunk: 0)])
  }

  @Test("that were requested from a lost member are requested from another")
  func lost() {
    var schedule = schedule(4)
    for name in ["w1", "w2"] {
      schedule.add(name, at: .zero)
      schedule.surveyed(name, has: ChunkSet(all: 4))
    }
    let asked = schedule.asks(at: .zero)
    #expect(asked.count == 2)
    guard let first = asked.first(where: { $0.source == .member("w1") }) else {
      Issue.record("w1 is not asked")
      return
    }
    schedule.lost(.member("w1"))
    schedule.take(1 - first.chunk, from: .member("w2"), at: second(0.1))
    #expect(
      schedule.asks(at: second(0.1)).map(\.source)
        == [.member("w2"), .member("w2")])
    #expect(schedule.asks(at: second(0.1)).isEmpty)
    schedule.add("w1", at: second(0.2))
    #expect(schedule.members == ["w1", "w2"])
  }

  @Test("are not requested again from a source that sent a corrupt one")
  func banned() {
    var schedule = schedule(4)
    schedule.add("w1", at: .zero)
    schedule.surveyed("w1", has: ChunkSet(all: 4))
    #expect(schedule.asks(at: .zero) == [Ask(source: .member("w1"), chunk: 0)])
    schedule.ban(.member("w1"))
    schedule.add("w1", at: .zero)
    #expect(schedule.members == [])
    #expect(schedule.asks(at: .zero) == [Ask(source: .coordinator, chunk: 0)])
  }

  @Test("come only from members when the coordinator's are corrupt, while a member has any")
  func coordinatorBanned() {
    var schedule = schedule(4)
    schedule.add("w1", at: .zero)
    schedule.add("w2", at: .zero)
    schedule.surveyed("w2", has: ChunkSet(none: 4))
    #expect(schedule.canContinue(at: second(99)))
    schedule.ban(.coordinator)
    // The chunks of w1 are not known yet; the schedule waits for them, with a timeout.
    #expect(schedule.canContinue(at: second(29)) && !schedule.canContinue(at: second(30)))
    schedule.surveyed("w1", has: ChunkSet(all: 4))
    #expect(schedule.canContinue(at: second(99)))
    #expect(schedule.asks(at: second(99)) == [Ask(source: .member("w1"), chunk: 0)])
    schedule.lost(.member("w1"))
    #expect(!schedule.canContinue(at: second(99)) && schedule.asks(at: second(99)).isEmpty)
  }

  @Test("are requested from the coordinator immediately when a member keeps reconnecting")
  func flapping() {
    var schedule = schedule(10)
    schedule.add("w1", at: .zero)
    schedule.lost(.member("w1"))
    schedule.add("w1", at: second(1.1))
    #expect(schedule.asks(at: second(1.1)) == [Ask(source: .coordinator, chunk: 0)])
  }

  @Test("come from the coordinator when a member is late: the others first, then the late one")
  func late() {
    var schedule = schedule(2)
    schedule.add("w1", at: .zero)
    schedule.surveyed("w1", has: ChunkSet(all: 2))
    #expect(schedule.asks(at: .zero) == [Ask(source: .member("w1"), chunk: 0)])
    #expect(schedule.asks(at: second(1.9)).isEmpty)
    #expect(schedule.asks(at: second(2)) == [Ask(source: .coordinator, chunk: 1)])
    #expect(schedule.asks(at: second(2.1)).isEmpty)
    schedule.take(1, from: .coordinator, at: second(2.1))
    #expect(schedule.asks(at: second(2.1)) == [Ask(source: .coordinator, chunk: 0)])
    #expect(schedule.asks(at: second(9)).isEmpty)
    schedule.take(0, from: .coordinator, at: second(9))
    #expect(schedule.isComplete)
  }

  @Test("are requested in a different order by each worker", arguments: [1, 2, 5, 12, 97])
  func order(chunks: Int) {
    var orders: Set<[Int]> = []
    for seed in [0, 13, 1_000, .max, 77_777_777] as [UInt64] {
      var schedule = schedule(chunks, seed: seed)
      var order: [Int] = []
      while !schedule.isComplete {
        for ask in schedule.asks(at: .zero) {
          order.append(ask.chunk)
          // Lost chunks are requested again, which needs the inverse of the order.
          if order.count % 3 == 0 { schedule.lost(.coordinator) }
          schedule.take(ask.chunk, from: ask.source, at: .zero)
        }
      }
      #expect(Set(order) == Set(0..<chunks))
      orders.insert(order)
    }
    if chunks > 5 { #expect(orders.count > 2) }
  }

  /// Simulates workers that fetch one blob concurrently from each other and from the coordinator,
  /// over links that are slow, fail and recover.
  @Test("all arrive, whatever members do, and the coordinator sends few twice", arguments: 1...40)
  func together(seed: UInt64) {
    var random = SeededRandom(seed: seed)
    let (chunks, takers) = (400, 4)
    var schedules = (0..<takers).map { schedule(chunks, seed: random.next() &+ UInt64($0)) }
    /// Replies in flight: arrival time, receiver and request.
    var coming: [(at: Double, taker: Int, ask: Ask)] = []
    var served = 0
    var now = 0.0
    let disturbed = seed % 2 == 0
    while !schedules.allSatisfy(\.isComplete), now < 600 {
      for taker in 0..<takers where !schedules[taker].isComplete {
        for other in 0..<takers where other != taker {
          schedules[taker].add("\(other)", at: second(now))
        }
        for name in schedules[taker].surveys(at: second(now), reachable: { _ in true }) {
          schedules[taker].surveyed(name, has: schedules[Int(name) ?? 0].here)
        }
        for ask in schedules[taker].asks(at: second(now)) {
          if ask.source == .coordinator { served += 1 }
          coming.append((now + 0.02 + 0.3 * random.unit(), taker, ask))
        }
        if disturbed, random.unit() < 0.02 {
          let lost = ChunkSchedule.Source.member("\((taker + 1) % takers)")
          schedules[taker].lost(lost)
          coming.removeAll { $0.taker == taker && $0.ask.source == lost }
        }
      }
      now += 0.05
      for answer in coming where answer.at <= now && schedules[answer.taker].wants(answer.ask.chunk)
      {
        if case .member(let name) = answer.ask.source {
          #expect(schedules[Int(name) ?? 0].here.contains(answer.ask.chunk))
        }
        schedules[answer.taker].take(answer.ask.chunk, from: answer.ask.source, at: second(now))
      }
      coming.removeAll { $0.at <= now }
    }
    #expect(schedules.allSatisfy { $0.isComplete })
    #expect(served <= chunks * 3 / 2, "\(served) of \(takers * chunks) are the coordinator's")
  }
}
