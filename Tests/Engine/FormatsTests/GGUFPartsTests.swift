import Foundation
import TestSupport
import Testing

@testable import ComdFormats

@Suite("A GGUF model in several parts")
struct GGUFPartsTests {
  private let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  /// Writes a part with one tensor, named after its number; the first also has the model's
  /// metadata.
  private func write(_ number: Int, of count: Int, as name: String) throws {
    var part = GGUFTests.Builder(tensors: 1, keys: number == 1 ? 3 : 2)
    if number == 1 {
      part.add("general.name")
      part.add(UInt32(8))
      part.add("whole")
    }
    for (key, value) in [("split.no", number - 1), ("split.count", count)] {
      part.add(key)
      part.add(UInt32(2))
      part.add(UInt16(value))
    }
    part.addTensor("t\(number)", [1], type: 0, offset: 0)
    part.bytes += [UInt8](repeating: 0, count: 64)
    try folder.write(name, Data(part.bytes))
  }

  private func name(_ number: Int, of count: Int = 3) -> String {
    "some-model-0000\(number)-of-0000\(count).gguf"
  }

  @Test("loads as the same model from any part's path", arguments: 1...3)
  func whole(named: Int) throws {
    for number in 1...3 { try write(number, of: 3, as: name(number)) }
    let file = try GGUFFile(path: folder.path(name(named)))
    #expect(file.metadata["general.name"] == .string("whole"))
    #expect(file.tensors.names == ["t1", "t2", "t3"])
    #expect(file.files == (1...3).map { folder.path(name($0)) })
  }

  @Test("reports a part that is missing or belongs to another model")
  func incomplete() throws {
    for number in [1, 3] { try write(number, of: 3, as: name(number)) }
    let path = folder.path(name(3))
    let missing = formatError { _ = try GGUFFile(path: path) }
    #expect(missing?.file == folder.path(name(2)) && missing?.problem == .missing)
    try write(2, of: 4, as: name(2))
    #expect(formatError { _ = try GGUFFile(path: path) }?.file == folder.path(name(2)))
    try write(3, of: 3, as: name(2))
    #expect(formatError { _ = try GGUFFile(path: path) }?.file == folder.path(name(2)))
  }

  @Test("reports the expected file names when a part was renamed")
  func renamed() throws {
    try write(1, of: 2, as: "model.gguf")
    let error = formatError { _ = try GGUFFile(path: folder.path("model.gguf")) }
    #expect(error?.description.contains("one of 2 parts") == true)
    #expect(error?.description.contains("-00001-of-00002.gguf") == true)
  }

  @Test("is found by file name, even among similarly named files")
  func names() {
    for name in [
      "a.gguf", "a-00001-of-2.gguf", "a-1-of-00002.gguf", "a-00001-of-00002.bin", ".gguf", "",
    ] {
      #expect(GGUFFile.parts(of: name) == [name])
    }
    #expect(
      GGUFFile.parts(of: "a/b-00002-of-00002.gguf") == [
        "a/b-00001-of-00002.gguf", "a/b-00002-of-00002.gguf",
      ])
  }
}
