/// The frames of an HEVC or AV1 stream, as its own headers describe them.
struct CodedFrames {
  private var count: UInt64 = 0
  private var largest: UInt64 = 0

  /// An upper bound on the pixels of all frames.
  var pixels: UInt64 { min(largest * min(max(count, 1), 1 << 16), pixelsCountedMax) }
}

/// Far beyond any limit, and small enough that sums of such counts do not overflow.
private let pixelsCountedMax: UInt64 = 1 << 44

/// - Precondition: each side has at most 32 bits.
func pixelCount(_ width: Int, _ height: Int) -> UInt64 {
  min(UInt64(width) * UInt64(height), pixelsCountedMax)
}

// MARK: - HEVC

extension CodedFrames {
  /// - Parameters:
  ///   - data: NAL units, each after its length.
  ///   - configurations: the contents of the image's boxes `hvcC`, which have further units.
  /// - Source: ITU-T H.265, section 7.3, and ISO/IEC 14496-15, section 8.3.3.
  init(hevc data: BitReader, configurations: [BitReader]) throws(MalformedHEIF) {
    for var configuration in configurations {
      try configuration.skip(22 * 8)
      for _ in 0..<(try configuration.read(8)) {
        try configuration.skip(8)
        for _ in 0..<(try configuration.read(16)) {
          try add(unit: configuration.take(bytes: configuration.read(16)))
        }
      }
    }
    var data = data
    while data.bytesLeft > 0 { try add(unit: data.take(bytes: data.read(32))) }
  }

  private mutating func add(unit: BitReader) throws(MalformedHEIF) {
    guard unit.bytesLeft > 2 else { return }
    var unit = unit
    let type = try unit.read(7) & 63
    let layer = try unit.read(6)
    try unit.skip(3)
    // Decoders skip all layers but the first.
    guard layer == 0 else { return }
    let isSlice = type < 32
    if isSlice, try unit.flag() { count += 1 }
    if type == 33 { largest = max(largest, try Self.area(ofSequenceParameters: unit.rest)) }
  }

  private static func area(ofSequenceParameters escaped: ArraySlice<UInt8>) throws(MalformedHEIF)
    -> UInt64
  {
    // An encoder inserts a 3 after two zeros. The size is within the first 256 bytes.
    var bytes: [UInt8] = []
    var zeros = 0
    for byte in escaped.prefix(256) {
      if zeros < 2 || byte != 3 { bytes.append(byte) }
      zeros = byte == 0 ? zeros + 1 : 0
    }
    var reader = BitReader(bytes[...])
    try reader.skip(4)
    let subLayers = try reader.read(3)
    let profileBits = 88
    let levelBits = 8
    try reader.skip(1 + profileBits + levelBits)
    var subLayerBits = subLayers > 0 ? 2 * (8 - subLayers) : 0
    for _ in 0..<subLayers {
      if try reader.flag() { subLayerBits += profileBits }
      if try reader.flag() { subLayerBits += levelBits }
    }
    try reader.skip(subLayerBits)
    _ = try reader.golomb()  // sps_seq_parameter_set_id
    let chromaFormat = try reader.golomb()
    if chromaFormat == 3 { try reader.skip(1) }
    return pixelCount(try reader.golomb(), try reader.golomb())
  }
}

// MARK: - AV1

extension CodedFrames {
  /// - Parameters:
  ///   - data: open bitstream units (OBUs).
  ///   - configurations: the contents of the image's boxes `av1C`, which may have further units.
  /// - Source: AV1 Bitstream & Decoding Process Specification, sections 5.3, 5.5 and 5.9.
  init(av1 data: BitReader, configurations: [BitReader]) throws(MalformedHEIF) {
    // A unit may begin in the configuration and end in the data, because libheif joins them.
    let stream = (configurations.first?.rest.dropFirst(4) ?? []) + data.rest
    var reader = BitReader(stream)
    var sequence: AV1Sequence?
    while reader.bytesLeft > 0 {
      let header = try reader.read(8)
      let hasExtension = header & 4 != 0
      let hasSize = header & 2 != 0
      if hasExtension { try reader.skip(8) }
      let unit = try reader.take(bytes: hasSize ? Self.leb128(&reader) : reader.bytesLeft)
      switch header >> 3 & 15 {
      case 1: sequence = try AV1Sequence(unit)
      case 3, 6, 7:
        count += 1
        largest = max(largest, try sequence?.area(ofFrame: unit) ?? 0)
      default: break
      }
    }
  }

