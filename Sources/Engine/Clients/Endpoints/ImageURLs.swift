import ComdFormats
import ComdMessages

/// Encodes images as data URLs that show a server the pixels that the native engine sees, within
/// the sizes that hosted servers accept. Caches the most recent ones, because several requests
/// share an image.
struct ImageURLs {
  private struct Encoded {
    var digest: Digest
    var limits: ExportedImage.Limits
    var url: String
  }

  private var known: [Encoded] = []
  private static let knownMax = 16
  private let side: Int
  private let mapping: PixelMapping

  /// - Parameter side: the most pixels of an image's longer side.
  init(side: Int = .max, mapping: PixelMapping = .standard) {
    self.side = side
    self.mapping = mapping
  }

  /// The limits for each image of a request with `count` images.
  ///
  /// In base64, an image takes at most 4 MB and a request's images 16 MB together. Some servers
  /// reject a side of more than 8,000 pixels, or of 2,000 in a request with over 20 images.
  static func limits(among count: Int) -> ExportedImage.Limits {
    ExportedImage.Limits(
      bytes: min(3_000_000, 12_000_000 / max(1, count)), edge: count > 20 ? 2_000 : 8_000,
      lossyPixels: 2_048 * 2_048)
  }

  /// - Parameters:
  ///   - prompt: the prompt that shows the image; its images share the size of a request.
  ///   - read: loads the bytes of an image file.
  mutating func url(
    of digest: Digest, in prompt: Prompt, _ read: (Digest) throws -> [UInt8]
  ) throws -> String {
    var limits = Self.limits(among: prompt.images.count)
    limits.edge = min(limits.edge, side)
    if let found = known.first(where: { $0.digest == digest && $0.limits == limits }) {
      return found.url
    }
    let image = try ExportedImage(read(digest), name: digest.hex, mapping: mapping, within: limits)
    let url = DataURL.encode(image)
    if known.count == Self.knownMax { known.removeFirst() }
    known.append(Encoded(digest: digest, limits: limits, url: url))
    return url
  }
}
