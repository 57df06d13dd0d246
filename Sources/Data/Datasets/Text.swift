import ComdMessages
import Glibc

extension String {
  /// Where an ASCII placeholder begins in this text, which has no NUL. The standard library's
  /// search is too slow to look for a dozen of them in every text.
  func places(of mark: String) -> [Index] {
    withCString { start in
      var places: [Index] = []
      var rest = start
      while let found = UnsafePointer(strstr(rest, mark)) {
        places.append(utf8.index(startIndex, offsetBy: found - start))
        rest = found + mark.utf8.count
      }
      return places
    }
  }

  func occurrences(of mark: String) -> Int { places(of: mark).count }
}

/// Removes the image placeholder from a string, and also returns its position.
///
/// Only a leading or trailing placeholder counts; any other is ordinary text.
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

/// A question without its image placeholder.
func questionText(_ text: String) -> String {
  takeMark(from: withStandardPlaceholders(text))?.text ?? trimmed(text)
}
