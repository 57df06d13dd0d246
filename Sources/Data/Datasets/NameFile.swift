import ComdMessages

/// A file of names cannot be read.
public struct NameFileError: Error, CustomStringConvertible {
  public let description: String
}

/// Reads a text file with one name on each line, such as the classes of a task.
///
/// The file is UTF-8 or UTF-16, with any line endings. Blank lines and the white space around a
/// name are dropped. Commas and quotes are part of a name.
///
/// - Throws: `NameFileError` if the file is unreadable, too large, or in another encoding.
public func readNames(inFile path: String) throws(NameFileError) -> [String] {
  let bytesMax = 1 << 20
  var file = BufferedFile(path)
  var bytes: [UInt8] = []
  do {
    _ = try file.take(into: &bytes, most: bytesMax + 1) { _ in false }
  } catch {
    throw NameFileError(description: "\(error)")
  }
  guard bytes.count <= bytesMax else {
    throw NameFileError(description: "\(path) exceeds the limit of 1 MiB for a list of names")
  }
  guard let text = String(validating: bytes, as: UTF8.self), !bytes.contains(0) else {
    throw NameFileError(description: "\(path) is neither UTF-8 nor UTF-16 text; save it as UTF-8")
  }
  return text.split(whereSeparator: \.isNewline).map { trimmed($0) }.filter { !$0.isEmpty }
}
