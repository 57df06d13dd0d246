import ComdBasics

extension ImageProcessor {
  /// Reads the `image_processor` of `processor_config.json` or, without it,
  /// `preprocessor_config.json`, as `transformers` does.
  ///
  /// Absent keys have the defaults of `transformers`.
  /// - Returns: nil if the folder has no settings for images: a processor_config.json need not
  ///   have any.
  public static func find(in folder: String) throws(FormatError) -> ImageProcessor? {
    let combined = folder + "/processor_config.json"
    let own = folder + "/preprocessor_config.json"
    if isThere(combined), let inner = try ConfigObject(path: combined).object("image_processor") {
      return try ImageProcessor(inner)
    }
    return isThere(own) ? try ImageProcessor(ConfigObject(path: own)) : nil
  }

  /// Reads the bytes of a preprocessor_config.json; errors show `name` as the file.
  public init(json bytes: [UInt8], name: String) throws(FormatError) {
    try self.init(ConfigObject(bytes: bytes, name: name))
  }

  private init(_ config: ConfigObject) throws(FormatError) {
    let typeKey =
      config.value("image_processor_type") == nil
      ? "feature_extractor_type" : "image_processor_type"
    let type = try config.string(typeKey) ?? Kind.clip.name
    let known = Kind.all.first {
      [$0.name, $0.name + "Fast", $0.name + "Pil", $0.formerName].contains(type)
    }
    guard let kind = known else {
      throw config.failure(
        typeKey, .unsupported(found: "\"\(type)\""),
        expected: "one of " + Kind.all.map(\.name).joined(separator: ", "))
    }
    self.kind = kind
    if !kind.padsBatches { try config.require("do_pad", .bool(false)) }
    try config.require("do_pan_and_scan", .bool(false))
    (resize, tileRule) = try sizeRules(config, kind)
    let number = try config.integer("resample", default: kind.filter.rawValue, in: 0...5)
    guard let filter = ResampleFilter(rawValue: number) else {
      throw config.failure(
        "resample", .unsupported(found: "\(number)"),
        expected: "1 (Lanczos), 2 (bilinear) or 3 (bicubic)")
    }
    self.filter = filter
    crop =
      try config.bool("do_center_crop", default: kind.crops) ? try cropSize(config) : nil
    resolutions = kind.hasResolutions ? try tileResolutions(config, resize, crop) : nil
    rescaleFactor =
      try config.bool("do_rescale", default: true)
      ? try config.number("rescale_factor", default: 1.0 / 255, in: 1e-9...1e9) : nil
    if try config.bool("do_normalize", default: true) {
      let usual = kind.normalization
      normalization = Normalization(
        mean: try channelValues(config, "image_mean", default: usual.mean, in: -1e6...1e6),
        deviation: try channelValues(config, "image_std", default: usual.deviation, in: 1e-9...1e6))
    }
    pads = try config.bool("comd_pad", default: false)
    trims = try config.bool("comd_trim", default: false)
    pixelMapping = try readPixelMapping(config)
    try checkOutput(config)
  }

  /// Writes `preprocessor_config.json` so that `transformers` opens it.
  public func save(folder: String) throws(FormatError) {
    try writeFile(folder + "/preprocessor_config.json", encoded())
  }

