/// An image file for another program: an endpoint, an external trainer or a browser.
///
/// Decoders disagree about transparency, EXIF orientation, 16-bit channels, CMYK, animation and
/// damaged data. An exported image is a JPEG or PNG with none of these, so every decoder reads the
/// pixels of `Image.decode` from it.
public struct ExportedImage: Hashable, Sendable {
  /// What the other program accepts.
  public struct Limits: Hashable, Sendable {
    /// The size of the file. A limit below 4,096 counts as 4,096.
    public var bytes: Int
    /// The longer side, in pixels.
    public var edge: Int
    /// The area to which an image is reduced if it cannot be exported exactly.
    public var lossyPixels: Int

    /// - Parameter edge: by default, the most that a JPEG can have.
    public init(bytes: Int = .max, edge: Int = 65_500, lossyPixels: Int = .max) {
      self.bytes = max(bytes, 4_096)
      self.edge = min(max(edge, 1), 65_500)
      self.lossyPixels = max(lossyPixels, 1)
    }
  }

  /// JPEG or PNG.
  public let format: ImageFormat
  public let bytes: [UInt8]

  /// A photograph with more pixels takes seconds to encode as PNG, and grows tenfold.
  private static let losslessPhotoPixelsMax = 3_000_000

  /// Takes the first of these that is within the limits:
  ///
  /// 1. the file itself, if all decoders agree on it;
  /// 2. a PNG of the decoded pixels, unless the file is a large photograph in a lossy format;
  /// 3. a JPEG of quality 95, then of 85, then of ever fewer pixels.
  ///
  /// - Parameter name: the name of the file in errors.
  /// - Throws: `FormatError` as `Image.decode` does.
  public init(
    _ fileBytes: [UInt8], name: String, mapping: PixelMapping = .standard, within limits: Limits
  ) throws(FormatError) {
    let file = try Image.decodeFile(fileBytes, name: name, mapping: mapping, side: limits.edge)
    let image = file.image
    if max(file.fullSize.width, file.fullSize.height) <= limits.edge {
      if file.isPlain, fileBytes.count <= limits.bytes {
        format = file.format
        bytes = fileBytes
        return
      }
      let isLossy = [.jpeg, .heic, .avif].contains(file.format)
      if !isLossy || image.width * image.height <= Self.losslessPhotoPixelsMax {
        let png = image.png()
        if png.count <= limits.bytes {
          format = .png
          // The bytes are copied, because the encoder's buffer is as large as the pixels.
          bytes = png.map(\.self)
          return
        }
      }
    }
    format = .jpeg
    bytes = image.jpeg(within: limits)
  }
}

extension Image {
  fileprivate func jpeg(within limits: ExportedImage.Limits) -> [UInt8] {
    let longer = max(width, height)
    let scale = min(1, (Double(limits.lossyPixels) / Double(width * height)).squareRoot())
    var edge = max(1, min(limits.edge, Int(Double(longer) * scale)))
    var image = reduced(toEdge: edge)
    if let file = image.jpeg(quality: 95), file.count <= limits.bytes { return file }
    // This ends: a JPEG of a few pixels is smaller than any limit.
    while true {
      let file = image.jpeg(quality: 85)
      if let file, file.count <= limits.bytes { return file }
      // The size of the file is roughly proportional to the area.
      let excess = Double(file?.count ?? image.pixels.count) / Double(limits.bytes)
      edge = max(1, Int(0.95 * Double(edge) / max(1, excess).squareRoot()))
      image = reduced(toEdge: edge)
    }
  }
}
