import ComdKernels
import ComdMessages
import ComdWire
import Testing

@testable import ComdWorkerRuntime

/// The tree's sum in this gradient format: the reference implementation.
func treeSum(_ leaves: [[Float]], _ gradientFormat: FloatFormat) -> [Float] {
  func rounded(_ value: Float) -> Float {
    if gradientFormat == .f32 { return value }
    let (low, high) = (value.bitPattern & 0xffff_0000, (value.bitPattern | 0xffff) &+ 1)
    let (a, b) = (Float(bitPattern: low), Float(bitPattern: high))
    if abs(value - a) == abs(b - value) { return low & 0x1_0000 == 0 ? a : b }
    return abs(value - a) < abs(b - value) ? a : b
  }
  var level = leaves.map { $0.map(rounded) }
  while level.count > 1 {
    level = stride(from: 0, to: level.count, by: 2).map { left in
      guard left + 1 < level.count else { return level[left] }
      return zip(level[left], level[left + 1]).map { rounded($0 + $1) }
    }
  }
  return level[0]
}

@Suite("Numbers on the wire")
struct WireNumbersTests {
  @Test("survive a round trip in either precision", arguments: FloatFormat.allCases, 1...40)
  func roundTrip(gradientFormat: FloatFormat, count: Int) throws {
    let compute = try Compute(threads: 1)
    var random = SeededRandom(seed: UInt64(count), "wire")
    let values = FloatBuffer(
      (0..<count).map { _ in Float(random.unit() - 0.5) * Float(1 << random.below(30)) })
    gradientFormat.round(values, on: compute)
    let payload = gradientFormat.payload(of: values)
    #expect(payload.count == (gradientFormat == .f32 ? 4 : 2) * count)
    #expect(
      gradientFormat.values(payload)?.array.map(\.bitPattern) == values.array.map(\.bitPattern))
  }

  @Test(
    "are added in order, in place in a scratch buffer if there is one, else in a new buffer",
    arguments: FloatFormat.allCases, 0..<8)
  func sum(gradientFormat: FloatFormat, scratch: Int) throws {
    let compute = try Compute(threads: 1)
    let values = [3, 7, 12].map { step in (0..<10_001).map { Float($0 * step % 101) / 7 } }
    for count in 2...3 {
      let chunks = values[..<count].enumerated().map { place, values in
        Chunk(values: FloatBuffer(values), isScratch: scratch >> place & 1 == 1)
      }
      // In bf16 a gradient is rounded before it is added.
      for chunk in chunks { gradientFormat.round(chunk.values, on: compute) }
      let before = chunks.map(\.values.array)
      let sum = gradientFormat.sum(
        chunks[0], adding: Array(chunks[1...]), isWhole: false, on: compute)
      #expect(sum.isScratch && sum.vote == nil)
      #expect(sum.values.array == treeSum(Array(values[..<count]), gradientFormat))
      for (chunk, before) in zip(chunks, before) where !chunk.isScratch {
        #expect(chunk.values.array == before)
      }
    }
  }

  @Test(
    "have a vote when the sum is complete, computed over all its parts in order",
    arguments: FloatFormat.allCases)
  func vote(gradientFormat: FloatFormat) throws {
    let compute = try Compute(threads: 1)
    let chunks = [3, 7].map { step in
      Chunk(values: FloatBuffer((0..<10_001).map { Float($0 * step % 101) }), isScratch: false)
    }
    let sum = gradientFormat.sum(chunks[0], adding: [chunks[1]], isWhole: true, on: compute)
    var checksum = Checksum()
    checksum.take(sum.values)
    #expect(sum.vote?.check == checksum.value)
    #expect(sum.vote?.sumOfSquares == sumOfSquares(sum.values, on: compute))
    #expect(sum.vote == CellVote(of: sum.values, on: compute))
  }

  @Test("are rejected if the payload ends in half an element")
  func torn() {
    let three = [UInt8](repeating: 0, count: 3)
    let payload = FloatBuffer(zeros: 1).payload
    let isRefused = three.withUnsafeBytes { bytes in
      FloatFormat.allCases.map { $0.values(.init(keeping: payload.owner, bytes)) == nil }
    }
    #expect(isRefused == [true, true])
  }

  @Test("that are NaN or infinite arrive unchanged")
  func special() throws {
    let compute = try Compute(threads: 1)
    let values = FloatBuffer([.nan, .infinity, -.infinity, 0, -0.0, .greatestFiniteMagnitude])
    FloatFormat.bf16.round(values, on: compute)
    let came = try #require(FloatFormat.bf16.values(FloatFormat.bf16.payload(of: values)))
    #expect(came[0].isNaN && came[1] == .infinity && came[2] == -.infinity)
    #expect(came[3] == 0 && came[4].sign == .minus && came[5] == .infinity)
  }
}
