import Testing

@testable import ComdBackends

@Suite("A slot for an image")
struct SlotsTests {
  @Test("goes to the first in line, not to a later arrival or to one that has left")
  func order() throws {
    var slots = Slots(1)
    let turns = (0..<4).map { _ in slots.request() }
    #expect(turns[0] == nil)
    let line = turns.compactMap { $0 }
    try #require(line.count == 3)
    let hasLeft = slots.withdraw(line[0])
    slots.release()
    let late = slots.request()
    let stillWaiting = [line[1], line[2], try #require(late)].map { slots.withdraw($0) }
    #expect(hasLeft && stillWaiting == [false, true, true])
    slots.release()
    let next = slots.request()
    #expect(next == nil)
  }
}
