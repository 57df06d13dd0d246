import Foundation
import TestSupport
import Testing

@testable import ComdFormats

@Suite("A pixel mapping")
struct PixelMappingTests {
  private let twelveBits = PixelMapping(range: PixelRange(low: 0, high: 4_095), alpha: .ignore)

  @Test(
    "scales the colors of a TIFF and drops its fourth band, however they are stored",
    arguments: [false, true], [false, true])
  func tiff(isPlanar: Bool, isTiled: Bool) throws {
    func level(_ x: Int, _ y: Int, _ channel: Int) -> Int { (7 * x + 3 * y + 50 * channel) % 256 }
    let expected = (0..<19 * 21 * 3).map { UInt8(level($0 / 3 % 21, $0 / 63, $0 % 3)) }
    for bits in [8, 16] {
      var file = TIFFFile(width: 21, height: 19, channels: 4)
      file.bits = bits
      file.isPlanar = isPlanar
      file.isTiled = isTiled
      let bytes = file.bytes { level($0, $1, $2) * (bits == 16 ? 16 : 1) }
      #expect(try Image.decode(bytes, name: "a", mapping: twelveBits).pixels == expected)
      #expect(try PixelProfile(bytes, name: "a").alpha == .band)
    }
  }

  @Test("spreads its range over all levels, and clips other values")
  func clipping() throws {
    let values = [0, 28_999, 29_000, 29_256, 29_511, 29_512, 65_535]
    let bytes = TIFFFile(width: 7, height: 1).bytes { x, _, _ in values[x] }
    let mapping = PixelMapping(range: PixelRange(low: 29_000, high: 29_511))
    let image = try Image.decode(bytes, name: "a", mapping: mapping)
    #expect(image.pixels == [0, 0, 0, 128, 255, 255, 255].flatMap { [$0, $0, $0] })
  }

  @Test(
    "that is the standard one gives the pixels of the usual decoder",
    arguments: [
      "grey-16bit.png", "grey-alpha-16bit.png", "rgb-16bit.png", "rgba-16bit.png", "rgba.png",
      "grey-alpha.png", "grey-16bit.tif", "alpha.tif", "grey-alpha.tif", "close/rgb-16bit.tif",
    ])
  func standard(name: String) throws {
    let bytes = try fixtureBytes("images/" + name)
    let (format, header) = try Image.readHeader(bytes, name: name)
    let raw = try RawImage(bytes, format, header: header, name: name).image(.standard)
    let usual = try Image.decode(bytes, name: name)
    // libtiff rounds where the mapping truncates.
    let tolerance = format == .tiff ? 1 : 0
    #expect(zip(raw.pixels, usual.pixels).allSatisfy { abs(Int($0) - Int($1)) <= tolerance })
  }

  @Test(
    "leaves ordinary images as they are",
    arguments: ["rgb.png", "grey.tif", "jpeg-420.jpg", "palette-transparent.png", "padded.tif"])
  func ordinary(name: String) throws {
    let bytes = try fixtureBytes("images/" + name)
    let mapped = try Image.decode(bytes, name: name, mapping: twelveBits)
    #expect(try mapped == Image.decode(bytes, name: name))
    #expect(try PixelProfile(bytes, name: name) == PixelProfile())
  }

  @Test("is measured without defective and missing pixels")
  func extent() throws {
    let bytes = TIFFFile(width: 64, height: 64).bytes { x, y, _ in
      if y < 8 { return 0 }
      return x == 9 && y == 9 ? 60_000 : 29_000 + x
    }
    #expect(try PixelProfile(bytes, name: "a").extent == PixelRange(low: 29_000, high: 29_063))
  }

  @Test("takes the alpha channel of a cutout or a drawing for transparency")
  func transparency() throws {
    var file = TIFFFile(width: 16, height: 16, channels: 4)
    file.bits = 8
    let cutout = file.bytes { x, y, channel in channel < 3 ? x * y : x < 12 ? 0 : 255 }
    let drawing = file.bytes { x, _, channel in channel < 3 ? 0 : 1 + 10 * x }
    for bytes in [cutout, drawing] {
      #expect(try PixelProfile(bytes, name: "a").alpha == .transparency)
    }
  }

  @Test("is saved with an image processor, unless it is the standard one")
  func config() throws {
    var processor = ImageProcessor(resize: .shortestEdge(8), crop: .init(height: 8, width: 8))
    #expect(!String(decoding: processor.encoded(), as: UTF8.self).contains("comd_"))
    processor.pixelMapping = twelveBits
    #expect(try ImageProcessor(json: processor.encoded(), name: "a") == processor)
    for range in ["5-5", "9-1", "0-65536", "-1-9", ""] {
      let json = Array(#"{"comd_pixel_range": "\#(range)"}"#.utf8)
      #expect(throws: FormatError.self) { try ImageProcessor(json: json, name: "a") }
    }
  }
}
