import CComdImages

/// A decoded image: 8-bit RGB.
public struct Image: Hashable, Sendable {
  /// Images with more pixels are rejected: Pillow's own threshold for a decompression bomb.
  public static let pixelsMax = 89_478_485

  public var width: Int
  public var height: Int
  /// (height, width, 3) row-major.
  public var pixels: [UInt8]

  /// - Precondition: `pixels` has `3 · width · height` bytes, and there is at least one pixel.
  public init(width: Int, height: Int, pixels: [UInt8]) {
    precondition(width > 0 && height > 0 && pixels.count == 3 * width * height, "invalid size")
    self.width = width
    self.height = height
    self.pixels = pixels
  }

  /// Decodes a file of any `ImageFormat` into the pixels that Pillow shows: rotated according to
  /// its EXIF data (`ImageOps.exif_transpose`), transparent parts on white, `convert("RGB")`. Of
  /// several frames or pages, the first is read. Channels of 16 bits keep their upper eight, in
  /// grey as in colour; colour profiles are ignored.
  ///
  /// - Parameters:
  ///   - name: the name of the file in errors.
  ///   - mapping: changes how 16 bits and alpha channels are read.
  ///   - limit: images with more pixels are rejected before memory is allocated.
  /// - Throws: `FormatError` if the bytes are not such an image, are truncated or corrupt, or if
  ///   the image has more pixels than the limit.
  public static func decode(
    _ fileBytes: [UInt8], name: String, mapping: PixelMapping = .standard, limit: Int = pixelsMax
  ) throws(FormatError) -> Image {
    try decodeFile(fileBytes, name: name, mapping: mapping, limit: limit).image
  }

  /// As `decode`, but scales a JPEG by 1/2, 1/4 or 1/8 on the way, as far as both sides keep at
  /// least `side` pixels. That is several times as fast. Pillow's `draft` gives the same pixels.
  ///
  /// - Returns: also the size before scaling.
  public static func decode(
    _ fileBytes: [UInt8], name: String, mapping: PixelMapping = .standard, downTo side: Int
  ) throws(FormatError) -> (image: Image, fullSize: ImageProcessor.Size) {
    let decoded = try decodeFile(fileBytes, name: name, mapping: mapping, side: side)
    return (decoded.image, decoded.fullSize)
  }

  /// A decoded image, and what is known about its file.
  struct DecodedFile {
    var image: Image
    var format: ImageFormat
    /// Whether other decoders read the same pixels from the file.
    var isPlain: Bool
    /// The image's size before any scaling.
    var fullSize: ImageProcessor.Size
  }

  /// Decodes a file as `decode` does, and also describes the file.
  static func decodeFile(
    _ fileBytes: [UInt8], name: String, mapping: PixelMapping = .standard, side: Int = 0,
    limit: Int = pixelsMax
  ) throws(FormatError) -> DecodedFile {
    let (format, header) = try readHeader(fileBytes, name: name, side: side, limit: limit)
    let fullSize = ImageProcessor.Size(
      height: Int(header.full_height), width: Int(header.full_width))
    let isRescaled = header.has_16_bits != 0 && mapping.range != .full
    let ignoresAlpha = header.has_alpha != 0 && mapping.alpha == .ignore
    if isRescaled || ignoresAlpha {
      let raw = try RawImage(fileBytes, format, header: header, name: name)
      return DecodedFile(
        image: raw.image(mapping), format: format, isPlain: false, fullSize: fullSize)
    }
    let width = Int(header.width)
    let height = Int(header.height)
    var pixels = [UInt8](repeating: 0, count: width * height * 3)
    let count = pixels.count
    var info = comd_image_info()
    let decoded = unsafe comd_image_decode(
      format.decoder, fileBytes, fileBytes.count, UInt32(side), &pixels, count, &info)
    try check(decoded, info, name, fileBytes.count, limit)
    let image = Image(width: width, height: height, pixels: pixels)
    return DecodedFile(
      image: image, format: format, isPlain: info.is_plain != 0, fullSize: fullSize)
  }

  static func readHeader(
    _ fileBytes: [UInt8], name: String, side: Int = 0, limit: Int = pixelsMax
  ) throws(FormatError) -> (ImageFormat, comd_image_info) {
    let format: ImageFormat
    do throws(ImageFormat.Unsupported) {
      format = try ImageFormat(of: fileBytes)
    } catch {
      throw FormatError(
        file: name, subject: "image", problem: .unsupported(found: error.found),
        expected: "one of \(ImageFormat.names)", remedy: error.remedy)
    }
    var info = comd_image_info()
    let status = unsafe comd_image_size(
      format.decoder, fileBytes, fileBytes.count, UInt32(side), UInt64(limit), &info)
    try check(status, info, name, fileBytes.count, limit)
    if format.decoder == COMD_IMAGE_HEIF { try checkCodedSize(ofHEIF: fileBytes, name, limit) }
    return (format, info)
  }

  private static func checkCodedSize(ofHEIF bytes: [UInt8], _ name: String, _ limit: Int)
    throws(FormatError)
  {
    let pixels: UInt64
    do throws(MalformedHEIF) {
      pixels = try HEIFContainer.decodedPixels(of: bytes)
    } catch {
      throw FormatError(
        file: name, subject: "image", problem: .malformed(found: error.found),
        expected: "a complete image", remedy: "replace it, or convert it to PNG or JPEG")
    }
    if pixels > limit { throw overLimit(pixels, name, limit) }
  }

  private static func overLimit(_ pixels: UInt64, _ name: String, _ limit: Int) -> FormatError {
    FormatError(
      file: name, subject: "image", problem: .overLimit(found: pixels, limit: UInt64(limit)),
      expected: "an image of at most \(limit) pixels",
      remedy: "the limit is in pixels: downscale the image")
  }

  static func check(
    _ status: comd_image_status, _ info: comd_image_info, _ name: String, _ bytes: Int, _ limit: Int
  ) throws(FormatError) {
    if status == COMD_IMAGE_OK { return }
    var message = info.message
    let words = unsafe withUnsafeBytes(of: &message) { memory in
      unsafe String(decoding: memory.prefix { $0 != 0 }, as: UTF8.self)
    }
    let problem: FormatError.Problem
    var remedy = "replace or remove the image"
    switch status {
    case COMD_IMAGE_TRUNCATED: problem = .malformed(found: "end of file after \(bytes) bytes")
    case COMD_IMAGE_OVER_LIMIT:
      throw overLimit(UInt64(info.full_width) * UInt64(info.full_height), name, limit)
    case COMD_IMAGE_NO_MEMORY: problem = .unreadable("out of memory")
    case COMD_IMAGE_UNSUPPORTED:
      problem = .unsupported(found: words)
      remedy = "convert it to PNG or JPEG"
    default: problem = .malformed(found: words)
    }
    throw FormatError(
      file: name, subject: "image", problem: problem, expected: "a complete image", remedy: remedy)
  }
}
