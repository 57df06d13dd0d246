import ComdPlatform

/// The CURVE keys that may connect to a server, each with its holder's name. Changes apply from the
/// next message on, also to open connections.
public final class AllowList: Sendable {
  private let names: Mutex<[String: String]>

  /// - Parameter names: from public key (Z85) to name.
  public init(_ names: [String: String] = [:]) { self.names = Mutex(names) }

  public func allow(publicKey: String, name: String) {
    names.withLock { $0[publicKey] = name }
  }

  /// Removes every key with this name.
  public func revoke(name: String) {
    names.withLock { names in names = names.filter { $0.value != name } }
  }

  public func replace(with names: [String: String]) {
    self.names.withLock { $0 = names }
  }

  public func name(of publicKey: String) -> String? {
    names.withLock { $0[publicKey] }
  }
}