  /// The bytes of preprocessor_config.json.
  public func encoded() -> [UInt8] {
    func json(_ size: Size) -> JSONValue {
      ["height": .int(size.height), "width": .int(size.width)]
    }
    var members: [(String, JSONValue)] = [
      ("image_processor_type", .string(kind.name)), ("do_convert_rgb", .bool(true)),
      ("do_resize", .bool(resize != .none || tileRule != nil)),
      ("resample", .integer(Int64(filter.rawValue))),
    ]
    switch resize {
    case .none: break
    case .shortestEdge(let edge): members.append(("size", ["shortest_edge": .int(edge)]))
    case .exact(let size): members.append(("size", json(size)))
    case .longestEdge(let edge): members.append(("size", ["longest_edge": .int(edge)]))
    case .area(let pixels, let patch, let merge):
      let size: JSONValue = [
        "shortest_edge": .int(pixels.lowerBound), "longest_edge": .int(pixels.upperBound),
      ]
      members += [("size", size), ("patch_size", .int(patch)), ("merge_size", .int(merge))]
    }
    switch tileRule {
    case nil: break
    case .whole(let edge), .covering(let edge):
      members.append(("max_image_size", ["longest_edge": .int(edge)]))
      members.append(("do_image_splitting", .bool(tileRule == .covering(edge: edge))))
    case .closestRatio(let edge, let tiles):
      members += [
        ("size", json(Size(height: edge, width: edge))), ("crop_to_patches", .bool(true)),
        ("min_patches", .int(tiles.lowerBound)), ("max_patches", .int(tiles.upperBound)),
      ]
    }
    if pads { members.append(("comd_pad", .bool(true))) }
    if trims { members.append(("comd_trim", .bool(true))) }
    if pixelMapping != .standard {
      members.append(("comd_pixel_range", .string(pixelMapping.range.description)))
      members.append(("comd_alpha", .string(pixelMapping.alpha.rawValue)))
    }
    members.append(("do_center_crop", .bool(crop != nil)))
    if let crop { members.append(("crop_size", json(crop))) }
    if let resolutions {
      members.append(("image_grid_pinpoints", imageResolutions(resolutions)))
      members.append(("do_pad", .bool(true)))
    }
    members.append(("do_rescale", .bool(rescaleFactor != nil)))
    if let rescaleFactor { members.append(("rescale_factor", .number(rescaleFactor))) }
    members.append(("do_normalize", .bool(normalization != nil)))
    if let normalization {
      members.append(("image_mean", .numbers(normalization.mean)))
      members.append(("image_std", .numbers(normalization.deviation)))
    }
    return JSONValue.members(members).encoded(indented: true)
  }
}

private func readPixelMapping(_ config: ConfigObject) throws(FormatError) -> PixelMapping {
  var mapping = PixelMapping.standard
  if let text = try config.string("comd_pixel_range") {
    guard let range = PixelRange(text) else {
      throw config.failure(
        "comd_pixel_range", .malformed(found: "\"\(text)\""), expected: "a range such as 0-4095")
    }
    mapping.range = range
  }
  if let text = try config.string("comd_alpha") {
    guard let alpha = PixelMapping.Alpha(rawValue: text) else {
      throw config.failure(
        "comd_alpha", .malformed(found: "\"\(text)\""), expected: "blend or ignore")
    }
    mapping.alpha = alpha
  }
  return mapping
}

private func sizeRules(
  _ config: ConfigObject, _ kind: ImageProcessor.Kind
) throws(FormatError) -> ImageProcessor.SizeRules {
  if let read = kind.readSizes { return try read(config) }
  guard try config.bool("do_resize", default: true) else { return (.none, nil) }
  let isSquare = !kind.crops && config.value("size") == nil
  return (isSquare ? .exact(.init(height: 224, width: 224)) : try resizeRule(config), nil)
}

extension ConfigObject {
  /// A member of `size`, for a processor that must resize.
  func size(
    _ key: String, default fallback: Int, in allowed: ClosedRange<Int>
  ) throws(FormatError) -> Int {
    try require("do_resize", .bool(true))
    return try objectOrEmpty("size").integer(key, default: fallback, in: allowed)
  }
}

/// Allowed edge lengths of images in settings, in pixels.
private let edges = 1...4_096
/// The most tiles that `resolutions` may cut an image into.
private let tilesMax = 256

/// `size`: a number or `shortest_edge` sets the shorter edge; the alternative is height and width.
private func resizeRule(_ config: ConfigObject) throws(FormatError) -> ImageProcessor.Resize {
  guard case .object = config.value("size") else {
    return .shortestEdge(try config.integer("size", default: 224, in: edges))
  }
  let size = try config.objectOrEmpty("size")
  if size.value("longest_edge") != nil {
    throw size.failure(
      "longest_edge", .unsupported(found: "a limit"), expected: "shortest_edge, or height and width"
    )
  }
  if size.value("shortest_edge") != nil {
    return .shortestEdge(try size.integer("shortest_edge", default: nil, in: edges))
  }
  return .exact(try heightAndWidth(size))
}

