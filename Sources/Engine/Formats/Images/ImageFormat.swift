import CImages

/// The format of a file according to its first bytes, whatever its name says.
enum ImageFormat {
  case readable(comd_image_format)
  /// A description of the file, and how to get a readable image from it.
  case other(String, remedy: String)

  init(_ bytes: [UInt8]) {
    if bytes.starts(with: [0xff, 0xd8]) {
      self = .readable(COMD_IMAGE_JPEG)
    } else if bytes.starts(with: [0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a]) {
      self = .readable(COMD_IMAGE_PNG)
    } else if bytes.has("RIFF"), bytes.has("WEBP", at: 8) {
      self = .readable(COMD_IMAGE_WEBP)
    } else if bytes.has("version https://git-lfs") {
      self = .other("a Git LFS pointer instead of the image", remedy: "fetch it: git lfs pull")
    } else if bytes.isEmpty {
      self = .other("an empty file", remedy: "download the image again, or remove it")
    } else if let name = otherImage(bytes) {
      self = .other(name, remedy: "convert it to PNG or JPEG")
    } else {
      self = .other(
        isMarkup(bytes) ? "markup, probably a server's error page" : "no image data",
        remedy: "download the image again, or remove it")
    }
  }
}

/// The name of an image format that is not supported.
private func otherImage(_ bytes: [UInt8]) -> String? {
  if bytes.has("ftyp", at: 4) {
    if bytes.has("avi", at: 8) { return "AVIF" }
    return ["he", "mif", "msf"].contains { bytes.has($0, at: 8) } ? "HEIC" : "a video"
  }
  if bytes.starts(with: [0xff, 0x0a]) || bytes.has("JXL ", at: 4) { return "JPEG XL" }
  if bytes.has("jP  ", at: 4) || bytes.starts(with: [0xff, 0x4f, 0xff, 0x51]) {
    return "JPEG 2000"
  }
  let marks = [
    ("GIF8", "GIF"), ("II*\0", "TIFF"), ("MM\0*", "TIFF"), ("II+\0", "TIFF"), ("BM", "BMP"),
    ("8BPS", "a Photoshop file"), ("%PDF", "PDF"), ("<svg", "SVG"), ("\0\0\u{1}\0", "an icon"),
  ]
  return marks.first { bytes.has($0.0) }?.1
}

/// Whether the text begins like HTML, XML or JSON.
private func isMarkup(_ bytes: [UInt8]) -> Bool {
  let first = bytes.first { $0 > 0x20 }
  return first == UInt8(ascii: "<") || first == UInt8(ascii: "{")
}

extension [UInt8] {
  fileprivate func has(_ mark: String, at place: Int = 0) -> Bool {
    dropFirst(place).starts(with: mark.utf8)
  }
}
