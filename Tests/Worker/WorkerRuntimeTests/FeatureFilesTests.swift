import Formats
import Foundation
import Kernels
import TestSupport
import Testing

@testable import WorkerRuntime

@Suite("Image features on a worker's disk")
struct FeatureFilesTests {
  /// Whether the 100 output values were a cache hit; they must be correct either way.
  private func isFound(_ image: Float, tower: String = "a", in files: FeatureFiles) -> Bool {
    let expected = (0..<100).map { image + Float($0 * tower.count) }
    let output = FloatBuffer(zeros: expected.count)
    var isFound = true
    let pixels = PixelValues(channels: 1, height: 1, width: 1, values: [image])
    files.fill(output, tower: tower, image: pixels) {
      output.copy(from: FloatBuffer(expected))
      isFound = false
    }
    #expect(output.array == expected)
    return isFound
  }

  @Test("are cache hits only for the same tower and image, and leave no files in the folder")
  func found() throws {
    let folder = try TemporaryFolder()
    try Data("the user's".utf8).write(to: URL(filePath: folder.path("features")))
    let files = FeatureFiles(folder: folder.path, bytesMax: nil)
    #expect([1, 2, 1, 2].map { isFound($0, in: files) } == [false, false, true, true])
    #expect(!isFound(1, tower: "bb", in: files) && isFound(1, in: files))
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path) == ["features"])
  }

  @Test("are not evicted at the limit, so that each pass over the images finds them")
  func full() throws {
    let folder = try TemporaryFolder()
    let files = FeatureFiles(folder: folder.path, bytesMax: 2 * 400)
    for image: Float in [1, 2, 3] { #expect(!isFound(image, in: files)) }
    #expect([1, 2, 3].map { isFound($0, in: files) } == [true, true, false])
  }

  @Test("of the least recently used tower are evicted for those of a new one")
  func oldTower() throws {
    let folder = try TemporaryFolder()
    let files = FeatureFiles(folder: folder.path, bytesMax: nil)
    for tower in ["a", "b", "c", "d", "a", "e"] { _ = isFound(1, tower: tower, in: files) }
    #expect(isFound(1, tower: "a", in: files) && !isFound(1, tower: "b", in: files))
  }

  @Test("are recomputed each time if no file can be created")
  func noFile() {
    let files = FeatureFiles(folder: "/no such folder", bytesMax: 1 << 20)
    #expect(!isFound(1, in: files) && !isFound(1, in: files))
  }
}
