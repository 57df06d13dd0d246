import Foundation

/// A process, as others that share a file system with it can name it.
public struct ProcessName: Hashable, Sendable, LosslessStringConvertible {
  public let id: Int32
  public let host: String

  public static let current = ProcessName(id: getpid(), host: hostName())

  /// Unlike `ProcessInfo.hostName`, it asks no name server.
  private static func hostName() -> String {
    var system = utsname()
    uname(&system)
    let name = withUnsafeBytes(of: system.nodename) {
      String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
    }
    return name.replacing(/[^A-Za-z0-9_.\-]|^$/, with: "_")
  }

  private init(id: Int32, host: String) {
    self.id = id
    self.host = host
  }

  /// Nil for a host name with unusual characters, because it is shown in commands to copy.
  public init?(_ text: String) {
    guard let match = text.wholeMatch(of: /([0-9]+)@([A-Za-z0-9_][A-Za-z0-9_.\-]*)/),
      let id = Int32(match.1)
    else { return nil }
    self.init(id: id, host: String(match.2))
  }

  public var description: String { "\(id)@\(host)" }

  public var isOnThisHost: Bool { host == Self.current.host }

  /// False if it may still be running. A process that nobody has waited for has no program.
  public var isKnownToHaveEnded: Bool {
    var byte: CChar = 0
    return isOnThisHost && readlink("/proc/\(id)/exe", &byte, 1) < 0 && errno == ENOENT
  }

  /// For messages.
  public var inWords: String { "process \(id)" + (isOnThisHost ? "" : " on \(host)") }
}
