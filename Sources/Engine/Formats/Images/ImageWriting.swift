import CComdImages

extension Image {
  /// The image as a PNG file; the same bytes for the same pixels on one version of libpng.
  public func png() -> [UInt8] {
    let width = UInt32(width)
    let height = UInt32(height)
    var count = 0
    _ = unsafe comd_png_encode(pixels, width, height, nil, &count)
    return unsafe [UInt8](unsafeUninitializedCapacity: count) { png, written in
      let status = unsafe comd_png_encode(pixels, width, height, png.baseAddress, &count)
      // Encoding fails only for lack of memory, and the memory was reserved.
      precondition(status == COMD_IMAGE_OK, "libpng failed to encode \(width)×\(height) pixels")
      written = count
    }
  }

  /// The image as a JPEG file; nil if it has more than 65,500 pixels in a row or column, or the
  /// file would be larger than the pixels.
  public func jpeg(quality: Int = 85) -> [UInt8]? {
    // No JPEG of a usual quality is larger than its pixels and the tables.
    var count = pixels.count + 4_096
    let encoded = unsafe [UInt8](unsafeUninitializedCapacity: count) { jpeg, written in
      let status = unsafe comd_jpeg_encode(
        pixels, UInt32(width), UInt32(height), Int32(quality), jpeg.baseAddress, &count)
      written = status == COMD_IMAGE_OK ? count : 0
    }
    return encoded.isEmpty ? nil : encoded
  }
}
