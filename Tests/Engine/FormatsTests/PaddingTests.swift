import TestSupport
import Testing

@testable import ComdFormats

@Suite("A processor that pads")
struct PaddingTests {
  private func processor(_ model: String, side: Int) throws -> ImageProcessor {
    let own = try #require(try ImageProcessor.find(in: TestSupport.fixture("Transformer/" + model)))
    var processor = own.limited(toSide: side) ?? own
    processor.pads = true
    return processor
  }

  @Test("centers an image on its mean color")
  func border() {
    let image = Image(width: 2, height: 1, pixels: [10, 0, 255, 21, 0, 255])
    let border: [UInt8] = [15, 0, 255, 15, 0, 255]
    let padded = image.padded(to: .init(height: 4, width: 2))
    #expect(padded.pixels == border + image.pixels + border + border)
  }

  @Test(
    "fills the tiles that a stretched image would have, and says how many they are",
    arguments: [16, 32, 48])
  func tiles(side: Int) throws {
    let processor = try processor("smolvlm", side: side)
    for (width, height) in [(100, 7), (7, 100), (90, 50), (33, 33), (1, 1), (5, 4)] {
      let size = ImageProcessor.Size(height: height, width: width)
      let padded = processor.paddedSize(of: size)
      let image = Image(
        width: width, height: height, pixels: .init(repeating: 9, count: 3 * width * height))
      let pixels = try processor.pixelValues(of: image)
      let grid = pixels.tileGrid ?? .init(height: 1, width: 1)
      #expect(padded.width >= width && padded.height >= height)
      #expect(padded.width * grid.height == padded.height * grid.width)
      #expect(pixels.tileCount == processor.output(for: size).tiles)
    }
  }

  @Test("is saved and read again, and first scales down an image whose square would be too large")
  func limits() throws {
    let processor = try processor("llava-chat", side: 16)
    #expect(try ImageProcessor(json: processor.encoded(), name: "") == processor)
    let line = Image(width: 20_000, height: 1, pixels: .init(repeating: 0, count: 60_000))
    let (padded, size) = (
      processor.padded(line), processor.paddedSize(of: .init(height: 1, width: 20_000))
    )
    #expect([padded.width, padded.height, size.width, size.height].allSatisfy { $0 == 4_096 })
    #expect(try self.processor("qwen3-vl", side: 16).paddedTiles == nil)
  }
}
