public import ComdFormats

/// What the user has said about reading images. Whatever is nil is measured on them.
public struct ImageOptions: Hashable, Sendable {
  /// The values of 16-bit images that become black to white.
  public var pixelRange: PixelRange?
  /// Whether an alpha channel is transparency.
  public var alpha: PixelMapping.Alpha?
  /// Whether the teacher is asked even if most images are blank.
  public var allowsBlankImages: Bool

  public init(
    pixelRange: PixelRange? = nil, alpha: PixelMapping.Alpha? = nil, allowsBlankImages: Bool = false
  ) {
    self.pixelRange = pixelRange
    self.alpha = alpha
    self.allowsBlankImages = allowsBlankImages
  }

  /// A measured or stored mapping, with the parts that the user has chosen instead.
  public func applied(to mapping: PixelMapping) -> PixelMapping {
    PixelMapping(range: pixelRange ?? mapping.range, alpha: alpha ?? mapping.alpha)
  }
}
