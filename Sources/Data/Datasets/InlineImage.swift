import ComdFormats

/// The bytes of an image that a record contains instead of a file name: as a data URL,
/// `data:image/png;base64,…`, or as plain base64.
///
/// - Returns: nil if the name is neither.
/// - Throws: `imageUnreadable` if it cannot be decoded.
public func inlineImage(_ name: String) throws(DataProblem.Kind) -> [UInt8]? {
  guard isInlineImage(name) else { return nil }
  do throws(DataURL.Invalid) {
    return try DataURL.decode(DataURL.matches(name) ? name : base64Prefix + name)
  } catch {
    throw .imageUnreadable(name, error.reason)
  }
}

/// Plain base64 is known by the signature of an image at its start, and by the lack of a dot.
func isInlineImage(_ name: String) -> Bool {
  if DataURL.matches(name) { return true }
  let start = name.utf8.prefix(48)
  guard start.count == 48,
    let bytes = try? DataURL.decode(base64Prefix + String(decoding: start, as: UTF8.self))
  else { return false }
  do throws(ImageFormat.Unsupported) {
    _ = try ImageFormat(of: bytes)
  } catch {
    guard error.isImage else { return false }
  }
  return !name.utf8.contains(UInt8(ascii: "."))
}

private let base64Prefix = "data:;base64,"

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
