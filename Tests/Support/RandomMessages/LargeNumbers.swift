/// All variants of this encoding in which a single number is far too large.
package func withOneLargeNumber(_ bytes: ArraySlice<UInt8>) -> [[UInt8]] {
  var variants: [[UInt8]] = []
  var rest = bytes
  while let key = varint(&rest) {
    let head = Array(bytes[..<rest.startIndex])
    switch key & 7 {
    case 0:
      guard varint(&rest) != nil else { return [] }
      for large in [Int.max, 1 << 49, Int(UInt32.max)] {
        variants.append(head + varint(UInt64(large)) + rest)
      }
    case 1:
      guard rest.count >= 8 else { return [] }
      rest = rest.dropFirst(8)
    case 2:
      guard let length = varint(&rest), length <= rest.count else { return [] }
      let content = rest.prefix(Int(length))
      rest = rest.dropFirst(Int(length))
      // Strings and digests are mutated too; the result is rejected or decoded like any other
      // bytes.
      variants += withOneLargeNumber(content).map {
        head + varint(UInt64($0.count)) + $0 + rest
      }
    case _: return []
    }
  }
  return variants
}

private func varint(_ rest: inout ArraySlice<UInt8>) -> UInt64? {
  var number: UInt64 = 0
  for shift in stride(from: 0 as UInt64, to: 64, by: 7) {
    guard let next = rest.popFirst() else { return nil }
    number |= UInt64(next & 127) << shift
    if next < 128 { return number }
  }
  return nil
}

private func varint(_ number: UInt64) -> [UInt8] {
  number < 128
    ? [UInt8(number)] : [UInt8(truncatingIfNeeded: number) | 128] + varint(number >> 7)
}
