import ComdPlatform
import Foundation
import Testing

@Suite("A signal", .timeLimit(.minutes(20)))
struct SignalTests {
  @Test("can be waited for again after a wait was cancelled")
  func cancelled() async {
    let signal = Signal()
    let waiting = Task { await signal.wait() }
    waiting.cancel()
    await waiting.value
    let again = Task { await signal.wait() }
    signal.raise()
    await again.value
    signal.raise()
    await signal.wait()
  }

  @Test("keeps waiting until it is raised")
  func waits() async {
    let signal = Signal()
    let (ended, end) = AsyncStream.makeStream(of: Int.self)
    let waiting = Task {
      await signal.wait()
      end.yield(2)
    }
    for _ in 0..<100 { await Task.yield() }
    end.yield(1)
    signal.raise()
    await waiting.value
    end.finish()
    #expect(await ended.reduce(into: []) { $0.append($1) } == [1, 2])
  }
}

@Suite("A thread signal", .timeLimit(.minutes(20)))
struct BellTests {
  @Test("wakes a waiter, or lets the next wait return if there is none")
  func rung() {
    let bell = ThreadSignal()
    bell.ring()
    bell.ring()
    bell.wait()
    let thread = Thread { bell.ring() }
    thread.start()
    bell.wait()
  }

  @Test("that is not raised times out after the requested time")
  func silent() {
    let bell = ThreadSignal()
    let clock = ContinuousClock()
    for time in [Duration.zero, .microseconds(1_500), .milliseconds(60)] {
      #expect(clock.measure { bell.wait(for: time) } >= time)
    }
  }
}
