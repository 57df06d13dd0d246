import ComdFormats
import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdClients

@Suite("An image for an endpoint")
struct ImageURLsTests {
  private let digest = Digest(words: (1, 2, 3, 4))

  @Test("has the pixels that the student sees")
  func samePixels() throws {
    let path = repository.appending(path: "Tests/Fixtures/Formats/images/rgba-16bit.png")
    let file = [UInt8](try Data(contentsOf: path))
    var urls = ImageURLs()
    let url = try urls.url(of: digest, in: Prompt([.image(digest)])) { _ in file }
    #expect(try DataURL.decode(url) == Image.decode(file, name: "").png())
  }

  @Test("is smaller in a request with many images, even if it was sent before")
  func shared() throws {
    let file = Image(width: 2_500, height: 20, pixels: .init(repeating: 9, count: 150_000)).png()
    var urls = ImageURLs()
    for (count, width) in [(1, 2_500), (21, 2_000), (2, 2_500)] {
      let prompt = Prompt(.init(repeating: .image(digest), count: count))
      let url = try urls.url(of: digest, in: prompt) { _ in file }
      #expect(try Image.decode(DataURL.decode(url), name: "").width == width)
    }
  }

  @Test(
    "is reduced to the longer side, but never enlarged", arguments: [(512, 512), (2_000, 1_600)])
  func side(limit: Int, width: Int) throws {
    let file = Image(width: 1_600, height: 20, pixels: .init(repeating: 9, count: 96_000)).png()
    var urls = ImageURLs(side: limit)
    let url = try urls.url(of: digest, in: Prompt([.image(digest)])) { _ in file }
    #expect(try Image.decode(DataURL.decode(url), name: "").width == width)
  }

  @Test("takes at most 4 MB in base64, and 16 MB with the others", arguments: [1, 4, 5, 50, 1_000])
  func limits(count: Int) {
    let letters = ImageURLs.limits(among: count).bytes * 4 / 3
    #expect(letters <= 4_000_000 && count * letters <= 16_000_000)
  }
}
