import Foundation
import TestSupport
import Testing

@testable import ComdFormats

/// Pixels that no format compresses.
private func noise(width: Int, height: Int) -> Image {
  var state: UInt32 = 1
  let pixels = (0..<3 * width * height).map { _ in
    state = state &* 1_664_525 &+ 1_013_904_223
    return UInt8(state >> 24)
  }
  return Image(width: width, height: height, pixels: pixels)
}

@Suite("An exported image")
struct ExportedImageTests {
  @Test(
    "is the file itself if all decoders agree on it",
    arguments: ["rgb.png", "grey.png", "palette.png", "jpeg-420.jpg", "jpeg-grey.jpg"])
  func plain(_ name: String) throws {
    let file = try fixtureBytes("images/\(name)")
    #expect(try ExportedImage(file, name: name, within: .init()).bytes == file)
  }

  @Test(
    "is an RGB PNG of the decoded pixels if decoders may disagree on the file",
    arguments: [
      "rgb-key.png", "palette-8bit-alpha.png", "grey-alpha-16bit.png", "grey-16bit.png",
      "turned-3.jpg", "turned-6.png", "xmp-element.jpg", "jpeg-cmyk.jpg", "adobe-rgb.jpg",
      "no-end.png", "pixels-checksum.png", "animated.webp", "animated.gif", "alpha.tif", "rgb.bmp",
    ])
  func converted(_ name: String) throws {
    let file = try fixtureBytes("images/\(name)")
    let exported = try ExportedImage(file, name: name, within: .init())
    #expect(exported.format == .png)
    #expect(try exported.bytes == Image.decode(file, name: name).png())
  }

  @Test("stays within any number of bytes", arguments: [0, 10_000, 60_000, 150_000])
  func bytes(_ count: Int) throws {
    let limits = ExportedImage.Limits(bytes: count)
    let exported = try ExportedImage(noise(width: 300, height: 200).png(), name: "", within: limits)
    #expect(exported.format == .jpeg && exported.bytes.count <= limits.bytes)
    let image = try Image.decode(exported.bytes, name: "")
    #expect(abs(2 * image.width - 3 * image.height) <= 3)
    // Quality is reduced before resolution is.
    #expect((image.width == 300) == (count >= 60_000))
  }

  @Test("stays within the longest side, and within the area if it cannot be exact")
  func size() throws {
    let file = noise(width: 40, height: 400).png()
    for (limits, height) in [
      (ExportedImage.Limits(edge: 100), 100), (.init(lossyPixels: 4_000), 400),
      (.init(edge: 399, lossyPixels: 4_000), 200),
    ] {
      let exported = try ExportedImage(file, name: "", within: limits)
      #expect(try Image.decode(exported.bytes, name: "").height == height)
    }
  }

  @Test("is never made from a truncated file")
  func truncated() throws {
    let file = try fixtureBytes("images/refused/cut.jpg")
    #expect(throws: FormatError.self) { try ExportedImage(file, name: "", within: .init()) }
  }
}

@Suite("A data URL")
struct DataURLTests {
  @Test(
    "is decoded however common encoders write it",
    arguments: [
      "data:image/png;base64,+/8A/w==", "data:image/png;base64,+/8A\r\n/w==\n",
      "data:image/png;base64, +/8A/w", "data:;base64,-_8A_w==", "DATA:image/png;BASE64,+/8A/w=",
      "data:image/png;charset=utf-8; base64,%2B%2F8A%0A/w%3D%3D",
    ])
  func lenient(_ url: String) throws {
    #expect(try DataURL.decode(url) == [0xfb, 0xff, 0, 0xff])
  }

  @Test(
    "is rejected if it is empty or not base64",
    arguments: [
      "", "https://example.com/a;base64,AAAA", "data:image/png,AAAA", "data:;base64,",
      "data:;base64,==", "data:;base64,AAAAA", "data:;base64,AA*A", "data:;base64,AA==AAAA",
      "data:;base64,AA%zz", "data:;base64,\u{301}AA",
    ])
  func invalid(_ url: String) {
    #expect(throws: DataURL.Invalid.self) { try DataURL.decode(url) }
  }
}
