import ComdBlobStore
import ComdMessages
import Foundation
import TestSupport
import Testing

private func withFolder(_ body: (BlobFolder) throws -> Void) throws {
  try withTemporaryFolder { try body(BlobFolder(path: $0 + "/blobs")) }
}

/// Lists the files in a folder recursively, without subfolders.
private func files(_ path: String) throws -> [String] {
  try FileManager.default.subpathsOfDirectory(atPath: path).filter {
    var isFolder: ObjCBool = false
    _ = FileManager.default.fileExists(atPath: path + "/" + $0, isDirectory: &isFolder)
    return !isFolder.boolValue
  }.sorted()
}

private let large = (0..<3_000_000).map { UInt8(truncatingIfNeeded: $0 &* 2_654_435_761 >> 13) }

@Suite("A blob")
struct BlobTests {
  @Test("is stored under its SHA-256 and read whole or by range", arguments: [0, 1, 3_000_000])
  func roundTrip(count: Int) throws {
    try withFolder { folder in
      let bytes = Array(large.prefix(count))
      let digest = try folder.put(bytes)
      #expect(digest == Digest(hashing: bytes))
      #expect(folder.has(digest) && folder.size(digest) == Int64(count))
      #expect(try folder.read(digest) == bytes)
      #expect(
        try folder.read(digest, offset: Int64(count / 2), length: count)
          == Array(bytes[(count / 2)...]))
      #expect(try folder.put(bytes) == digest)
      #expect(try files(folder.path) == ["\(digest.hex.prefix(2))/\(digest.hex)"])
      try folder.remove(digest)
      try folder.remove(digest)
      #expect(throws: BlobError.missing(digest)) { try folder.read(digest) }
    }
  }

  @Test("can be a copy of a file")
  func fromFile() throws {
    try withFolder { folder in
      let elsewhere = try TemporaryFolder()
      let source = try elsewhere.write("source", large)
      let digest = try folder.put(file: source)
      #expect(try folder.put(file: source) == digest)
      #expect(try folder.read(digest) == large)
      #expect(try files(folder.path).count == 1)
    }
  }

  @Test("that is corrupt on disk is quarantined instead of returned")
  func damaged() throws {
    try withFolder { folder in
      let digest = try folder.put(large)
      var changed = large
      changed[1_500_000] ^= 1
      try Data(changed).write(to: URL(filePath: folder.path(digest)))
      let error = BlobError.corrupt(digest, path: folder.path(digest))
      #expect(throws: error) { try folder.read(digest) }
      #expect(!folder.has(digest))
      #expect(throws: BlobError.missing(digest)) { try folder.read(digest) }
    }
  }

  @Test("whose write was interrupted is absent, and is cleaned up at the next start")
  func truncated() throws {
    try withFolder { folder in
      let rest = folder.path + "/incoming/half"
      try Data(large).write(to: URL(filePath: rest))
      _ = try BlobFolder(path: folder.path)
      #expect(!FileManager.default.fileExists(atPath: rest))
    }
  }
}

@Suite("A model's manifest")
struct ModelManifestTests {
  private func modelFolder() throws -> TemporaryFolder {
    let folder = try TemporaryFolder()
    try folder.write("config.json", "{}")
    try folder.write("sub/weights.safetensors", large)
    try folder.write(".hidden", "x")
    try FileManager.default.createSymbolicLink(
      atPath: folder.path("link.json"), withDestinationPath: folder.path("config.json"))
    return folder
  }

  @Test("lists a folder's files by path, following links and skipping hidden files")
  func scanning() throws {
    let model = try modelFolder()
    let manifest = try ModelManifest(scanning: model.path)
    #expect(manifest.files.map(\.path) == ["config.json", "link.json", "sub/weights.safetensors"])
    #expect(manifest.files.map(\.size) == [2, 2, 3_000_000])
    #expect(manifest.files[2].sha256 == Digest(hashing: large))
    #expect(manifest.totalBytes == 3_000_004)
    let single = try ModelManifest(scanning: model.path("config.json"))
    #expect(single.files.map(\.path) == ["config.json"])
  }

