import Foundation

/// The capabilities of this process's terminal.
struct Terminal: Sendable {
  /// Whether standard error is a terminal that supports cursor movement.
  var movesCursor: Bool
  /// Columns and rows of standard error.
  var columns: Int
  var rows: Int

  /// The terminal of this process. Honors `TERM=dumb`. With JSON logs,
  /// the output is never treated as a terminal.
  static func current(
    environment: [String: String] = ProcessInfo.processInfo.environment
  ) -> Terminal {
    let isTerminal = isatty(FileHandle.standardError.fileDescriptor) == 1
    let movesCursor =
      isTerminal && environment["TERM"] != "dumb" && environment["COMD_LOG_FORMAT"] != "json"
    var size = winsize()
    let isKnown =
      unsafe ioctl(FileHandle.standardError.fileDescriptor, UInt(TIOCGWINSZ), &size) == 0
    func known(_ name: String, _ measured: UInt16, otherwise: Int) -> Int {
      environment[name].flatMap { Int($0) }
        ?? (isKnown && measured > 0 ? Int(measured) : otherwise)
    }
    return Terminal(
      movesCursor: movesCursor,
      columns: known("COLUMNS", size.ws_col, otherwise: 100),
      rows: known("LINES", size.ws_row, otherwise: 40))
  }
}
