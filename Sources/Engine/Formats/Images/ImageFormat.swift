import CComdImages

/// An image format that `Image.decode` reads.
public enum ImageFormat: String, CaseIterable, Sendable {
  case jpeg = "JPEG"
  case png = "PNG"
  case webp = "WebP"
  case tiff = "TIFF"
  case bmp = "BMP"
  case gif = "GIF"
  case heic = "HEIC"
  case avif = "AVIF"

  /// Why a file cannot be decoded, judging by its first bytes.
  public struct Unsupported: Error, Hashable, Sendable {
    /// What the file is instead, such as `PDF` or `an empty file`.
    public var found: String
    public var remedy: String
    /// The file is recognized as an image, a document or a video.
    public var isImage = false
    /// The format would be read if its library were installed.
    public var lacksLibrary = false
  }

  /// How many of a file's first bytes identify its format.
  public static let signatureBytes = 64

  /// Identifies a file by its first bytes, whatever its name says.
  ///
  /// - Throws: if the file is no image, or this machine cannot decode its format.
  public init(of bytes: [UInt8]) throws(Unsupported) {
    try self.init(of: bytes, hasLibheif: Self.hasLibheif)
  }

  init(of bytes: [UInt8], hasLibheif: @autoclosure () -> Bool) throws(Unsupported) {
    guard let format = Self.allCases.first(where: { $0.matches(bytes) }) else {
      throw unsupported(bytes)
    }
    if format.decoder == COMD_IMAGE_HEIF, !hasLibheif() {
      throw Unsupported(
        found: "\(format.rawValue), which needs libheif",
        remedy: "install libheif1 on every machine of the run, or convert it to PNG or JPEG",
        isImage: true, lacksLibrary: true)
    }
    self = format
  }

  /// Whether the optional library that decodes HEIC and AVIF is installed.
  public static var hasLibheif: Bool { comd_heif_is_installed() != 0 }

  /// The extensions of the format's files, the usual one first.
  public var extensions: [String] {
    switch self {
    case .jpeg: ["jpg", "jpeg", "jfif"]
    case .tiff: ["tif", "tiff"]
    case .heic: ["heic", "heif"]
    case .png, .webp, .bmp, .gif, .avif: [rawValue.lowercased()]
    }
  }

  public var mediaType: String { "image/" + rawValue.lowercased() }

  /// The names of all formats, for messages.
  public static var names: String { allCases.map(\.rawValue).joined(separator: ", ") }

  var decoder: comd_image_format {
    switch self {
    case .jpeg: COMD_IMAGE_JPEG
    case .png: COMD_IMAGE_PNG
    case .webp: COMD_IMAGE_WEBP
    case .tiff: COMD_IMAGE_TIFF
    case .bmp: COMD_IMAGE_BMP
    case .gif: COMD_IMAGE_GIF
    case .heic, .avif: COMD_IMAGE_HEIF
    }
  }

  private func matches(_ bytes: [UInt8]) -> Bool {
    switch self {
    case .jpeg: bytes.starts(with: [0xff, 0xd8])
    case .png: bytes.starts(with: [0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a])
    case .webp: bytes.has("RIFF") && bytes.has("WEBP", at: 8)
    case .tiff: ["II*\0", "MM\0*", "II+\0", "MM\0+"].contains { bytes.has($0) }
    // The upper bytes of the header's size tell it from a text that begins with these letters.
    case .bmp: bytes.has("BM") && bytes.has("\0\0\0", at: 15)
    case .gif: bytes.has("GIF87a") || bytes.has("GIF89a")
    case .heic:
      bytes.has("ftyp", at: 4) && ["he", "mif", "msf"].contains { bytes.has($0, at: 8) }
    case .avif: bytes.has("ftypavi", at: 4)
    }
  }
}

private func unsupported(_ bytes: [UInt8]) -> ImageFormat.Unsupported {
  let again = "download the image again, or remove it"
  if bytes.has("version https://git-lfs") {
    return .init(found: "a Git LFS pointer instead of the image", remedy: "fetch it: git lfs pull")
  }
  if bytes.isEmpty { return .init(found: "an empty file", remedy: again) }
  if let name = otherImage(bytes) {
    return .init(found: name, remedy: "convert it to PNG or JPEG", isImage: true)
  }
  return .init(
    found: isMarkup(bytes) ? "markup, probably a server's error page" : "no image data",
    remedy: again)
}

/// The name of an image format that is not supported.
private func otherImage(_ bytes: [UInt8]) -> String? {
  if bytes.has("ftyp", at: 4) { return "a video" }
  if bytes.starts(with: [0xff, 0x0a]) || bytes.has("JXL ", at: 4) { return "JPEG XL" }
  if bytes.has("jP  ", at: 4) || bytes.starts(with: [0xff, 0x4f, 0xff, 0x51]) {
    return "JPEG 2000"
  }
  let marks = [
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
