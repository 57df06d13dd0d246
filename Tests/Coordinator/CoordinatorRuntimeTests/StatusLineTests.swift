import ComdCoordinatorCore
import Testing

@testable import ComdCoordinatorRuntime

@Suite("The status line")
struct StatusLineTests {
  @Test("abbreviates durations")
  func times() {
    #expect(clock(42.4) == "42s")
    #expect(clock(185) == "3m05s")
    #expect(clock(7_620) == "2h07m")
    #expect(clock(-1) == "0s")
  }
}
