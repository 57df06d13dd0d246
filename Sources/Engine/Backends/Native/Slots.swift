import ComdPlatform

/// A fixed number of slots that are granted in order of arrival.
///
/// A released slot goes directly to the first in line, so that a later arrival cannot take it.
struct Slots {
  private var free: Int
  private var line: [Signal] = []

  init(_ count: Int) { free = count }

  /// - Returns: nil if a slot was free; otherwise a signal that is raised when one is granted.
  mutating func request() -> Signal? {
    guard free == 0 else {
      free -= 1
      return nil
    }
    line.append(Signal())
    return line.last
  }

  /// Leaves the line. Returns false if a slot has been granted already; it must be released.
  mutating func withdraw(_ turn: Signal) -> Bool {
    guard let place = line.firstIndex(where: { $0 === turn }) else { return false }
    line.remove(at: place)
    return true
  }

  mutating func release() {
    if line.isEmpty { free += 1 } else { line.removeFirst().raise() }
  }
}
