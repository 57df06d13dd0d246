import Foundation

/// Sanitizes text for display in a terminal.
///
/// Instructions, image names, and messages from workers and servers may contain control characters
/// that clear the screen, rename the window, or spoof another line. They are replaced on output, in
/// `printFact` and `LiveLine`. Machine-readable output stays exact: a model's answer in
/// `printAnswer` (unless it goes to a terminal), and JSON, where they are escaped.
extension String {
  /// The text with unprintable characters replaced by `�`. Line breaks and tabs are kept.
  package var printable: String {
    if !unicodeScalars.contains(where: \.isControl) { return self }
    var shown = String.UnicodeScalarView()
    for (place, scalar) in zip(unicodeScalars.indices, unicodeScalars) {
      let next = unicodeScalars.index(after: place)
      // Windows line endings are CRLF.
      if scalar == "\r", next < unicodeScalars.endIndex, unicodeScalars[next] == "\n" { continue }
      shown.append(scalar.isControl ? "\u{fffd}" : scalar)
    }
    return String(shown)
  }

  /// Like `printable`, but on one line.
  package var printableLine: String {
    let text = printable
    return text.contains("\n") ? text.replacing("\n", with: " ") : text
  }

  /// JSON with all control characters escaped; `JSONEncoder` escapes only the ASCII ones.
  package var escapedJSON: String {
    if !unicodeScalars.contains(where: \.isControl) { return self }
    return unicodeScalars.map { $0.isControl ? String(format: "\\u%04x", $0.value) : String($0) }
      .joined()
  }
}

extension Unicode.Scalar {
  /// Whether this scalar controls a terminal or reorders other characters.
  fileprivate var isControl: Bool {
    switch properties.generalCategory {
    case .control: self != "\n" && self != "\t"
    case .lineSeparator, .paragraphSeparator: true
    // Bidirectional embeddings, overrides and isolates.
    case .format: (0x202a...0x202e).contains(value) || (0x2066...0x2069).contains(value)
    case _: false
    }
  }
}
