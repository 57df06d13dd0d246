import ComdFormats
import Foundation
import ComdKernels
import TestSupport
import Testing

@testable import ComdWorkerRuntime

@Suite("Image features on a worker's disk")
struct FeatureFilesTests {
  private let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func files(kernelSet: String = "k", bytesMax: Int64? = nil) -> FeatureFiles {
    FeatureFiles(folder: folder.path("features"), kernelSet: kernelSet, bytesMax: bytesMax)
  }

  private var stored: [URL] {
    get throws {
      try FileManager.default.contentsOfDirectory(
        at: URL(filePath: folder.path("features")), includingPropertiesForKeys: nil)
    }
  }

  /// Whether the 99 output values were a cache hit; they must be correct either way. They are exact
  /// in bf16 if `image` is a small integer.
  private func isFound(_ image: Float, tower: String = "a", in files: FeatureFiles) -> Bool {
    let expected = (0..<99).map { image + Float($0 * tower.count) }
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

  @Test("are cache hits only for the same tower, image and kernels, also after a restart")
  func found() throws {
    let first = files()
    #expect([1, 2.1, 1, 2.1].map { isFound($0, in: first) } == [false, false, true, true])
    #expect(!isFound(1, tower: "bb", in: first) && !isFound(1, in: files(kernelSet: "other")))
    #expect(isFound(1, in: files()))
    try folder.write("features/notes.txt", "the user's")
    first.removeAll()
    #expect(try stored.map(\.lastPathComponent) == ["notes.txt"])
  }

  @Test("take half the space if they are exact in bf16")
  func half() throws {
    for image: Float in [1, 2.1] { _ = isFound(image, in: files()) }
    #expect(try stored.map { try Data(contentsOf: $0).count }.sorted() == [8 + 198, 8 + 396])
  }

  @Test("are not evicted at the limit, so that each pass over the images finds them")
  func full() {
    for image: Float in [1, 2, 3] { #expect(!isFound(image, in: files(bytesMax: 500))) }
    #expect([1, 2, 3].map { isFound($0, in: files(bytesMax: 500)) } == [true, true, false])
  }

  @Test(
    "are recomputed and replaced if their file is truncated or damaged", arguments: [0, 7, 206])
  func damaged(length: Int) throws {
    _ = isFound(1, in: files())
    var bytes = try Data(contentsOf: stored[0])
    bytes[100] ^= 1
    try bytes.prefix(length).write(to: stored[0])
    #expect(!isFound(1, in: files()) && isFound(1, in: files()))
  }

  @Test("are recomputed each time if no file can be created")
  func noFile() {
    let files = FeatureFiles(folder: "/dev/null/features", kernelSet: "k", bytesMax: 1 << 20)
    #expect(!isFound(1, in: files) && !isFound(1, in: files))
  }
}
