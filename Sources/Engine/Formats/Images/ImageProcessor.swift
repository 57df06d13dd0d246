import CComdImages

/// What a vision tower reads: an image, or the tiles of one.
public struct PixelValues: Hashable, Sendable {
  public var channels: Int
  public var height: Int
  public var width: Int
  /// (tiles, channels, height, width) row-major.
  public var values: [Float]
  /// The tiles, line by line, and the whole image as one more.
  public var tileCount: Int
  /// With `resolutions`, where the whole image comes first: its size before it was cut into tiles.
  public var imageSize: ImageProcessor.Size?
  /// With a `TileRule`, where the whole image comes last: the numbers of tiles down and across.
  /// Nil if there is only the whole image.
  public var tileGrid: ImageProcessor.Size?

  public init(
    channels: Int, height: Int, width: Int, values: [Float], tileCount: Int = 1,
    imageSize: ImageProcessor.Size? = nil
  ) {
    precondition(
      values.count == tileCount * channels * height * width, "size mismatch")
    self.tileCount = tileCount
    self.imageSize = imageSize
    self.channels = channels
    self.height = height
    self.width = width
    self.values = values
  }
}

/// Turns images into pixel values: resize, centre crop, rescale, normalise. The results are those
/// of `transformers` with Pillow.
public struct ImageProcessor: Hashable, Sendable {
  /// The class of `transformers` that the saved file names, with its defaults for absent keys. The
  /// values are in `Families/`.
  public struct Kind: FamilyMember {
    /// `image_processor_type`, without the suffix of a backend.
    public let name: String
    /// The `feature_extractor_type` of older files.
    var formerName: String?
    var filter = ResampleFilter.bicubic
    /// It crops the center of an image, instead of stretching the whole image.
    var crops = false
    let normalization: Normalization
    /// `do_pad` pads only batches, to the image with the most tiles; one image needs none.
    var padsBatches = false
    /// It tiles images by `resolutions`.
    var hasResolutions = false
    /// Reads the rules for sizes. If it is nil, `size` is a shortest edge, or a height and a width,
    /// and there is no `TileRule`.
    var readSizes: (@Sendable (ConfigObject) throws(FormatError) -> SizeRules)?

    static let all = families.flatMap(\.processors)
  }

  typealias SizeRules = (resize: Resize, tiles: TileRule?)

  public struct Size: Hashable, Sendable {
    public var height: Int
    public var width: Int
    public init(height: Int, width: Int) {
      self.height = height
      self.width = width
    }
  }

  public enum Resize: Hashable, Sendable {
    case none
    /// The shorter edge gets this many pixels; the aspect ratio is kept.
    case shortestEdge(Int)
    /// The longer edge gets this many pixels, the shorter an even number.
    case longestEdge(Int)
    case exact(Size)
    /// The image keeps its size if its pixel count is in this range. Edges become multiples of
    /// `patch · merge`.
    case area(ClosedRange<Int>, patch: Int, merge: Int)
  }

  public var kind: Kind
  public var resize: Resize
  public var filter = ResampleFilter.bicubic
  /// The size of the crop, or nil if there is none. Images that are smaller than the crop get a
  /// black border.
  public var crop: Size?
  /// The factor for every value. If it is nil, the values stay in 0…255.
  public var rescaleFactor: Double? = 1.0 / 255
  /// Applied to rescaled values, per channel; nil: no normalisation.
  public var normalization: Normalization?
  /// AnyRes: an image is fitted into the best of these sizes and cut into tiles of the size
  /// `crop`, of which they are multiples. Nil: one tile.
  public var resolutions: [Size]?
  /// How other models cut the resized image into tiles; nil: they do not.
  public var tileRule: TileRule?
  /// Whether an image is first padded, so that it is neither stretched nor cropped: see
  /// `paddedSize`. `transformers` ignores this setting.
  public var pads = false
  /// Whether, before that, an image is `trimmed`. `transformers` ignores this too.
  public var trims = false
  /// How a file is decoded. `transformers` ignores this too.
  public var pixelMapping = PixelMapping.standard

  /// The default `resolutions`, for tiles of 336 pixels.
  public static let usualResolutions = [
    (336, 672), (672, 336), (672, 672), (1008, 336), (336, 1008),
  ]
  .map { Size(height: $0.0, width: $0.1) }

  public struct Normalization: Hashable, Sendable {
    public var mean: [Double]
    public var deviation: [Double]
    /// - Precondition: three of each.
    public init(mean: [Double], deviation: [Double]) {
      precondition(mean.count == 3 && deviation.count == 3, "one value per channel")
      self.mean = mean
      self.deviation = deviation
    }

    /// The statistics of CLIP's training images.
    public static let clip = Normalization(
      mean: [0.48145466, 0.4578275, 0.40821073], deviation: [0.26862954, 0.26130258, 0.27577711])
    /// The statistics of ImageNet.
    public static let imageNet = Normalization(
      mean: [0.485, 0.456, 0.406], deviation: [0.229, 0.224, 0.225])
    /// Maps 0…1 to −1…1.
    public static let half = Normalization(mean: [0.5, 0.5, 0.5], deviation: [0.5, 0.5, 0.5])
  }

