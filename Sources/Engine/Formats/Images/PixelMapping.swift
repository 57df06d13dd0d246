/// How the values in a PNG or TIFF file become the 8-bit RGB pixels that models read.
///
/// Cameras write 10, 12 or 14 bits, or a narrow band of temperatures, into files of 16 bits, whose
/// upper eight are then almost constant. All images of a task have the same mapping, so that equal
/// values look equal in all of them. It does not change 8-bit images without an alpha channel.
public struct PixelMapping: Hashable, Codable, Sendable {
  /// What is done with an alpha channel.
  public enum Alpha: String, CaseIterable, Codable, Sendable {
    /// It is transparency: the image is composited onto white.
    case blend
    /// It is something else, such as an infrared band: the colors are used as they are.
    case ignore
  }

  /// The 16-bit values that are spread from black to white.
  public var range: PixelRange
  public var alpha: Alpha

  /// Keeps the upper 8 of 16 bits, and composites transparency onto white.
  public static let standard = PixelMapping()

  public init(range: PixelRange = .full, alpha: Alpha = .blend) {
    self.range = range
    self.alpha = alpha
  }
}

/// A closed range of 16-bit values, which is written as `0-4095`.
public struct PixelRange: Hashable, Sendable, LosslessStringConvertible {
  public let low: Int
  public let high: Int

  public static let full = PixelRange(low: 0, high: 65_535)

  /// - Precondition: 0 ≤ `low` ≤ `high` ≤ 65,535.
  public init(low: Int, high: Int) {
    precondition(0 <= low && low <= high && high <= 65_535, "not a range of 16-bit values")
    self.low = low
    self.high = high
  }

  /// Nil unless the text has two ascending 16-bit values.
  public init?(_ text: String) {
    let parts = text.split(separator: "-", omittingEmptySubsequences: false)
    guard parts.count == 2, let low = UInt16(parts[0]), let high = UInt16(parts[1]), low < high
    else { return nil }
    self.init(low: Int(low), high: Int(high))
  }

  public var description: String { "\(low)-\(high)" }
  /// The number of values in the range.
  public var count: Int { high - low + 1 }

  /// The 8-bit level of a value. Each level gets an equal share of the range, so `0-4095` drops the
  /// lowest four bits. Values outside the range are clipped.
  func level(of value: UInt16) -> UInt8 { UInt8(clamping: (Int(value) - low) * 256 / count) }
}

extension PixelRange: Codable {
  public init(from decoder: any Decoder) throws {
    let container = try decoder.singleValueContainer()
    guard let range = PixelRange(try container.decode(String.self)) else {
      throw DecodingError.dataCorruptedError(
        in: container, debugDescription: "expected a range such as 0-4095")
    }
    self = range
  }

  public func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(description)
  }
}
