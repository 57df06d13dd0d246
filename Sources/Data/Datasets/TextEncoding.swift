import ComdMessages
import Glibc

extension TextEncoding {
  /// The iconv name. As in browsers, each encoding maps to its widest superset.
  var iconvName: String {
    switch self {
    case .utf8: "UTF-8"
    case .utf16: "UTF-16LE"
    case .latin1, .windows1252: "CP1252"
    case .shiftJIS: "CP932"
    case .gb18030: "GB18030"
    case .eucKR: "CP949"
    case .big5: "BIG5-HKSCS"
    }
  }
}

/// Converts text to UTF-8, chunk by chunk.
final class TextConverter {
  /// A byte that never occurs in UTF-8. It replaces input that cannot be decoded, so that readers
  /// of the text reject it there.
  static let invalidByte: UInt8 = 0xff

  private let conversion: iconv_t?
  /// Bytes to skip where the input cannot be decoded.
  private let unit: Int
  /// The beginning of a character that continues in the next chunk.
  private var rest: [UInt8] = []

  /// - Parameter encoding: its name for iconv.
  init(from encoding: String) {
    let opened = iconv_open("UTF-8", encoding)
    conversion = opened == iconv_t(bitPattern: -1) ? nil : opened
    unit = encoding.hasPrefix("UTF-16") ? 2 : 1
  }

  deinit {
    if let conversion { iconv_close(conversion) }
  }

  /// - Parameter chunk: an empty chunk signals the end of the input.
  func convert(_ chunk: [UInt8]) -> [UInt8] {
    guard let conversion else { return chunk.isEmpty ? [] : [Self.invalidByte] }
    if chunk.isEmpty {
      defer { rest = [] }
      return rest.isEmpty ? [] : [Self.invalidByte]
    }
    var source = rest + chunk
    // No character takes more than three times its bytes in UTF-8.
    var text = [UInt8](repeating: 0, count: 3 * source.count + 16)
    var inputLeft = source.count
    var outputLeft = text.count
    source.withUnsafeMutableBytes { source in
      text.withUnsafeMutableBytes { text in
        while inputLeft > 0 {
          var input = source.baseAddress?.advanced(by: source.count - inputLeft)
            .assumingMemoryBound(to: CChar.self)
          var output = text.baseAddress?.advanced(by: text.count - outputLeft)
            .assumingMemoryBound(to: CChar.self)
          let result = iconv(conversion, &input, &inputLeft, &output, &outputLeft)
          // `EINVAL`: the input ends within a character.
          guard result == -1, errno != EINVAL else { break }
          text[text.count - outputLeft] = Self.invalidByte
          outputLeft -= 1
          inputLeft -= min(unit, inputLeft)
        }
      }
    }
    rest = source.suffix(inputLeft)
    text.removeLast(outputLeft)
    return text
  }
}
