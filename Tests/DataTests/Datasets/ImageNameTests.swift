import ComdData
import Foundation
import TestSupport
import Testing

@Suite("An image name")
struct ImageNameTests {
  let folder: TemporaryFolder
  let images: ImageFolder

  init() throws {
    folder = try TemporaryFolder()
    for name in ["images/a.jpg", "images/b c/\u{e9}.jpg", "images/nfde\u{301}.jpg", "more/d.jpg"] {
      try folder.write(name, jpegStart)
    }
    try folder.write("secret.jpg", jpegStart)
    let files = FileManager.default
    try files.createSymbolicLink(
      atPath: folder.path("images/link.jpg"), withDestinationPath: folder.path("secret.jpg"))
    try files.createSymbolicLink(
      atPath: folder.path("alias"), withDestinationPath: folder.path("images"))
    images = ImageFolder(folder.path("images"), roots: [folder.path("more")])
  }

  @Test("may be written in many ways")
  func ways() {
    let whole = folder.path("images")
    for name in [
      "a.jpg", "./a.jpg", "b c/../a.jpg", "../images/a.jpg", whole + "/a.jpg",
      whole + "/./b c//../a.jpg", folder.path("alias/a.jpg"), "file://\(whole)/a.jpg",
      "file://\(whole)/b%20c/%C3%A9.jpg", "b c/\u{e9}.jpg", "b c/e\u{301}.jpg", "nfd\u{e9}.jpg",
      "b c\\\u{e9}.jpg", ".\\a.jpg", "link.jpg", folder.path("more/d.jpg"), "../more/d.jpg",
    ] {
      #expect(images.problem(with: name) == nil, "\(name)")
    }
    let alias = ImageFolder(folder.path("alias"))
    #expect(alias.problem(with: whole + "/a.jpg") == nil)
  }

  @Test("prefers an exact match to a name that differs only in Unicode normalization")
  func twins() throws {
    let (composed, decomposed) = ("caf\u{e9}.jpg", "cafe\u{301}.jpg")
    for name in [composed, decomposed] { try folder.write("images/" + name, jpegStart) }
    for name in [composed, decomposed] {
      #expect(try images.file(name).utf8.elementsEqual("\(images.path)/\(name)".utf8))
    }
    // Each path component may be stored in a different normalization than the one given.
    try folder.write("images/u\u{308}/\u{e9}.jpg", jpegStart)
    #expect(images.problem(with: "\u{fc}/e\u{301}.jpg") == nil)
    // Vietnamese letters have two accents, of which one may be composed.
    for name in ["\u{1ebf}.jpg", "e\u{302}\u{301}.jpg"] {
      try folder.write("images/" + name, jpegStart)
    }
    let third = "\u{ea}\u{301}.jpg"
    #expect(images.problem(with: third) == .imageAmbiguous(third))
  }

  @Test("that escapes the folder is rejected, naming the setting that would allow it")
  func outside() throws {
    for name in [
      "../secret.jpg", folder.path("secret.jpg"), folder.path("images/../secret.jpg"),
      "file:///etc/passwd", "..\\secret.jpg", folder.path("images-more.jpg"),
    ] {
      #expect(images.problem(with: name) == .imageOutside(name))
    }
    #expect(DataProblem.Kind.imageOutside("x").description.contains("data.image_roots"))
    #expect(images.problem(with: "c.jpg") == .imageMissing("c.jpg"))
  }

  @Test("that is not a regular file is rejected without blocking")
  func noFile() throws {
    mkfifo(folder.path("images/pipe.jpg"), 0o600)
    for name in ["b c", "pipe.jpg"] {
      guard case .imageUnreadable(name, _)? = images.problem(with: name) else {
        Issue.record("\(name) is no file")
        continue
      }
    }
  }

  @Test("may be the image itself, as a data URL")
  func inline() throws {
    let name = "data:image/jpeg;base64," + jpegStart.base64EncodedString()
    #expect(try inlineImage(name) == Array(jpegStart))
    #expect(images.problem(with: name) == nil)
    #expect(try inlineImage("a.jpg") == nil && inlineImage("data:a.jpg") == nil)
    for broken in ["data:image/png;base64,a", "data:image/png;base64", "data:,a", "data:"] {
      #expect(throws: DataProblem.Kind.self) { try inlineImage(broken) }
      #expect(images.problem(with: broken) != nil)
    }
    let long = "data:image/png;base64," + String(repeating: "*", count: 100_000)
    #expect(images.problem(with: long)?.description.utf8.count ?? 0 < 200)
  }

  @Test("that is a web URL is reported as needing a download")
  func web() {
    let name = "https://example.com/a.jpg"
    #expect(images.problem(with: name) == .imageRemote(name))
    #expect(DataProblem.Kind.imageRemote(name).description.contains("download"))
  }
}