  @Test("has a canonical text that round-trips, regardless of file order")
  func canonical() throws {
    let a = ModelManifest.File(path: "a b", size: 1, sha256: Digest(hashing: [1]))
    let b = ModelManifest.File(path: "ü", size: 0, sha256: Digest(hashing: []))
    let manifest = try ModelManifest(files: [b, a])
    #expect(try ModelManifest(files: [a, b]) == manifest)
    #expect(try ModelManifest(parsing: manifest.canonicalBytes) == manifest)
    let text = "comd-manifest-1\n\(a.sha256.hex) 1 a b\n\(b.sha256.hex) 0 ü\n"
    #expect(manifest.canonicalBytes == Array(text.utf8))
  }

  @Test(
    "that escapes the folder, or is not canonical, is rejected",
    arguments: [
      "", "comd-manifest-1\n", "comd-manifest-2\nH 1 a\n", "comd-manifest-1\nH 1 a",
      "comd-manifest-1\nH 1 ../a\n", "comd-manifest-1\nH 1 /a\n", "comd-manifest-1\nH 1 a//b\n",
      "comd-manifest-1\nH 1 .\n", "comd-manifest-1\nH 1 a\u{7f}\n", "comd-manifest-1\nH -1 a\n",
      "comd-manifest-1\nH +1 a\n", "comd-manifest-1\nH 01 a\n", "comd-manifest-1\nH 1 b\nH 1 a\n",
      "comd-manifest-1\nH 1 a\nH 1 a\n", "comd-manifest-1\nH  1 a\n", "comd-manifest-1\nx 1 a\n",
    ])
  func refused(text: String) {
    let bytes = text.replacingOccurrences(of: "H", with: Digest(hashing: [1]).hex).utf8
    #expect(throws: ManifestError.self) { try ModelManifest(parsing: Array(bytes)) }
  }

  @Test("can be materialized as a folder")
  func materialized() throws {
    let model = try modelFolder()
    try withFolder { folder in
      let manifest = try ModelManifest(scanning: model.path)
      let target = folder.path + "/laid out"
      let missing = manifest.files[0].sha256
      #expect(throws: BlobError.missing(missing)) { try folder.materialize(manifest, at: target) }
      for file in manifest.files { try folder.put(file: model.path(file.path)) }
      try folder.materialize(manifest, at: target)
      try folder.materialize(manifest, at: target)
      #expect(try ModelManifest(scanning: target) == manifest)
      // Missing files are added.
      try FileManager.default.removeItem(atPath: target + "/config.json")
      try folder.materialize(manifest, at: target)
      #expect(try ModelManifest(scanning: target) == manifest)
    }
  }

  @Test("is materialized as copies, so that an edit does not change the blobs")
  func copies() throws {
    let model = try modelFolder()
    try withFolder { folder in
      let manifest = try ModelManifest(scanning: model.path)
      for file in manifest.files { try folder.put(file: model.path(file.path)) }
      let (file, out) = (manifest.files[0], try TemporaryFolder())
      try makeFolder(out.path("old"))
      for place in [out.path("old"), out.path("new")] {
        try folder.materialize(manifest, at: place)
        try Data("edited".utf8).write(to: URL(filePath: place + "/" + file.path))
        #expect(try Digest(ofFile: folder.path(file.sha256)) == file.sha256)
      }
    }
  }

  @Test("is materialized beside the user's files and never overwrites one")
  func besideOthers() throws {
    let model = try modelFolder()
    try withFolder { folder in
      let manifest = try ModelManifest(scanning: model.path)
      for file in manifest.files { try folder.put(file: model.path(file.path)) }
      let other = try TemporaryFolder()
      let notes = try other.write("notes.txt", "mine")
      try folder.materialize(manifest, at: other.path)
      #expect(FileManager.default.contents(atPath: notes) == Data("mine".utf8))
      // A different file of the same size, as after further fine-tuning.
      let config = other.path("config.json")
      let size = try #require(FileManager.default.contents(atPath: config)).count
      let fineTuned = Data(repeating: 7, count: size)
      try fineTuned.write(to: URL(filePath: config), options: .atomic)
      #expect(throws: BlobError.taken(path: config)) {
        try folder.materialize(manifest, at: other.path)
      }
      #expect(FileManager.default.contents(atPath: config) == fineTuned)
    }
  }
}
