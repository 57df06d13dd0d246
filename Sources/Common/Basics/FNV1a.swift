/// The FNV-1a offset basis.
public let fnv1aBasis: UInt64 = 0xcbf2_9ce4_8422_2325

/// 64-bit FNV-1a: a hash that is stable across processes. Not for untrusted data, because it is not
/// collision-resistant.
///
/// - Parameter hash: the hash of the preceding bytes.
@inlinable
public func fnv1a(_ bytes: some Sequence<UInt8>, after hash: UInt64 = fnv1aBasis) -> UInt64 {
  bytes.reduce(hash) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
}
