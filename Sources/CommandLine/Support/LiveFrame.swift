import Comd
import ComdSharedSteps
import Foundation

/// Several lines on standard error that are redrawn in place.
struct LiveFrame {
  private var height = 0

  /// The output that replaces the previous frame: the cursor moves up to its first line, lines are
  /// truncated to fit the terminal, and everything to the right and below is cleared.
  mutating func text(_ lines: [String], on terminal: Terminal) -> String {
    let lines = lines.prefix(max(1, terminal.rows - 1))
    let start = height > 0 ? "\u{1b}[\(height)A\r" : "\r"
    height = lines.count
    let width = max(20, terminal.columns - 1)
    return start + lines.map { $0.printableLine.prefix(width) + "\u{1b}[K\n" }.joined() + "\u{1b}[J"
  }

  /// Erases the frame to make room for other output.
  mutating func clear() {
    if height > 0 { show([], on: .current()) }
  }

  mutating func show(_ lines: [String], on terminal: Terminal) {
    // Ignore errors: there may be no reader any more (a closed pipe).
    try? FileHandle.standardError.write(contentsOf: Data(text(lines, on: terminal).utf8))
  }
}
