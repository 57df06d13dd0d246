import Domain
import Formats
import Foundation

/// Encodes images as data URLs: the original bytes if servers accept them, otherwise a smaller PNG.
/// Caches the most recent ones, because several requests share an image.
struct ImageURLs {
  private var known: [(digest: Digest, url: String)] = []
  private static let knownMax = 16
  /// Servers limit the request size, and downscale larger images anyway.
  private static let bytesMax = 4 << 20
  private static let edgeMax = 2048

  mutating func url(
    of digest: Digest, _ read: (Digest) throws -> [UInt8]
  ) throws -> String {
    if let place = known.firstIndex(where: { $0.digest == digest }) { return known[place].url }
    let bytes = try read(digest)
    let url: String
    if bytes.count <= Self.bytesMax, let type = Self.type(of: bytes) {
      url = Self.url(type, bytes)
    } else {
      url = Self.url(
        "image/png", try Image.decode(bytes, name: digest.hex).reduced(toEdge: Self.edgeMax).png()
      )
    }
    if known.count == Self.knownMax { known.removeFirst() }
    known.append((digest, url))
    return url
  }

  private static func url(_ type: String, _ bytes: [UInt8]) -> String {
    "data:\(type);base64,\(Data(bytes).base64EncodedString())"
  }

  /// The formats that all servers accept.
  private static func type(of bytes: [UInt8]) -> String? {
    if bytes.starts(with: [0xff, 0xd8]) { return "image/jpeg" }
    return bytes.starts(with: [0x89, 0x50, 0x4e, 0x47]) ? "image/png" : nil
  }
}
