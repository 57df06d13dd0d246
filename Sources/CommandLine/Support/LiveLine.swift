import Comd
import ComdPlatform
import ComdSharedSteps
import Foundation

/// The progress display on standard error. On a terminal, it is one or more lines redrawn in place;
/// otherwise, a plain line is printed every few seconds while it changes.
final class LiveLine: Sendable {
  private struct State {
    var shownAt: ContinuousClock.Instant?
    var frame = LiveFrame()
    /// The lines currently displayed.
    var lines: [String] = []
    var shownText = ""
  }

  private static let redrawEvery = Duration.milliseconds(200)
  private static let lineEvery = Duration.seconds(5)
  /// How long to wait before an unchanged plain line is repeated.
  private static let sameLineEvery = Duration.seconds(60)

  private let terminal = Terminal.current()
  private let state = Mutex(State())

  /// Shows a text; updates are rate-limited.
  func show(_ text: @autoclosure () -> String) {
    let every = terminal.movesCursor ? Self.redrawEvery : Self.lineEvery
    state.withLock { state in
      let now = ContinuousClock.now
      if let shownAt = state.shownAt, now - shownAt < every { return }
      let text = text()
      if terminal.movesCursor {
        state.lines = text.components(separatedBy: "\n")
        // The terminal may have been resized.
        state.frame.show(state.lines, on: .current())
      } else {
        if text == state.shownText, let shownAt = state.shownAt, now - shownAt < Self.sameLineEvery
        {
          return
        }
        // Print plain lines only for work that takes longer than the first interval.
        if state.shownAt != nil {
          put(logLine(text.printableLine) + "\n")
          state.shownText = text
        }
      }
      state.shownAt = now
    }
  }

  /// Writes a permanent line. Multi-line progress is redrawn below it; single-line progress
  /// reappears at its next update.
  func write(_ line: String) {
    state.withLock { state in
      state.frame.clear()
      put(line + "\n")
      if state.lines.count > 1 { state.frame.show(state.lines, on: .current()) }
    }
  }

  /// Clears the progress display, so that results or an error can follow.
  func clear() {
    state.withLock { state in
      state.frame.clear()
      state.lines = []
    }
  }

  /// Writes a final, permanent line; the next task starts a new progress display.
  func finish(_ line: String) {
    clear()
    write(logLine(line))
    state.withLock { $0.shownAt = nil }
  }

  /// Ignores errors: there may be no reader any more (a closed pipe).
  private func put(_ text: String) {
    try? FileHandle.standardError.write(contentsOf: Data(text.printable.utf8))
  }
}

/// The progress display of this process.
let liveLine = LiveLine()