  public init(
    kind: Kind = .clip, resize: Resize, crop: Size?, normalization: Normalization? = .clip,
    resolutions: [Size]? = nil
  ) {
    precondition(resolutions == nil || crop != nil, "a tile has the size of the crop")
    self.resolutions = resolutions
    self.kind = kind
    self.resize = resize
    self.crop = crop
    self.normalization = normalization
  }

  /// Decodes an image file and processes it; errors show `name` as the file.
  public func pixelValues(
    _ fileBytes: [UInt8], name: String = "image"
  ) throws(FormatError) -> PixelValues {
    try pixelValues(of: Image.decode(fileBytes, name: name, mapping: pixelMapping), name: name)
  }

  /// - Throws: `FormatError` if the resized image would have more than `Image.pixelsMax`
  ///   pixels, for example because its width is a thousand times its height.
  public func pixelValues(
    of image: Image, name: String = "image"
  ) throws(FormatError) -> PixelValues {
    let image = padded(trims ? image.trimmed() : image)
    if let resolutions, let crop {
      let tiles = tiles(of: image, edge: crop.height, resolutions)
      return PixelValues(
        channels: 3, height: crop.height, width: crop.width,
        values: tiles.flatMap(normalized), tileCount: tiles.count,
        imageSize: Size(height: image.height, width: image.width))
    }
    let target = resize.size(of: Size(height: image.height, width: image.width))
    let (area, overflow) = target.height.multipliedReportingOverflow(by: target.width)
    guard !overflow, area <= Image.pixelsMax else {
      throw FormatError(
        file: name, subject: "image",
        problem: .overLimit(found: overflow ? .max : UInt64(area), limit: UInt64(Image.pixelsMax)),
        expected: "an image that fits when resized to \(target.width)×\(target.height)",
        remedy: "crop or remove the image")
    }
    var result = image.resized(width: target.width, height: target.height, filter)
    if let tileRule {
      let (tiles, grid) = tileRule.tiles(of: result, filter)
      var pixels = PixelValues(
        channels: 3, height: tiles[0].height, width: tiles[0].width,
        values: tiles.flatMap(normalized), tileCount: tiles.count)
      pixels.tileGrid = grid
      return pixels
    }
    if let crop { result = result.centerCropped(to: crop) }
    return PixelValues(
      channels: 3, height: result.height, width: result.width, values: normalized(result))
  }

  /// Rescales in double precision, then normalises in single, as `transformers` does with NumPy.
  /// - Returns: (3, height, width).
  private func normalized(_ image: Image) -> [Float] {
    let levels = (0..<3).flatMap { channel in
      (0..<256).map { level -> Float in
        let scaled = rescaleFactor.map { Float(Double(level) * $0) } ?? Float(level)
        guard let normalization else { return scaled }
        return (scaled - Float(normalization.mean[channel]))
          / Float(normalization.deviation[channel])
      }
    }
    let count = image.width * image.height
    return unsafe [Float](unsafeUninitializedCapacity: 3 * count) { values, initialized in
      if let target = values.baseAddress {
        unsafe comd_planes(target, image.pixels, count, levels)
      }
      initialized = 3 * count
    }
  }
}

extension Image {
  /// The middle of the image; if the image is smaller than `size`, it gets a black border.
  ///
  /// - Source: transformers, `image_transforms.center_crop`, odd remainders included.
  func centerCropped(to size: ImageProcessor.Size) -> Image {
    region(top: cropStart(height, size.height), left: cropStart(width, size.width), size)
  }

  /// The image in the middle of a larger one, whose border has its mean color, rounded down.
  public func padded(to size: ImageProcessor.Size) -> Image {
    if (size.height, size.width) == (height, width) { return self }
    let mean = (0..<3).map { channel in
      let sum = stride(from: channel, to: pixels.count, by: 3).reduce(0) { $0 + Int(pixels[$1]) }
      return UInt8(sum / (width * height))
    }
    return region(
      top: (height - size.height) / 2, left: (width - size.width) / 2, size, border: mean)
  }

  /// The region of this size at `top` and `left`.
  ///
  /// - Parameter border: the color of pixels beyond the image's bounds; nil for black.
  func region(top: Int, left: Int, _ size: ImageProcessor.Size, border: [UInt8]? = nil) -> Image {
    var pixels = [UInt8](repeating: 0, count: 3 * size.height * size.width)
    if let border { for index in pixels.indices { pixels[index] = border[index % 3] } }
    let first = max(0, -left)
    let columns = first..<max(first, min(size.width, width - left))
    for y in 0..<size.height where (0..<height).contains(y + top) {
      let to = 3 * (y * size.width + columns.lowerBound)
      let from = 3 * ((y + top) * width + left + columns.lowerBound)
      pixels.replaceSubrange(
        to..<to + 3 * columns.count, with: self.pixels[from..<from + 3 * columns.count])
    }
    return Image(width: size.width, height: size.height, pixels: pixels)
  }
}

/// Where a crop of `wanted` pixels begins in an edge of `count` pixels; negative if it is padded.
private func cropStart(_ count: Int, _ wanted: Int) -> Int {
  // `transformers` rounds the padding up (half of the missing pixels), but a crop's start down.
  count >= wanted ? (count - wanted) / 2 : -((wanted - count + 1) / 2)
}
