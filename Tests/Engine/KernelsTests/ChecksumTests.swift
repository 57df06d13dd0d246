import Testing

@testable import ComdKernels

@Suite("A checksum")
struct ChecksumTests {
  /// The reference implementation: each of 64 lanes accumulates every 64th value.
  private func reference(_ values: [Float]) -> UInt64 {
    var lanes = (0..<64 as Range<UInt32>).map { 2_166_136_261 &+ $0 }
    for (place, value) in values.enumerated() {
      let mixed = (lanes[place % 64] ^ value.bitPattern) &* 0x9E37_79B1
      lanes[place % 64] = mixed ^ mixed >> 15
    }
    return lanes.reduce(UInt64(values.count)) { sum, lane in
      let mixed = (sum ^ UInt64(lane)) &* 0x9E37_79B9_7F4A_7C15
      return mixed ^ mixed >> 29
    }
  }

  private func checksum(of parts: [Float]...) -> UInt64 {
    var sum = Checksum()
    for part in parts { sum.take(FloatBuffer(part)) }
    return sum.value
  }

  @Test("matches the reference for any length, whole and incrementally", arguments: 0...300)
  func twin(count: Int) {
    var state: UInt32 = 7
    let values = (0..<count).map { _ -> Float in
      state = state &* 1_664_525 &+ 1_013_904_223
      return Float(bitPattern: state)
    }
    #expect(checksum(of: values) == reference(values))
    let (first, rest) = (Array(values.prefix(128)), Array(values.dropFirst(128)))
    if !rest.isEmpty { #expect(checksum(of: first, rest) == reference(values)) }
  }

  @Test("changes with any bit flip, and with the order")
  func sensitive() {
    let values = (0..<200).map { Float($0) }
    let whole = checksum(of: values)
    for place in values.indices {
      var other = values
      other[place] = Float(bitPattern: other[place].bitPattern ^ 1 << (place % 32))
      #expect(checksum(of: other) != whole)
      other = values
      other.swapAt(place, (place + 64) % 200)
      #expect(checksum(of: other) != whole)
    }
  }
}
