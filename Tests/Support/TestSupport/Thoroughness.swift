import Foundation

/// Whether simulations and repeated trials run with all of their seeds, as in `make check`.
public let isThorough = !ProcessInfo.processInfo.environment["COMD_THOROUGH", default: ""].isEmpty

/// The number of seeds or repetitions of a test: a few, or all if the tests are thorough.
public func trials<Count: BinaryInteger>(_ few: Count, of all: Count) -> Count {
  isThorough ? all : few
}

/// The most events in `runs` trials that are consistent with this rate.
///
/// A few trials can only find a gross error, so they may differ by three standard errors. With all
/// seeds, the rate itself is the bound.
public func mostEvents(at rate: Double, in runs: some BinaryInteger) -> Int {
  let expected = rate * Double(runs)
  let margin = isThorough ? 0 : 3 * (expected * (1 - rate)).squareRoot()
  return Int(expected + margin + 1e-9)
}

/// The fewest such events.
public func fewestEvents(at rate: Double, in runs: some BinaryInteger) -> Int {
  Int(runs) - mostEvents(at: 1 - rate, in: runs)
}