/// `crop_size`: a number for a square, or height and width.
private func cropSize(_ config: ConfigObject) throws(FormatError) -> ImageProcessor.Size {
  guard case .object = config.value("crop_size") else {
    let edge = try config.integer("crop_size", default: 224, in: edges)
    return ImageProcessor.Size(height: edge, width: edge)
  }
  return try heightAndWidth(config.objectOrEmpty("crop_size"))
}

private func heightAndWidth(_ size: ConfigObject) throws(FormatError) -> ImageProcessor.Size {
  ImageProcessor.Size(
    height: try size.integer("height", default: nil, in: edges),
    width: try size.integer("width", default: nil, in: edges))
}

/// The sizes into which a tiled image is fitted. Tiles are resized and cropped like images, so
/// `size` and `crop_size` must both be the tile's size.
private func tileResolutions(
  _ config: ConfigObject, _ resize: ImageProcessor.Resize, _ crop: ImageProcessor.Size?
) throws(FormatError) -> [ImageProcessor.Size] {
  let edge = crop?.height ?? 0
  let square = ImageProcessor.Size(height: edge, width: edge)
  guard crop == square, resize == .shortestEdge(edge) || resize == .exact(square) else {
    throw config.failure(
      "crop_size", .unsupported(found: "a crop that differs from the tile size"),
      expected: "a square as large as size")
  }
  return try imageResolutions(config, tile: edge)
}

/// `image_grid_pinpoints`: pairs of height and width, in pixels, that are multiples of `tile`.
func imageResolutions(
  _ config: ConfigObject, tile: Int
) throws(FormatError) -> [ImageProcessor.Size] {
  let key = "image_grid_pinpoints"
  func failure(_ found: String) -> FormatError {
    config.failure(
      key, .malformed(found: found),
      expected:
        "1 to 1000 pairs of height and width, multiples of \(tile) up to \(edges.upperBound), "
        + "each of at most \(tilesMax) tiles")
  }
  var resolutions = ImageProcessor.usualResolutions
  if let value = config.value(key) {
    guard case .array(let pairs) = value, (1...1000).contains(pairs.count) else {
      throw failure(value.kind)
    }
    resolutions = []
    for pair in pairs {
      guard case .array(let edges) = pair, edges.count == 2, let height = edges[0].integerValue,
        let width = edges[1].integerValue
      else { throw failure(pair.kind) }
      resolutions.append(ImageProcessor.Size(height: height, width: width))
    }
  }
  for size in resolutions {
    let isTiled = [size.height, size.width].allSatisfy { edges.contains($0) && $0 % tile == 0 }
    guard isTiled, size.height / tile * (size.width / tile) <= tilesMax else {
      throw failure("\(size.height) × \(size.width)")
    }
  }
  return resolutions
}

func imageResolutions(_ resolutions: [ImageProcessor.Size]) -> JSONValue {
  .array(resolutions.map { .integers([$0.height, $0.width]) })
}

/// One number for all three channels, or a list of three.
private func channelValues(
  _ config: ConfigObject, _ key: String, default fallback: [Double], in allowed: ClosedRange<Double>
) throws(FormatError) -> [Double] {
  guard let value = config.value(key) else { return fallback }
  var numbers: [Double?] = [value.real, value.real, value.real]
  if case .array(let elements) = value { numbers = elements.map(\.real) }
  let channels = numbers.compactMap { $0 }.filter { allowed.contains($0) }
  guard channels.count == 3, numbers.count == 3 else {
    throw config.failure(
      key, .malformed(found: value.kind),
      expected: "three numbers from \(allowed.lowerBound) to \(allowed.upperBound)")
  }
  return channels
}
