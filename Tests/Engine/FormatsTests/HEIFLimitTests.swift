import ComdBasics
import TestSupport
import Testing

@testable import ComdFormats

/// Packs fields of (value, bits), and pads them with zeros.
private func packed(_ fields: (Int, Int)...) -> [UInt8] {
  let bits = fields.flatMap { value, count in (0..<count).reversed().map { value >> $0 & 1 } }
  return stride(from: 0, to: bits.count, by: 8).map { start in
    (start..<start + 8).reduce(0) { $0 << 1 | UInt8($1 < bits.count ? bits[$1] : 0) }
  }
}

private func golomb(_ value: Int) -> (Int, Int) {
  (value + 1, 2 * (Int.bitWidth - (value + 1).leadingZeroBitCount) - 1)
}

private func box(_ type: String, _ parts: [UInt8]...) -> [UInt8] {
  let content = Array(parts.joined())
  return packed((content.count + 8, 32)) + Array(type.utf8) + content
}

/// An invented image, with headers but no pixels. It declares 64 × 64 pixels, whatever it has.
private struct Item {
  var type: String
  var data: [UInt8]
  var parts: [Int] = []
  var isAlphaOf: Int?

  static func hevc(side: Int, frames: Int = 1, isAlphaOf: Int? = nil) -> Item {
    let parameters = packed(
      (33 << 9 | 1, 16), (1, 8), (-1, 48), (-1, 48), golomb(0), golomb(1), golomb(side),
      golomb(side), (-1, 8))
    let slice = packed((19 << 9 | 1, 16), (-1, 8))
    let units = [parameters] + Array(repeating: slice, count: frames)
    return Item(
      type: "hvc1", data: units.flatMap { packed(($0.count, 32)) + $0 }, isAlphaOf: isAlphaOf)
  }

  static func av1(side: Int, isReduced: Bool = true, overridesSize: Bool = false) -> Item {
    let sequence =
      isReduced
      ? packed((3, 5), (0, 5), (15, 4), (15, 4), (side - 1, 16), (side - 1, 16))
      : packed((0, 29), (15, 4), (15, 4), (side - 1, 16), (side - 1, 16), (0, 9), (3, 2))
    let frame = packed((0, 3), (1, 1), (0, 2), (overridesSize ? 1 : 0, 1))
    return Item(type: "av01", data: [0x0a, UInt8(sequence.count)] + sequence + [0x32, 1] + frame)
  }

  static func grid(side: Int, of tiles: [Int]) -> Item {
    let data = packed((0, 24), (min(tiles.count, 256) - 1, 8), (side, 16), (side, 16))
    return Item(type: "grid", data: data, parts: tiles)
  }
}

/// The items have the IDs 1, 2, …, and the first is the primary one.
private func file(_ items: Item...) -> [UInt8] {
  let version: [UInt8] = [0, 0, 0, 0]
  let start = box("ftyp", Array("heic".utf8), version, Array("mif1heic".utf8))
  var offset = start.count + 8
  var (types, locations, associations, references) = ([UInt8](), [UInt8](), [UInt8](), [UInt8]())
  for (id, item) in zip(1..., items) {
    types += box("infe", packed((2, 8), (0, 24), (id, 16), (0, 16)), Array(item.type.utf8), [0])
    locations += packed((id, 16), (0, 16), (1, 16), (offset, 32), (item.data.count, 32))
    offset += item.data.count
    associations += packed((id, 16), (2, 8), (1, 8), (item.type == "av01" ? 3 : 2, 8))
    if !item.parts.isEmpty {
      references += box(
        "dimg", packed((id, 16), (item.parts.count, 16)), item.parts.flatMap { packed(($0, 16)) })
    }
    if let main = item.isAlphaOf {
      references += box("auxl", packed((id, 16), (1, 16), (main, 16)))
    }
  }
  let properties = box(
    "ipco", box("ispe", version, packed((64, 32), (64, 32))),
    box("hvcC", [1], [UInt8](repeating: 0, count: 22)), box("av1C", [0x81, 0, 0, 0]))
  let meta = box(
    "meta", version, box("hdlr", version, version, Array("pict".utf8), packed((0, 104))),
    box("pitm", version, [0, 1]), box("iinf", version, packed((items.count, 16)), types),
    box("iloc", version, [0x44, 0], packed((items.count, 16)), locations),
    box("iprp", properties, box("ipma", version, packed((items.count, 32)), associations)),
    box("iref", version, references))
  return start + box("mdat", items.flatMap(\.data)) + meta
}

