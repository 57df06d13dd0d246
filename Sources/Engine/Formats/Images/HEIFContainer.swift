/// The images in a HEIC or AVIF file, read only as far as needed to tell what decoding them costs.
///
/// libheif reports the size that the file declares for its primary image. Nothing ties that to the
/// sizes that its codecs allocate: those of the coded frames, of a grid's canvas and tiles, and of
/// an alpha image.
///
/// - Source: ISO/IEC 14496-12, section 8.11, and ISO/IEC 23008-12, sections 6.6 and 9.3.
struct HEIFContainer {
  private struct Box {
    var type: String
    var content: BitReader
  }

  private struct Item {
    var type: String?
    var extents: [ArraySlice<UInt8>?]?
    /// Indices into `properties`.
    var properties: [Int] = []
    /// The items that it is made of, and its auxiliary images, such as alpha.
    var parts: [Int] = []
    var auxiliaries: [Int] = []
  }

  /// A grid of 89 million pixels with alpha has about 2,700 tiles of 256 × 256.
  static let imagesMax = 4_096
  /// The longest chain in use has a cropped image, its alpha image, that one's grid and a tile.
  static let depthMax = 4

  private var items: [Int: Item] = [:]
  private var properties: [Box] = []
  private var imagesLeft = imagesMax
  /// Items may share their data, so that a small file could take long to read.
  private var bytesLeft: Int

  /// The most pixels that one image has while the primary image is decoded. All tiles of a grid
  /// count together, and so do all frames of a stream.
  static func decodedPixels(of file: [UInt8]) throws(MalformedHEIF) -> UInt64 {
    var container = HEIFContainer(bytesLeft: file.count + (16 << 20))
    let primary = try container.read(file[...])
    return try container.pixels(of: primary, depth: 1)
  }

  private init(bytesLeft: Int) { self.bytesLeft = bytesLeft }

  private mutating func pixels(of id: Int, depth: Int) throws(MalformedHEIF) -> UInt64 {
    imagesLeft -= 1
    guard imagesLeft >= 0 else { throw MalformedHEIF("more than \(Self.imagesMax) tiles") }
    guard depth <= Self.depthMax else {
      throw MalformedHEIF("images nested more than \(Self.depthMax) deep")
    }
    guard let item = items[id] else { throw MalformedHEIF("a reference to a missing image") }
    var ofParts: UInt64 = 0
    for part in item.parts { ofParts += try pixels(of: part, depth: depth + 1) }
    var most = max(try ownPixels(of: item), ofParts)
    for other in item.auxiliaries { most = max(most, try pixels(of: other, depth: depth + 1)) }
    return most
  }

  private mutating func ownPixels(of item: Item) throws(MalformedHEIF) -> UInt64 {
    var data: [UInt8] = []
    for extent in item.extents ?? [] {
      guard let extent else { throw MalformedHEIF("image data outside the file") }
      try charge(extent.count)
      data += extent
    }
    var configurations: [BitReader] = []
    try charge(item.properties.count)
    for index in item.properties where ["hvcC", "av1C"].contains(properties[index].type) {
      try charge(properties[index].content.bytesLeft)
      configurations.append(properties[index].content)
    }
    var reader = BitReader(data[...])
    switch item.type {
    case "hvc1": return try CodedFrames(hevc: reader, configurations: configurations).pixels
    case "av01": return try CodedFrames(av1: reader, configurations: configurations).pixels
    case "grid", "iovl":
      let sideBits = try reader.read(16) & 1 == 0 ? 16 : 32
      // The numbers of rows and columns, or the background color.
      try reader.skip(item.type == "grid" ? 16 : 64)
      return pixelCount(try reader.read(sideBits), try reader.read(sideBits))
    case "iden": return 0
    default: throw MalformedHEIF("an image that is neither HEVC nor AV1")
    }
  }

  private mutating func charge(_ bytes: Int) throws(MalformedHEIF) {
    bytesLeft -= bytes
    guard bytesLeft >= 0 else { throw MalformedHEIF("images that repeat more than 16 MiB of data") }
  }

  // MARK: - Boxes

  /// - Returns: the ID of the primary image.
  private mutating func read(_ file: ArraySlice<UInt8>) throws(MalformedHEIF) -> Int {
    // Phones append data that is not a box.
    var reader = BitReader(file)
    var metas: [Box] = []
    while let box = try? Self.box(&reader) {
      if box.type == "meta" { metas.append(box) }
    }
    var meta = try Self.only("meta", in: metas)
    _ = try meta.fullBoxHeader()
    let boxes = try Self.boxes(meta)
    try readTypes(Self.only("iinf", in: boxes))
    let hasInlineData = boxes.contains { $0.type == "idat" }
    try readLocations(
      Self.only("iloc", in: boxes),
      in: [file, hasInlineData ? Self.only("idat", in: boxes).rest : []])
    try readProperties(Self.boxes(Self.only("iprp", in: boxes)))
    for box in boxes where box.type == "iref" { try readReferences(box.content) }
    var primary = try Self.only("pitm", in: boxes)
    let idBits = try primary.fullBoxHeader().version == 0 ? 16 : 32
    return try primary.read(idBits)
  }

