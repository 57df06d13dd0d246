import Foundation
import ComdBlobStore
import TestSupport
import Testing

private func permissions(_ path: String) throws -> Int {
  let found = try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions]
  return try #require((found as? NSNumber)?.intValue)
}

@Suite("A user-specified folder")
struct ClaimedFolderTests {
  private let folder: TemporaryFolder
  private let place: String

  init() throws {
    folder = try TemporaryFolder()
    place = folder.path("data")
  }

  private func claim() throws {
    try ComdBlobStore.claim(place, marker: "first", names: ["a", "b"])
  }

  @Test("is private to its owner, even if `mkdir` created it")
  func mode() throws {
    try claim()
    #expect(try permissions(place) == 0o700)
    try FileManager.default.removeItem(atPath: place)
    try FileManager.default.createDirectory(
      atPath: place, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o755])
    try claim()
    #expect(try permissions(place) == 0o700)
  }

  @Test("makes all new files private only in a program that has asked for it")
  func newFiles() async {
    // The umask belongs to the process, which other tests share.
    await #expect(processExitsWith: .success) {
      let folder = try TemporaryFolder()
      func modeOfNewFile(_ name: String) throws -> Int {
        try ComdBlobStore.claim(folder.path, marker: "first", names: [])
        try Data().write(to: URL(filePath: folder.path(name)), options: .atomic)
        return try permissions(folder.path(name))
      }
      umask(0o022)
      #expect(try modeOfNewFile("a") == 0o644)
      restrictUmaskOnClaim()
      #expect(try modeOfNewFile("b") == 0o600)
    }
  }

  @Test("keeps the user's existing files and its mode")
  func shared() throws {
    try folder.write("data/notes.txt", "mine")
    try FileManager.default.setAttributes([.posixPermissions: 0o755], ofItemAtPath: place)
    try claim()
    #expect(try permissions(place) == 0o755)
    #expect(try String(contentsOfFile: place + "/notes.txt", encoding: .utf8) == "mine")
  }

  @Test(
    "is rejected, without any write, if a name is taken by a file, a folder or a link",
    arguments: ["file", "folder", "link", "broken link"])
  func taken(by kind: String) throws {
    let files = FileManager.default
    try folder.write("elsewhere/model", "mine")
    try files.createDirectory(atPath: place, withIntermediateDirectories: true)
    switch kind {
    case "file": try folder.write("data/b", "mine")
    case "folder": try folder.write("data/b/model", "mine")
    case "link":
      try files.createSymbolicLink(
        atPath: place + "/b", withDestinationPath: folder.path("elsewhere"))
    case _: try files.createSymbolicLink(atPath: place + "/b", withDestinationPath: "/not/there")
    }
    #expect(throws: BlobError.taken(path: place + "/b")) { try claim() }
    #expect(try files.contentsOfDirectory(atPath: place) == ["b"])
  }

  @Test("may have empty folders under the reserved names, as mount points")
  func mounted() throws {
    try FileManager.default.createDirectory(
      atPath: place + "/b", withIntermediateDirectories: true)
    try claim()
  }

  @Test("is claimed from its first file on, even if the process is then killed")
  func resumed() throws {
    try claim()
    for name in ["a", "b/c"] {
      try folder.write("data/" + name, "made by the program")
      try claim()
    }
  }
}
