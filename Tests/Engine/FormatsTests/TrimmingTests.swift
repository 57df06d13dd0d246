import TestSupport
import Testing

@testable import ComdFormats

@Suite("Trimming an image")
struct TrimmingTests {
  private func page(
    _ width: Int, _ height: Int, color: UInt8 = 250, isInk: (_ x: Int, _ y: Int) -> Bool
  ) -> Image {
    let pixels = (0..<width * height).flatMap {
      [color, color, isInk($0 % width, $0 / width) ? color ^ 128 : color]
    }
    return Image(width: width, height: height, pixels: pixels)
  }

  @Test("keeps the content and a border, and ignores a speck", arguments: [250, 3] as [UInt8])
  func content(color: UInt8) {
    let image = page(200, 300, color: color) { x, y in
      (100..<132).contains(x) && (40..<200).contains(y) || (x, y) == (5, 290)
    }
    #expect(image.trimmed() == image.region(top: 30, left: 94, .init(height: 180, width: 44)))
  }

  @Test("does not reduce a page with a scanner's streak to a sliver")
  func streak() { #expect(page(320, 320) { _, y in y == 0 }.trimmed().height == 11) }

  @Test("changes nothing if the image is blank, or its margins are less than half of it")
  func unchanged() {
    let frame = page(100, 100) { x, y in [x, y].allSatisfy((15..<85).contains) && x % 4 == 0 }
    for image in [page(1, 1) { _, _ in false }, page(40, 30) { _, _ in false }, frame] {
      #expect(image.trimmed() == image)
    }
  }

  @Test("is a setting of the processor, which is saved, and gives a narrow column fewer tiles")
  func processor() throws {
    let own = try #require(try ImageProcessor.find(in: TestSupport.fixture("Transformer/smolvlm")))
    var processor = own.limited(toSide: 32) ?? own
    let image = page(60, 60) { x, y in x < 4 && y < 50 }
    #expect(try processor.pixelValues(of: image).tileCount == 5)
    processor.trims = true
    #expect(try processor.pixelValues(of: image).tileCount == 3)
    #expect(try ImageProcessor(json: processor.encoded(), name: "") == processor)
  }
}