  private mutating func readTypes(_ content: BitReader) throws(MalformedHEIF) {
    var content = content
    let countBits = try content.fullBoxHeader().version == 0 ? 16 : 32
    try content.skip(countBits)
    for var box in try Self.boxes(content) where box.type == "infe" {
      let version = try box.content.fullBoxHeader().version
      let id = try box.content.read(version > 2 ? 32 : 16)
      try box.content.skip(16)
      guard items[id]?.type == nil else { throw MalformedHEIF("two items with the same ID") }
      items[id, default: Item()].type = version < 2 ? "" : try box.content.fourCharacters()
    }
  }

  /// - Parameter sources: what the offsets refer to, by construction method.
  private mutating func readLocations(_ content: BitReader, in sources: [ArraySlice<UInt8>])
    throws(MalformedHEIF)
  {
    var content = content
    let version = try content.fullBoxHeader().version
    let offsetBits = 8 * (try content.read(4))
    let lengthBits = 8 * (try content.read(4))
    let baseBits = 8 * (try content.read(4))
    let indexBits = 8 * (try content.read(4))
    guard [offsetBits, lengthBits, baseBits].allSatisfy([0, 32, 64].contains), lengthBits > 0,
      version == 0 || (version <= 2 && indexBits == 0)
    else { throw MalformedHEIF("an unknown form of the box iloc") }
    let idBits = version < 2 ? 16 : 32
    for _ in 0..<(try content.read(idBits)) {
      let id = try content.read(idBits)
      let method = version == 0 ? 0 : try content.read(16) & 15
      let source = sources.dropFirst(method).first ?? []
      try content.skip(16)
      let base = try content.read(baseBits)
      var extents: [ArraySlice<UInt8>?] = []
      for _ in 0..<(try content.read(16)) {
        let offset = try content.read(offsetBits)
        let length = try content.read(lengthBits)
        let extent = source.dropFirst(base).dropFirst(offset).prefix(length)
        // Versions of libheif disagree about what a length of 0 means.
        extents.append(extent.count == length && length > 0 ? extent : nil)
      }
      guard items[id]?.extents == nil else { throw MalformedHEIF("an item with two locations") }
      items[id, default: Item()].extents = extents
    }
  }

  private mutating func readProperties(_ boxes: [Box]) throws(MalformedHEIF) {
    properties = try Self.boxes(Self.only("ipco", in: boxes))
    for var box in boxes where box.type == "ipma" {
      let (version, flags) = try box.content.fullBoxHeader()
      for _ in 0..<(try box.content.read(32)) {
        let id = try box.content.read(version == 0 ? 16 : 32)
        for _ in 0..<(try box.content.read(8)) {
          try box.content.skip(1)
          let index = try box.content.read(flags & 1 == 0 ? 7 : 15) - 1
          if properties.indices.contains(index) { items[id]?.properties.append(index) }
        }
      }
    }
  }

  private mutating func readReferences(_ content: BitReader) throws(MalformedHEIF) {
    var content = content
    let idBits = try content.fullBoxHeader().version == 0 ? 16 : 32
    for var box in try Self.boxes(content) {
      let from = try box.content.read(idBits)
      for _ in 0..<(try box.content.read(16)) {
        let to = try box.content.read(idBits)
        if box.type == "dimg" { items[from]?.parts.append(to) }
        if box.type == "auxl" { items[to]?.auxiliaries.append(from) }
      }
    }
  }

  private static func box(_ reader: inout BitReader) throws(MalformedHEIF) -> Box {
    let size = try reader.read(32)
    let type = try reader.fourCharacters()
    let count =
      switch size {
      case 0: reader.bytesLeft
      case 1: try reader.read(64) - 16
      default: size - 8
      }
    return Box(type: type, content: try reader.take(bytes: count))
  }

  private static func boxes(_ content: BitReader) throws(MalformedHEIF) -> [Box] {
    var content = content
    var boxes: [Box] = []
    while content.bytesLeft >= 8 { boxes.append(try box(&content)) }
    return boxes
  }

  /// Of two such boxes, libheif might read the other one.
  private static func only(_ type: String, in boxes: [Box]) throws(MalformedHEIF) -> BitReader {
    let found = boxes.filter { $0.type == type }
    guard found.count == 1 else { throw MalformedHEIF("\(found.count) boxes \(type)") }
    return found[0].content
  }
}

extension BitReader {
  fileprivate mutating func fullBoxHeader() throws(MalformedHEIF) -> (version: Int, flags: Int) {
    (try read(8), try read(24))
  }

  fileprivate mutating func fourCharacters() throws(MalformedHEIF) -> String {
    String(decoding: try take(bytes: 4).rest, as: UTF8.self)
  }
}
