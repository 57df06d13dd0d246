import ComdMessages

// Python's strings are sequences of code points. Swift's `Character`s would give other results, and
// finding or comparing them takes quadratic time on some texts.

extension String {
  /// Rejects a text that Swift cannot hash, compare or split into characters in linear time.
  func checkMarks() throws {
    if hasTooManyMarks {
      throw JinjaError("a text has more than \(Self.marksMax) combining marks or flags in a row")
    }
  }

  /// Python's order of strings.
  func precedes(_ other: String) -> Bool { utf8.lexicographicallyPrecedes(other.utf8) }

  /// Python's `split` with a separator. Takes up to length · separator's length steps.
  /// - Precondition: the separator is not empty.
  func parts(between separator: String, splitsMax: Int) -> [String] {
    let bytes = Array(utf8)
    let pattern = Array(separator.utf8)
    var parts: [String] = []
    var start = 0
    var index = 0
    while index + pattern.count <= bytes.count, parts.count < splitsMax {
      guard bytes[index] == pattern[0], bytes[index...].starts(with: pattern) else {
        index += 1
        continue
      }
      parts.append(String(decoding: bytes[start..<index], as: UTF8.self))
      index += pattern.count
      start = index
    }
    return parts + [String(decoding: bytes[start...], as: UTF8.self)]
  }
}
