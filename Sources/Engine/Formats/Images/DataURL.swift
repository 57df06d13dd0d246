import Foundation

/// Files within text: `data:image/png;base64,…`.
///
/// - Source: RFC 2397; RFC 4648 for the two base64 alphabets.
public enum DataURL {
  /// Why a data URL cannot be decoded.
  public struct Invalid: Error, Hashable, Sendable {
    public var reason: String
  }

  /// Whether the text begins like a data URL.
  public static func matches(_ text: String) -> Bool {
    text.utf8.prefix(5).map(lowercased).elementsEqual("data:".utf8)
      // `data:a.png` is the name of a file.
      && (text.utf8.contains(where: ",;".utf8.contains) || !text.utf8.contains(UInt8(ascii: ".")))
  }

  /// The bytes of a base64 data URL. The media type is ignored.
  ///
  /// Accepts what common encoders write: line breaks and spaces, the URL-safe alphabet, missing
  /// padding and percent escapes.
  ///
  /// - Throws: if the text is no base64 data URL, is empty, or has any other character.
  public static func decode(_ url: String) throws(Invalid) -> [UInt8] {
    guard matches(url), let comma = url.utf8.firstIndex(of: UInt8(ascii: ",")),
      url.utf8[..<comma].filter({ $0 > 0x20 }).suffix(7).map(lowercased)
        .elementsEqual(";base64".utf8)
    else { throw Invalid(reason: "a data URL must start like data:image/png;base64,") }
    var letters = Array(url.utf8[comma...].dropFirst())
    if letters.contains(UInt8(ascii: "%")),
      let plain = String(decoding: letters, as: UTF8.self).removingPercentEncoding
    {
      letters = Array(plain.utf8)
    }
    letters.removeAll { $0 <= 0x20 }
    let padding = UInt8(ascii: "=")
    while letters.last == padding { letters.removeLast() }
    for place in letters.indices {
      if letters[place] == UInt8(ascii: "-") { letters[place] = UInt8(ascii: "+") }
      if letters[place] == UInt8(ascii: "_") { letters[place] = UInt8(ascii: "/") }
    }
    let isComplete = !letters.isEmpty && letters.count % 4 != 1 && !letters.contains(padding)
    letters += repeatElement(padding, count: (4 - letters.count % 4) % 4)
    guard isComplete, let bytes = Data(base64Encoded: Data(letters)) else {
      throw Invalid(reason: "it is not valid base64")
    }
    return [UInt8](bytes)
  }

  /// The data URL of an image.
  public static func encode(_ image: ExportedImage) -> String {
    "data:\(image.format.mediaType);base64,\(Data(image.bytes).base64EncodedString())"
  }

  private static func lowercased(_ letter: UInt8) -> UInt8 {
    (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(letter) ? letter + 32 : letter
  }
}
