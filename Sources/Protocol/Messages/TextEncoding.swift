/// The character encoding of a text file.
public enum TextEncoding: String, Hashable, Sendable, CaseIterable {
  case utf8 = "utf-8"
  /// Detected automatically.
  case utf16 = "utf-16"
  case latin1 = "latin-1"
  case windows1252 = "windows-1252"
  case shiftJIS = "shift_jis"
  case gb18030 = "gb18030"
  case eucKR = "euc-kr"
  case big5 = "big5"
}
