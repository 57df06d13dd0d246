import Foundation

/// The bytes of an image that a record contains as a data URL, `data:image/png;base64,…`, instead
/// of a file name.
///
/// - Returns: nil if the name is not a data URL.
/// - Throws: `imageUnreadable` for a data URL that cannot be decoded.
/// - Source: RFC 2397.
public func inlineImage(_ name: String) throws(DataProblem.Kind) -> [UInt8]? {
  guard isInline(name) else { return nil }
  guard let comma = name.utf8.firstIndex(of: UInt8(ascii: ",")),
    name[..<comma].lowercased().hasSuffix(";base64")
  else { throw .imageUnreadable(name, "a data URL must start like data:image/png;base64,") }
  var letters = Data(name.utf8[comma...].dropFirst())
  letters.removeAll { $0 <= 0x20 }
  guard let bytes = Data(base64Encoded: letters), !bytes.isEmpty else {
    throw .imageUnreadable(name, "it is not valid base64")
  }
  return [UInt8](bytes)
}

func isInline(_ name: String) -> Bool {
  name.utf8.prefix(5).elementsEqual("data:".utf8)
}
