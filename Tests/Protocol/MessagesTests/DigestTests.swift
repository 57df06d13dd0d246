import ComdMessages
import Testing

@Suite("A digest")
struct DigestTests {
  @Test("round-trips through hexadecimal")
  func roundTrip() throws {
    let bytes = (0..<32).map { UInt8($0 * 7 & 255) }
    let digest = try #require(Digest(bytes: bytes))
    #expect(digest.bytes == bytes)
    #expect(Digest(hex: digest.hex) == digest)
    #expect(Digest(hex: digest.hex.uppercased()) == digest)
  }

  @Test("is rejected unless it is 32 bytes or 64 hexadecimal digits")
  func refused() {
    #expect(Digest(bytes: [UInt8](repeating: 0, count: 31)) == nil)
    #expect(Digest(hex: String(repeating: "a", count: 63)) == nil)
    #expect(Digest(hex: String(repeating: "a", count: 63) + "g") == nil)
  }

  @Test("sorts by its bytes")
  func order() throws {
    let low = try #require(Digest(bytes: [0] + [UInt8](repeating: 255, count: 31)))
    let high = try #require(Digest(bytes: [1] + [UInt8](repeating: 0, count: 31)))
    #expect(low < high)
  }
}
