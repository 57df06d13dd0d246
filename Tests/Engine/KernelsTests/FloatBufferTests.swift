import Foundation
import ComdKernels
import TestSupport
import Testing

@Suite("FloatBuffer")
struct FloatsTests {
  @Test("share memory with their slices and copies, which outlive them")
  func sharing() {
    var x: FloatBuffer? = FloatBuffer([1, 2, 3, 4])
    let slice = x?[1..<3]
    slice?[0] = 9
    #expect(x?.array == [1, 9, 3, 4])
    x = nil
    #expect(slice?.array == [9, 3])
  }

  @Test("trap on an out-of-bounds index or slice")
  func bounds() async {
    await #expect(processExitsWith: .failure) { FloatBuffer([1])[1] = 0 }
    await #expect(processExitsWith: .failure) { _ = FloatBuffer([1, 2])[0..<1][1] }
    await #expect(processExitsWith: .failure) { _ = FloatBuffer([1, 2])[1..<3] }
  }

  @Test(
    "use reserved huge pages, and are zero-initialized",
    .enabled(if: hugePagesFree() > 64, "vm.nr_hugepages reserves too few huge pages here"))
  func pagesReserved() throws {
    for _ in 0..<3 {
      let vector = FloatBuffer(zeros: 2 << 20)
      #expect(vector.array.allSatisfy { $0 == 0 })
      vector[7] = 1
      vector[vector.count - 1] = 1
      let start = vector.withUnsafeMutableBufferPointer { UInt(bitPattern: $0.baseAddress) }
      #expect(try pageKiB(at: start) == 2048)
    }
    // A size whose last page would be almost empty.
    let odd = FloatBuffer(zeros: (2 << 20) / 4 + 1)
    let start = odd.withUnsafeMutableBufferPointer { UInt(bitPattern: $0.baseAddress) }
    #expect(try pageKiB(at: start) == 4)
  }
}

private func hugePagesFree() -> Int {
  let lines = (try? String(contentsOfFile: "/proc/meminfo", encoding: .utf8))?.split(
    separator: "\n")
  let line = lines?.first { $0.hasPrefix("HugePages_Free:") }
  return line?.split(separator: " ").last.flatMap { Int($0) } ?? 0
}

/// The page size of the mapping that contains an address.
private func pageKiB(at address: UInt) throws -> Int? {
  // Read in chunks: a single read returns only the first one.
  let file = try #require(FileHandle(forReadingAtPath: "/proc/self/smaps"))
  let text = String(decoding: try file.readToEnd() ?? Data(), as: UTF8.self)
  var isHere = false
  for line in text.split(separator: "\n") {
    let words = line.split(separator: " ")
    let ends = words[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
    if ends.count == 2 {
      isHere = (ends[0]..<ends[1]).contains(address)
    } else if isHere, words[0] == "KernelPageSize:" {
      return Int(words[1])
    }
  }
  return nil
}
