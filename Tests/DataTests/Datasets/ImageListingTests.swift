import ComdData
import Foundation
import TestSupport
import Testing

@Suite("The listing of an image folder")
struct ImageListingTests {
  @Test("names the TIFF files whose further pages are not read")
  func pages() throws {
    let folder = try TemporaryFolder()
    try folder.write("one.tif", Data([73, 73, 42, 0, 8, 0, 0, 0, 0, 0, 0, 0, 0, 0]))
    try folder.write("two.TIFF", Data([77, 77, 0, 42, 0, 0, 0, 8, 0, 0, 0, 0, 0, 14]))
    let listing = try ImageListing(folder: folder.path)
    #expect(listing.imageCount == 2 && listing.warnings.count == 1)
    #expect(listing.warnings[0].contains("of 1 TIFF files with several, such as two.TIFF"))
  }

  @Test("uses every file, or counts it with its reason")
  func complete() throws {
    let folder = try TemporaryFolder()
    let images = folder.path + "/images"
    let files: [String: Data] = [
      "a.JPG": jpegStart, "no extension": jpegStart, "scans/b.tiff": Data("II*\0".utf8),
      "scans/c.gif": Data("GIF89a".utf8), "scans/d.bmp": Data("BM".utf8) + Data(count: 60),
      "._a.JPG": jpegStart, ".thumbnails/a.jpg": jpegStart, "a.NEF": Data("MM\0*".utf8),
      "notes.txt": Data("BMW".utf8), "labels.json": Data("{}".utf8), "empty.png": Data(),
      "paper.pdf": Data("%PDF-1.7".utf8),
    ]
    try folder.write("elsewhere/e.jpg", jpegStart)
    for (name, content) in files { try folder.write("images/" + name, content) }
    for (name, target) in [
      ("linked", "../elsewhere"), ("again", "scans"), ("scans/up", ".."), ("lost.png", "nowhere"),
    ] {
      try #require(symlink(target, images + "/" + name) == 0)
    }
    try #require(mkfifo(images + "/pipe.png", 0o600) == 0)

    let listing = try ImageListing(folder: images)
    #expect(
      listing.images.map(\.text) == [
        "a.JPG", "linked/e.jpg", "no extension", "scans/b.tiff", "scans/c.gif", "scans/d.bmp",
      ])
    #expect(
      listing.skipped.mapValues { $0.map(\.text) } == [
        "hidden": ["._a.JPG", ".thumbnails/"], "not an image": ["labels.json", "notes.txt"],
        "camera raw: convert it to PNG or JPEG": ["a.NEF"],
        "PDF: convert it to PNG or JPEG": ["paper.pdf"],
        "an empty file: download the image again, or remove it": ["empty.png"],
        "a broken link": ["lost.png"], "not a regular file": ["pipe.png"],
        "a link to a folder that is already listed": ["again/", "scans/up/"],
      ])
    #expect(
      listing.warnings.contains(
        #"\#(images): skipped 2 of 17 files, not an image ("labels.json", "notes.txt")"#))
    withExtendedLifetime(folder) {}
  }

  @Test("without images is an error that says what the folder has instead")
  func empty() throws {
    let folder = try TemporaryFolder()
    try folder.write("a.jpg", Data("version https://git-lfs.github.com/spec/v1".utf8))
    let error = #expect(throws: DataProblem.self) { try ImageListing(folder: folder.path) }
    #expect(error?.description.contains("git lfs pull") == true)
    #expect(throws: DataProblem.self) { try ImageListing(folder: folder.path + "/missing") }
    let file = #expect(throws: DataProblem.self) { try ImageListing(folder: folder.path("a.jpg")) }
    #expect(file?.description.contains("pass the folder") == true)
  }
}
