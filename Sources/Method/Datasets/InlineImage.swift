import ComdFormats

/// The bytes of an image that a record contains as a data URL, `data:image/png;base64,…`, instead
/// of a file name.
///
/// - Returns: nil if the name is not a data URL.
/// - Throws: `imageUnreadable` for a data URL that cannot be decoded.
public func inlineImage(_ name: String) throws(DataProblem.Kind) -> [UInt8]? {
  guard DataURL.matches(name) else { return nil }
  do throws(DataURL.Invalid) {
    return try DataURL.decode(name)
  } catch {
    throw .imageUnreadable(name, error.reason)
  }
}

/// Whether the name ends like that of an image file.
func hasImageExtension(_ name: String) -> Bool {
  imageExtensions.contains(fileExtension(name))
}

private let imageExtensions = Set(ImageFormat.allCases.flatMap(\.extensions))

/// What follows the last dot, in lower case; empty without a dot.
func fileExtension(_ name: String) -> String {
  guard let dot = name.utf8.lastIndex(of: UInt8(ascii: ".")) else { return "" }
  return String(decoding: name.utf8[dot...].dropFirst(), as: UTF8.self).lowercased()
}
