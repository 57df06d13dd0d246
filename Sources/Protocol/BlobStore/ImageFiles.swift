public import ComdMessages
import Foundation

extension InputImage {
  /// The file of an image cannot be read, or has changed since it was hashed.
  public struct Unreadable: Error, CustomStringConvertible {
    public var description: String
  }

  /// Larger files are not accepted as images.
  public static let fileBytesMax: Int64 = 512 << 20
  /// The reason for refusing such a file.
  public static let tooLarge =
    "the file exceeds the limit of \(fileBytesMax >> 20) MiB for an image"

  /// An image in memory.
  public init(_ bytes: [UInt8], name: String) {
    self.init(name: name, digest: Digest(hashing: bytes)) { bytes }
  }

  /// Hashes a file, without keeping its content. Reading it fails if it has changed by then, so
  /// that no answer is stored under the digest of another image.
  public init(file path: String) throws(Unreadable) {
    guard fileSize(path) ?? 0 <= Self.fileBytesMax else {
      throw Unreadable(description: "\(path): \(Self.tooLarge)")
    }
    guard let digest = try? Digest(ofFile: path) else {
      throw Unreadable(description: "\(path): it is not a readable file")
    }
    self.init(name: path, digest: digest, path: path) {
      guard let bytes = FileManager.default.contents(atPath: path).map([UInt8].init),
        Digest(hashing: bytes) == digest
      else { throw Unreadable(description: "\(path): it was changed or removed meanwhile") }
      return bytes
    }
  }
}
