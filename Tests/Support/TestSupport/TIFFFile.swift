/// Writes uncompressed TIFF files, as cameras and mapping software do.
public struct TIFFFile {
  public var width: Int
  public var height: Int
  /// 1 for gray, 3 for RGB, and 4 for RGB with a band that is tagged as alpha.
  public var channels: Int
  public var bits = 16
  /// Whether each channel is stored by itself.
  public var isPlanar = false
  /// Whether the image is cut into tiles of 16 × 16 pixels, instead of strips of 16 rows.
  public var isTiled = false

  private static let blockSide = 16

  public init(width: Int, height: Int, channels: Int = 1) {
    self.width = width
    self.height = height
    self.channels = channels
  }

  public func bytes(_ value: (_ x: Int, _ y: Int, _ channel: Int) -> Int) -> [UInt8] {
    let planes = isPlanar ? (0..<channels).map { [$0] } : [Array(0..<channels)]
    let blockWidth = isTiled ? Self.blockSide : width
    // The header ends with the place of the tags, which is filled in below.
    var file: [UInt8] = [0x49, 0x49, 42, 0, 0, 0, 0, 0]
    var offsets: [Int] = []
    var sizes: [Int] = []
    for plane in planes {
      for top in stride(from: 0, to: height, by: Self.blockSide) {
        for left in stride(from: 0, to: width, by: blockWidth) {
          let start = file.count
          let bottom = isTiled ? top + Self.blockSide : min(height, top + Self.blockSide)
          for y in top..<bottom {
            for x in left..<left + blockWidth {
              file += plane.flatMap { littleEndian(value(x, y, $0), bytes: bits / 8) }
            }
          }
          offsets.append(start)
          sizes.append(file.count - start)
        }
      }
    }
    var tags: [Int: [Int]] = [
      256: [width], 257: [height], 258: [bits], 262: [channels == 1 ? 1 : 2], 277: [channels],
      284: [isPlanar ? 2 : 1],
    ]
    if channels == 4 { tags[338] = [2] }
    tags[isTiled ? 323 : 278] = [Self.blockSide]
    tags[322] = isTiled ? [Self.blockSide] : nil
    tags[isTiled ? 324 : 273] = offsets
    tags[isTiled ? 325 : 279] = sizes
    var directory = littleEndian(tags.count, bytes: 2)
    for (tag, values) in tags.sorted(by: { $0.key < $1.key }) {
      let longType = 4
      directory += littleEndian(tag, bytes: 2) + littleEndian(longType, bytes: 2)
      directory += littleEndian(values.count, bytes: 4)
      directory += littleEndian(values.count == 1 ? values[0] : file.count, bytes: 4)
      if values.count > 1 { file += values.flatMap { littleEndian($0, bytes: 4) } }
    }
    file.replaceSubrange(4..<8, with: littleEndian(file.count, bytes: 4))
    return file + directory + littleEndian(0, bytes: 4)
  }

  private func littleEndian(_ value: Int, bytes: Int) -> [UInt8] {
    (0..<bytes).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
  }
}
