import Foundation
import TestSupport
import Testing

@testable import ComdFormats

@Suite("The check of a model's weights")
struct WeightChecksTests {
  @Test(
    "reports the first NaN or infinite value, in any precision",
    arguments: [TensorEncoding.f32, .f16, .bf16], [Float.nan, .infinity, -.infinity, -1e30])
  func notFinite(precision: TensorEncoding, value: Float) throws {
    // More than 1 MiB, so that it is checked in chunks.
    let (rows, columns, broken) = (3, 300_001, 800_007)
    let value = precision == .f16 ? Float(Float16(value)) : value
    try withTemporaryFolder { folder in
      let path = folder + "/model.safetensors"
      try writeSafetensors(
        [TensorShape(name: "x", shape: [rows, columns]), TensorShape(name: "y", shape: [2])],
        precision: precision, to: path
      ) { name, range, target in
        target.update(repeating: 65_504)
        guard name == "x", range.upperBound > broken else { return }
        for index in max(0, broken - range.lowerBound)..<range.count { target[index] = value }
      }
      let store = try TensorStore(safetensors: path)
      // 65,504, the largest f16 number, is valid in every format.
      #expect(formatError { try store.checkNumbers("y", shape: [2]) } == nil)
      let error = formatError { try store.checkNumbers("x", shape: [rows, columns]) }
      #expect(error?.file == path && error?.subject == "tensor x")
      #expect(
        error?.problem
          == .malformed(found: "NaN, an infinity or a number over 2^30 at element \(broken)"))
    }
  }

  @Test(
    "rejects exactly the quantized blocks that would decode to non-finite values",
    arguments: [TensorEncoding.q40, .q41, .q50, .q51, .q80, .q4K, .q5K, .q6K])
  func quantised(encoding: TensorEncoding) throws {
    let (size, shape) = (encoding.bytesPerBlock, [2, encoding.elementsPerBlock])
    try withTemporaryFolder { folder in
      for place in size..<2 * size {
        var bytes = [UInt8](repeating: 1, count: 2 * size)
        bytes[place] = 0xfc
        let file = try MappedFile(path: write(bytes, folder, "\(place)"))
        let entry = TensorStore.Entry(
          file: file, encoding: encoding, shape: shape, bytes: bytes.indices)
        let store = TensorStore(origin: "", entries: ["x": entry])
        let isFinite = try store.floats("x").allSatisfy(\.isFinite)
        #expect((formatError { try store.checkNumbers("x", shape: shape) } == nil) == isFinite)
      }
    }
  }

  @Test("detects an incompletely downloaded file, but allows a single all-zero matrix")
  func hole() throws {
    for (zeros, found) in [([1], nil), ([0, 2], nil), ([1, 2], "tensor b")] as [([Int], String?)] {
      try withTemporaryFolder { folder in
        let path = folder + "/model.safetensors"
        let names = ["a", "b", "c"]
        try writeSafetensors(
          names.map { TensorShape(name: $0, shape: [4, 8]) }, precision: .f32, to: path
        ) { name, range, target in
          let isZeros = zeros.contains { names[$0] == name }
          for (index, element) in range.enumerated() {
            target[index] = isZeros ? 0 : Float(element)
          }
        }
        let error = formatError { try TensorStore(safetensors: path).checkHoles() }
        #expect(error?.subject == found)
        #expect(error == nil || error?.file == path)
      }
    }
  }

  @Test("finds a tensor that is missing, has the wrong shape or is truncated")
  func others() throws {
    let source = try fixtureBytes("plain-f32.safetensors")
    try withTemporaryFolder { folder in
      let whole = try TensorStore(safetensors: write(source, folder, "a"))
      #expect(formatError { try whole.checkNumbers("z", shape: [1]) }?.problem == .missing)
      #expect(
        formatError { try whole.checkNumbers("a.noise", shape: [7, 5]) }?.problem
          == .wrongShape(found: [5, 7]))
      #expect(formatError { try whole.checkNumbers("a.noise", shape: [5, 7]) } == nil)
      let cut = try write(source.dropLast(), folder, "b")
      #expect(formatError { _ = try TensorStore(safetensors: cut) } != nil)
    }
  }

  @Test("reports the contents of a folder without safetensors weights, and what to do")
  func otherWeights() throws {
    for (file, remedy) in [
      ("pytorch_model.bin", "safe_serialization"), ("adapter_model.safetensors", "merge"),
      ("README.md", "save_pretrained"),
    ] {
      try withTemporaryFolder { folder in
        _ = try write("x".utf8, folder, file)
        let error = formatError { _ = try TensorStore(folder: folder) }
        #expect(error?.remedy.contains(remedy) == true, "\(file)")
      }
    }
  }

  @Test("identifies a Git LFS pointer, and does not block on a pipe")
  func noFile() throws {
    try withTemporaryFolder { folder in
      let pointer = "version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 9\n"
      let path = try write(pointer.utf8, folder, "model.safetensors")
      let error = formatError { _ = try TensorStore(folder: folder) }
      #expect(error?.file == path && error?.remedy.contains("git lfs pull") == true)
      try FileManager.default.removeItem(atPath: path)
      mkfifo(path, 0o600)
      #expect(formatError { _ = try TensorStore(folder: folder) }?.file == path)
    }
  }
}
