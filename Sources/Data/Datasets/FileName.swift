import Foundation

/// The name of a file, compared byte by byte, as file systems do.
///
/// Swift compares strings by canonical equivalence, so a precomposed `é` equals `e` with a
/// combining accent. On disk, these can be the names of two different files.
public struct FileName: Hashable, Comparable, Sendable {
  public var text: String

  public init(_ text: String) { self.text = text }

  public static func == (a: FileName, b: FileName) -> Bool {
    a.text.utf8.elementsEqual(b.text.utf8)
  }

  public static func < (a: FileName, b: FileName) -> Bool {
    a.text.utf8.lexicographicallyPrecedes(b.text.utf8)
  }

  /// Canonically equivalent names have the same hash, a harmless collision.
  public func hash(into hasher: inout Hasher) { hasher.combine(text) }

  /// The canonically equivalent variants of this name: each path component with composed and with
  /// decomposed accents.
  var lookalikes: [FileName] {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
    var forms: [[String]] = [[]]
    for part in parts {
      let composed = part.precomposedStringWithCanonicalMapping
      let decomposed = part.decomposedStringWithCanonicalMapping
      // Bounded: a path has few parts with accents.
      let others =
        FileName(composed) == FileName(decomposed) ? [] : Array(forms.prefix(64 - forms.count))
      for index in forms.indices { forms[index].append(composed) }
      forms += others.map { $0 + [decomposed] }
    }
    return forms.map { FileName($0.joined(separator: "/")) }.filter { $0 != self }
  }
}
