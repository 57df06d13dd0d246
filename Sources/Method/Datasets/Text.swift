import Domain

/// The text without white space at its ends.
func trimmed(_ text: String) -> String {
  let visible = UInt8(ascii: "!")...UInt8(ascii: "~")
  if let first = text.utf8.first, let last = text.utf8.last, visible ~= first, visible ~= last {
    return text
  }
  let letters = text.unicodeScalars
  guard let start = letters.firstIndex(where: { !$0.properties.isWhitespace }),
    let last = letters.lastIndex(where: { !$0.properties.isWhitespace })
  else { return "" }
  return String(text[start...last])
}

/// Removes the placeholder of the picture from a text, and returns its position, too.
///
/// Only one at the beginning or at the end counts; any other is ordinary text.
/// - Parameter alone: only a placeholder on a line of its own counts.
/// - Returns: nil if there is none.
func takeMark(
  from text: String, alone: Bool = false
) -> (text: String, placement: ImagePlacement)? {
  let mark = "<image>".utf8
  let text = trimmed(text)
  func isAlone(_ next: Character?) -> Bool { next?.isNewline ?? true }
  if text.utf8.starts(with: mark) {
    let rest = Substring(text.utf8.dropFirst(mark.count))
    if !alone || isAlone(rest.first { $0 != " " }) {
      return (trimmed(String(rest)), .beforeQuestion)
    }
  }
  if text.utf8.suffix(mark.count).elementsEqual(mark) {
    let rest = Substring(text.utf8.dropLast(mark.count))
    if !alone || isAlone(rest.last { $0 != " " }) { return (trimmed(String(rest)), .afterQuestion) }
  }
  return nil
}

/// A question without its picture placeholder.
func questionText(_ text: String) -> String { takeMark(from: text)?.text ?? trimmed(text) }
