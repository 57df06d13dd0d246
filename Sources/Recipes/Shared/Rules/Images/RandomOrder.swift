import ComdBasics

/// An image's place in a random order, which does not depend on the other images.
public func randomKey(of name: String, seed: UInt64) -> UInt64 {
  name.utf8.reduce(seed) { state, byte in
    var random = SeededRandom(seed: state ^ UInt64(byte))
    return random.next()
  }
}

/// A random order of a folder's images, which is the same for as long as the folder has the same
/// names.
///
/// Any other set of names has an unrelated order. If the others kept their places, someone who
/// deletes the images that a student got wrong would get the remaining ones as the next sample.
public struct RandomOrder: Sendable {
  private let seed: UInt64

  /// - Parameter names: the names of all images, in any order.
  public init(of names: [String], seed: UInt64) {
    self.seed = names.reduce(seed) { $0 &+ randomKey(of: $1, seed: seed) }
  }

  public func sorted(_ names: [String]) -> [String] {
    names.map { (randomKey(of: $0, seed: seed), $0) }.sorted(by: <).map(\.1)
  }
}
