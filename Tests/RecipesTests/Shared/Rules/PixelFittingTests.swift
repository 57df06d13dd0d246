import ComdFormats
import ComdSharedRules
import Testing

@Suite("The images of a task")
struct PixelFittingTests {
  private func profile(_ extent: String) -> PixelProfile {
    PixelProfile(extent: PixelRange(extent))
  }

  @Test(
    "get the range of their bit depth, or else that of their values",
    arguments: [
      ([], "0-65535"), (["300-60000"], "0-65535"), (["20-400", "100-900"], "0-1023"),
      (["200-3000"], "0-4095"), (["900-15000"], "0-16383"), (["1-200"], "0-255"),
      (["29000-29400", "29300-29799"], "28900-29899"), (["1000-1003"], "970-1033"),
      (["65500-65534"], "65485-65535"),
    ] as [([String], String)])
  func range(extents: [String], expected: String) {
    #expect(PixelMapping(fitting: extents.map(profile)).range.description == expected)
  }

  @Test("keep a rare warm image within their range, but not one from another source")
  func outliers() {
    let usual = Array(repeating: profile("29000-29199"), count: 30)
    let (warm, logo) = (profile("29100-29799"), profile("257-65000"))
    let mapping = PixelMapping(fitting: usual + [warm, logo])
    #expect(mapping.range.description == "28900-29899")
    #expect(mapping.loss(of: warm) == nil)
    #expect(mapping.loss(of: logo) == .clipped(PixelRange(low: 257, high: 65_000)))
    #expect(PixelMapping.standard.loss(of: warm) == .flat(PixelRange(low: 29_100, high: 29_799)))
  }

  @Test("lose their alpha channel only if it is a band in most that have one")
  func alpha() {
    let (band, cutout) = (PixelProfile(alpha: .band), PixelProfile(alpha: .transparency))
    #expect(PixelMapping(fitting: [band, band, cutout, PixelProfile()]).alpha == .ignore)
    #expect(PixelMapping(fitting: [band, cutout, cutout]) == .standard)
    #expect(PixelMapping.standard.loss(of: band) == .hiddenByAlpha)
  }

  @Test("are blank if they are black, white or all of one color, but not as swatches or pages")
  func blank() {
    func fill(_ color: [UInt8], lastPixel: [UInt8]? = nil) -> ImageFill {
      let pixels = (0..<99).flatMap { _ in color } + (lastPixel ?? color)
      return ImageFill(Image(width: 10, height: 10, pixels: pixels))
    }
    let (red, blue) = (fill([200, 0, 0]), fill([0, 0, 200]))
    let noisyBlack = fill([0, 0, 0], lastPixel: [3, 1, 4])
    let white = fill([255, 255, 255])
    let page = fill([255, 255, 255], lastPixel: [230, 230, 230])
    #expect(ImageFill.blankIndices(in: [noisyBlack, page, white]) == [0, 2])
    #expect(ImageFill.blankIndices(in: [red, red, page, red]) == [0, 1, 3])
    #expect(ImageFill.blankIndices(in: [red, red, red, blue]).isEmpty)
  }
}
