import CComdImages

/// A PNG or TIFF with 16 bits or an alpha channel, before a `PixelMapping` is applied to it.
struct RawImage {
  /// (height, width, 4) row-major. The colors have 8 or 16 bits, and alpha always has 8.
  private let samples: [UInt16]
  private let header: comd_image_info

  /// - Parameter header: of a file that has 16 bits or an alpha channel.
  init(
    _ fileBytes: [UInt8], _ format: ImageFormat, header: comd_image_info, name: String
  ) throws(FormatError) {
    let pixelCount = Int(header.width) * Int(header.height)
    var samples = [UInt16](repeating: 0, count: 4 * pixelCount)
    var info = comd_image_info()
    let status = unsafe comd_image_decode_samples(
      format.decoder, fileBytes, fileBytes.count, &samples, pixelCount, &info)
    try Image.check(status, info, name, fileBytes.count, Image.pixelsMax)
    self.samples = samples
    self.header = header
  }

  private var pixelCount: Int { samples.count / 4 }

  func image(_ mapping: PixelMapping) -> Image {
    let range = header.has_16_bits != 0 ? mapping.range : PixelRange(low: 0, high: 255)
    var pixels = [UInt8](repeating: 0, count: 3 * pixelCount)
    for pixel in 0..<pixelCount {
      let opacity = mapping.alpha == .blend ? Int(samples[4 * pixel + 3]) : 255
      for channel in 0..<3 {
        let stored = Int(range.level(of: samples[4 * pixel + channel]))
        let level = header.is_inverted != 0 ? 255 - stored : stored
        let covering = header.is_premultiplied != 0 ? level : (level * opacity + 127) / 255
        pixels[3 * pixel + channel] = UInt8(clamping: covering + 255 - opacity)
      }
    }
    return Image(width: Int(header.width), height: Int(header.height), pixels: pixels)
  }

  /// See `PixelProfile.extent`.
  var extent: PixelRange? {
    guard header.has_16_bits != 0 else { return nil }
    var histogram = [Int](repeating: 0, count: PixelRange.full.count)
    for index in samples.indices where index % 4 != 3 { histogram[Int(samples[index])] += 1 }
    let measurements = Array(1..<PixelRange.full.high)
    let outliers = measurements.reduce(0) { $0 + histogram[$1] } / 1_000
    func firstAfterOutliers(among values: some Sequence<Int>) -> Int? {
      var passed = 0
      return values.first { value in
        passed += histogram[value]
        return passed > outliers
      }
    }
    guard let low = firstAfterOutliers(among: measurements),
      let high = firstAfterOutliers(among: measurements.reversed())
    else { return nil }
    return PixelRange(low: low, high: high)
  }

  /// Nearly all pixels of a drawing or a cutout are either opaque or fully transparent. A measured
  /// band has values in between, or none at all.
  var alphaContent: PixelProfile.AlphaContent {
    let nearlyOpaque: UInt16 = 250
    var transparent = 0
    var translucent = 0
    var hasVaryingColors = false
    for start in stride(from: 0, to: samples.count, by: 4) {
      let alpha = samples[start + 3]
      if alpha == 0 { transparent += 1 } else if alpha < nearlyOpaque { translucent += 1 }
      for channel in 0..<3 where samples[start + channel] != samples[channel] {
        hasVaryingColors = true
      }
    }
    if transparent + translucent == 0 { return .opaque }
    let hidesColors = 2 * translucent > pixelCount || transparent == pixelCount
    // If the colors are constant, the alpha channel is all that there is to see.
    return hidesColors && hasVaryingColors ? .band : .transparency
  }
}

/// What an image file shows about the `PixelMapping` that suits it.
public struct PixelProfile: Hashable, Sendable {
  public enum AlphaContent: Hashable, Sendable {
    /// There is no alpha channel, or it hides nothing.
    case opaque
    case transparency
    /// It hides most of the image, as an infrared band does that is tagged as alpha.
    case band
  }

  /// The 16-bit values that the image uses; nil if it has 8 bits. The outermost 0.1 % on each side
  /// are left out as defective pixels, and 0 and 65,535 as marks for missing or saturated ones.
  public var extent: PixelRange?
  public var alpha: AlphaContent

  public init(extent: PixelRange? = nil, alpha: AlphaContent = .opaque) {
    self.extent = extent
    self.alpha = alpha
  }

  /// Reads only the header of a file that has neither 16 bits nor an alpha channel.
  ///
  /// - Throws: `FormatError` as `Image.decode` does.
  public init(_ fileBytes: [UInt8], name: String) throws(FormatError) {
    let (format, header) = try Image.readHeader(fileBytes, name: name)
    guard header.has_16_bits != 0 || header.has_alpha != 0 else {
      self.init()
      return
    }
    let raw = try RawImage(fileBytes, format, header: header, name: name)
    self.init(extent: raw.extent, alpha: raw.alphaContent)
  }
}