  private static func leb128(_ reader: inout BitReader) throws(MalformedHEIF) -> Int {
    var value = 0
    for place in 0..<8 {
      let continues = try reader.flag()
      value |= try reader.read(7) << (7 * place)
      if !continues { break }
    }
    return value
  }
}

/// The fields of an AV1 sequence header on which the size of a frame depends.
private struct AV1Sequence {
  private let isReduced: Bool
  private let declaredArea: UInt64
  /// The most that a frame can state for itself. dav1d does not hold it to the declared size.
  private let expressibleArea: UInt64
  private var presentationTimeBits = 0
  private var frameIDBits = 0
  /// Nil if each frame has its own flag.
  private var usesScreenContentTools: Bool?
  private var framesChooseIntegerVectors = true

  init(_ header: BitReader) throws(MalformedHEIF) {
    var header = header
    try header.skip(4)
    isReduced = try header.flag()
    if isReduced {
      try header.skip(5)
    } else {
      presentationTimeBits = try Self.skipOperatingPoints(&header)
    }
    let widthBits = try header.read(4) + 1
    let heightBits = try header.read(4) + 1
    declaredArea = pixelCount(try header.read(widthBits) + 1, try header.read(heightBits) + 1)
    expressibleArea = 1 << (widthBits + heightBits)
    if isReduced { return }
    if try header.flag() { frameIDBits = try header.read(4) + header.read(3) + 3 }
    try header.skip(7)
    let hasOrderHint = try header.flag()
    if hasOrderHint { try header.skip(2) }
    if try !header.flag() { usesScreenContentTools = try header.flag() }
    if usesScreenContentTools != false { framesChooseIntegerVectors = try header.flag() }
  }

  /// - Returns: the size of a shown frame's presentation time; 0 if frames have none.
  private static func skipOperatingPoints(_ header: inout BitReader) throws(MalformedHEIF) -> Int {
    var delayBits: Int?
    var presentationTimeBits = 0
    let hasTiming = try header.flag()
    if hasTiming {
      try header.skip(64)
      let hasEqualIntervals = try header.flag()
      if hasEqualIntervals { _ = try header.golomb() }
      let hasDecoderModel = try header.flag()
      if hasDecoderModel {
        delayBits = try header.read(5) + 1
        try header.skip(37)
        let bits = try header.read(5) + 1
        if !hasEqualIntervals { presentationTimeBits = bits }
      }
    }
    let hasDisplayDelays = try header.flag()
    for _ in 0...(try header.read(5)) {
      try header.skip(12)
      let level = try header.read(5)
      if level > 7 { try header.skip(1) }
      if let delayBits, try header.flag() { try header.skip(2 * delayBits + 1) }
      if hasDisplayDelays, try header.flag() { try header.skip(4) }
    }
    return presentationTimeBits
  }

  /// Reads a frame's header as far as `frame_size_override_flag`.
  func area(ofFrame header: BitReader) throws(MalformedHEIF) -> UInt64 {
    var header = header
    if isReduced { return declaredArea }
    let showsEarlierFrame = try header.flag()
    if showsEarlierFrame { return declaredArea }
    let keyFrame = 0
    let switchFrame = 3
    let type = try header.read(2)
    if type == switchFrame { return expressibleArea }
    let isShown = try header.flag()
    try header.skip(isShown ? presentationTimeBits : 1)
    // error_resilient_mode, and disable_cdf_update.
    try header.skip(type == keyFrame && isShown ? 1 : 2)
    var usesTools = usesScreenContentTools == true
    if usesScreenContentTools == nil { usesTools = try header.flag() }
    if usesTools, framesChooseIntegerVectors { try header.skip(1) }
    try header.skip(frameIDBits)
    return try header.flag() ? expressibleArea : declaredArea
  }
}
