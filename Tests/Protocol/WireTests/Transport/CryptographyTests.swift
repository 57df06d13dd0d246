import CComdOpenSSL
import Testing

@Suite("Cryptography matches the standards' test vectors")
struct CryptographyTests {
  private func bytes(_ hex: String) -> [UInt8] {
    let digits = Array(hex).compactMap(\.hexDigitValue)
    return stride(from: 0, to: digits.count, by: 2).map { place -> UInt8 in
      UInt8(digits[place] << 4 | digits[place + 1])
    }
  }

  @Test("for X25519 (RFC 7748, section 6.1)")
  func keyAgreement() {
    let alice = bytes("77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a")
    let bob = bytes("de9edb7d7b7dc1b4d35b61c2ece435373f8343c85b78674dadfc7e146f882b4f")
    var shared = [UInt8](repeating: 0, count: 32)
    #expect(co_x25519(&shared, alice, bob))
    #expect(
      shared == bytes("4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742"))
    #expect(!co_x25519(&shared, alice, [UInt8](repeating: 0, count: 32)))
  }

  @Test("for HKDF (RFC 5869, appendix A.1 and A.3)")
  func derivation() {
    let secret = [UInt8](repeating: 0x0b, count: 22)
    var key = [UInt8](repeating: 0, count: 32)
    let (salt, info) = (bytes("000102030405060708090a0b0c"), bytes("f0f1f2f3f4f5f6f7f8f9"))
    #expect(co_hkdf(&key, secret, 22, salt, salt.count, info, info.count))
    #expect(key == bytes("3cb25f25faacd57a90434f64d0362f2a2d2d0a90cf1a5a4c5db02d56ecc4c5bf"))
    #expect(co_hkdf(&key, secret, 22, nil, 0, nil, 0))
    #expect(key == bytes("8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d"))
  }

  @Test("for AES-256-GCM (McGrew and Viega, test case 14)")
  func sealing() {
    let (key, nonce) = ([UInt8](repeating: 0, count: 32), [UInt8](repeating: 0, count: 12))
    var sealed = [UInt8](repeating: 0, count: 32)
    #expect(co_seal(&sealed, key, nonce, [UInt8](repeating: 0, count: 16), 16))
    #expect(sealed == bytes("cea7403d4d606b6e074ec5d3baf39d18d0d1c8a799996bf0265b98b5d48ab919"))
    var opened = [UInt8](repeating: 1, count: 16)
    #expect(co_open(&opened, key, nonce, sealed, 16))
    #expect(opened == [UInt8](repeating: 0, count: 16))
    sealed[20] ^= 1
    #expect(!co_open(&opened, key, nonce, sealed, 16))
  }
}
