// A few bytes of a processor's config decide how much memory and time every image takes.

extension ImageProcessor {
  /// The most pixels that a config may turn even the smallest image into, over all its tiles: 240
  /// MB as floats. 17 tiles of 512 × 512 are 4.5 million.
  private static let outputPixelsMax = 20_000_000
  /// The most patches in one tile of such an image, as attention is quadratic in them. A tile of
  /// 896 × 896 pixels has 4,096.
  private static let tilePatchesMax = 16_384
  /// The most patches in all its tiles. 41 tiles of 448 × 448 pixels have 41,984.
  private static let patchesMax = 131_072

  /// What the config alone causes: the most tiles, and their size for an image of one pixel.
  private var ownOutput: (tiles: Int, size: Size) {
    let (tiles, size) = output(for: Size(height: 1, width: 1))
    let most = resolutions?.map { 1 + $0.height / size.height * ($0.width / size.width) }.max()
    return (most ?? max(tiles, tilesMax), size)
  }

  func checkOutput(_ config: ConfigObject) throws(FormatError) {
    let (tiles, size) = ownOutput
    let pixels = tiles * size.height * size.width
    guard pixels > Self.outputPixelsMax else { return }
    throw config.failure(
      "size", .overLimit(found: UInt64(pixels), limit: UInt64(Self.outputPixelsMax)),
      expected: "fewer pixels per image than \(tiles) tiles of \(size.width)×\(size.height)")
  }

  /// Checks that a vision tower can encode this processor's images in bounded time.
  /// - Parameter model: the model's path, for the error.
  public func checkWork(for tower: VisionConfig, model: String) throws(FormatError) {
    let (tiles, size) = ownOutput
    let patches = size.height / tower.patchSize * (size.width / tower.patchSize)
    for (found, limit) in [(patches, Self.tilePatchesMax), (tiles * patches, Self.patchesMax)]
    where found > limit {
      throw FormatError(
        file: model, subject: "the number of patches per image",
        problem: .overLimit(found: UInt64(found), limit: UInt64(limit)),
        expected: "fewer than in \(tiles) tiles of \(size.width)×\(size.height) pixels",
        remedy: "lower size, crop_size or min_pixels in the image processor's config")
    }
  }
}
