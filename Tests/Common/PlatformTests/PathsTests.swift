import ComdPlatform
import Foundation
import TestSupport
import Testing

@Suite("A path from a user")
struct PathsTests {
  @Test(
    "starts at HOME after ~, and otherwise at the given folder",
    arguments: [
      ("~", "/h"), ("~/a b/", "/h/a b"), ("./~/a", "/f/~/a"), ("a/~", "/f/a/~"),
      ("~no-such-user/a", "/f/~no-such-user/a"), ("/a//b/./c/..", "/a/b"), ("../../a", "/a"),
      ("a/\u{301}b/../%20", "/f/a/%20"),
    ])
  func absolute(written: String, expected: String) {
    #expect(absolutePath(written, from: "/f", home: "/h") == expected)
  }

  @Test(
    "is one word of a suggested command",
    arguments: [
      ("runs/Übung-2", "runs/Übung-2"), ("", "''"), ("my run; v2 (new)", "'my run; v2 (new)'"),
      ("it's $HOME", #"'it'\''s $HOME'"#), ("a'\u{301}", "'a'\\''\u{301}'"),
      ("\u{D4E};ls", "'\u{D4E};ls'"),
    ])
  func word(path: String, expected: String) { #expect(shellWord(path) == expected) }

  @Test("starts at that user's home folder after ~NAME")
  func otherUser() throws {
    let home = String(cString: try #require(getpwnam("root")?.pointee.pw_dir))
    #expect(absolutePath("~root/a", from: "/f", home: "/h") == home + "/a")
  }

  @Test("follows a link before .., and keeps other links")
  func links() throws {
    let folder = try TemporaryFolder()
    try folder.write("real/deep/file", "")
    try folder.write("real/found", "")
    try FileManager.default.createSymbolicLink(
      atPath: folder.path("link"), withDestinationPath: "real/deep")
    #expect(absolutePath("link/../found", from: folder.path).hasSuffix("/real/found"))
    #expect(absolutePath("../found", from: folder.path("link")).hasSuffix("/real/found"))
    #expect(absolutePath("link/file", from: folder.path) == folder.path("link/file"))
  }

  @Test(
    "stays relative if it has only one reading", arguments: ["a/b", "../a", "./a/", "", "a..b"])
  func relative(path: String) { #expect(unambiguousPath(path) == path) }
}
