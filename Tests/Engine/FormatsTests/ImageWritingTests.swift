import ComdFormats
import Testing

@Suite("An encoded image")
struct ImageWritingTests {
  @Test("as JPEG is read back with nearly the same pixels, and is much smaller")
  func jpeg() throws {
    let (width, height) = (200, 150)
    let pixels = (0..<(width * height)).flatMap { place -> [UInt8] in
      [UInt8(place % width), UInt8(place / width), 90]
    }
    let image = Image(width: width, height: height, pixels: pixels)
    let file = try #require(image.jpeg())
    let read = try Image.decode(file, name: "made")
    #expect(read.width == width && read.height == height && file.count < pixels.count / 10)
    #expect(zip(read.pixels, pixels).allSatisfy { abs(Int($0) - Int($1)) < 12 })
  }

  @Test(
    "as PNG is read back with the same pixels", arguments: [(1, 1), (7, 3), (48, 48), (65, 33)])
  func roundTrip(width: Int, height: Int) throws {
    let pixels = (0..<(3 * width * height)).map { UInt8(truncatingIfNeeded: $0 * 37 + $0 / 5) }
    let image = Image(width: width, height: height, pixels: pixels)
    #expect(try Image.decode(image.png(), name: "made") == image)
  }
}