@Suite("A HEIC or AVIF file")
struct HEIFLimitTests {
  private static let names = [
    "10bit.heic", "alpha.avif", "alpha.heic", "rgb.avif", "rgb.heic", "turned.avif", "turned.heic",
  ]

  private func pixels(_ file: [UInt8]) throws -> UInt64 {
    try HEIFContainer.decodedPixels(of: file)
  }

  @Test("from an encoder counts with the pixels that it shows", arguments: names)
  func honest(name: String) throws {
    let bytes = try fixtureBytes("images/close/\(name)")
    #expect(try pixels(bytes) == 96 * 64)
    #expect(try pixels(bytes + Array("a phone's trailer".utf8)) == 96 * 64)
  }

  @Test("counts with what is decoded, and not with what it declares")
  func understated() throws {
    #expect(try pixels(file(.hevc(side: 10_000))) == 100_000_000)
    #expect(try pixels(file(.hevc(side: 1_000, frames: 100))) == 100_000_000)
    #expect(try pixels(file(.av1(side: 10_000))) == 100_000_000)
    #expect(try pixels(file(.av1(side: 64, isReduced: false))) == 64 * 64)
    #expect(try pixels(file(.av1(side: 64, isReduced: false, overridesSize: true))) == 1 << 32)
    #expect(try pixels(file(.hevc(side: 64), .hevc(side: 10_000, isAlphaOf: 1))) == 100_000_000)
    #expect(try pixels(file(.grid(side: 10_000, of: [2]), .hevc(side: 64))) == 100_000_000)
    #expect(try pixels(file(.grid(side: 64, of: [2, 2, 2, 2]), .hevc(side: 5_000))) == 100_000_000)
  }

  @Test("is refused before it is decoded", .enabled(if: ImageFormat.hasLibheif))
  func refused() {
    let files = [
      file(.hevc(side: 10_000)), file(.av1(side: 10_000)),
      file(.grid(side: 10_000, of: [2]), .hevc(side: 64)),
    ]
    for bytes in files {
      let error = #expect(throws: FormatError.self) { try Image.decode(bytes, name: "crafted") }
      #expect(error?.problem == .overLimit(found: 100_000_000, limit: UInt64(Image.pixelsMax)))
    }
  }

  @Test("is refused if its images form a cycle, are too many, or have an unknown codec")
  func unbounded() {
    let many = Array(repeating: 2, count: HEIFContainer.imagesMax)
    let files = [
      file(.grid(side: 64, of: [1])), file(.grid(side: 64, of: many), .hevc(side: 1)),
      file(Item(type: "jpeg", data: [0])),
    ]
    for bytes in files { #expect(throws: MalformedHEIF.self) { try pixels(bytes) } }
  }

  @Test("with random damage gets a count or an error, and both occur", arguments: names)
  func damaged(name: String) throws {
    let bytes = try fixtureBytes("images/close/\(name)")
    var random = SeededRandom(seed: 1)
    let outcomes = (0..<300).map { _ in
      var damaged = bytes
      for _ in 0...random.below(4) {
        damaged[random.below(min(bytes.count, 700))] =
          [0, 1, 255, UInt8(random.below(256))][
            random.below(4)]
      }
      return (try? pixels(damaged)) == nil
    }
    #expect(Set(outcomes).count == 2)
  }
}
