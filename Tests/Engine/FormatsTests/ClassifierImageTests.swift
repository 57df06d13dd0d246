import ComdBasics
import ComdFormats
import Testing

@Suite("A classifier's image")
struct ClassifierImageTests {
  /// Red grows to the right, and green downward.
  private func gradient(width: Int, height: Int) -> Image {
    let pixels = (0..<width * height).flatMap { (index: Int) -> [UInt8] in
      let (red, green): (Int, Int) = (index % width * 255 / width, index / width * 255 / height)
      return [UInt8(red), UInt8(green), 100]
    }
    return Image(width: width, height: height, pixels: pixels)
  }

  @Test(
    "is decoded from a JPEG at the smallest scale that covers the input",
    arguments: [(10, 51, 38), (37, 51, 38), (38, 101, 75), (150, 201, 150), (151, 401, 300)])
  func scaled(side: Int, width: Int, height: Int) throws {
    let full = gradient(width: 401, height: 300)
    let (image, size) = try Image.decode(#require(full.jpeg(quality: 95)), name: "", downTo: side)
    #expect((image.width, image.height, size.width, size.height) == (width, height, 401, 300))
    let expected = full.resized(width: width, height: height, .bilinear)
    #expect(zip(image.pixels, expected.pixels).allSatisfy { abs(Int($0) - Int($1)) <= 8 })
  }

  @Test("is refused if it is truncated, also at the smallest scale")
  func truncated() throws {
    let file = try #require(gradient(width: 400, height: 300).jpeg(quality: 95))
    #expect(throws: FormatError.self) { try Image.decode(file.dropLast(300), name: "", downTo: 1) }
  }
}
