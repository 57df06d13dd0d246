import ComdCoordinatorRuntime
import Foundation

/// The keys of a run's dashboard, and its URL. They are stored in a file that only the run's owner
/// can read.
public struct OperatorKey: Codable, Sendable {
  /// 64 hexadecimal digits; the same for the whole run.
  public private(set) var key: String
  /// Permits viewing only, so that a log may have it. The pages know it by its prefix.
  private var viewerKey: String?
  /// The URL of the running dashboard, including the key.
  public private(set) var address: String?
  /// The process that serves it.
  private var process: Int32?
  /// The inode of the folder in which the key was generated. A copy of the folder has another.
  private var inode: UInt64?

  private static func path(_ runFolder: String) -> String { runFolder + "/dashboard.json" }

  private static func inode(of folder: String) -> UInt64? {
    var status = stat()
    return unsafe stat(folder, &status) == 0 ? UInt64(status.st_ino) : nil
  }

  /// Loads the key, or generates one. A key that has come with a copy of the folder is not used,
  /// because whoever sent the copy knows it.
  public init(runFolder: String) throws {
    if let known = JSONDecoder().decode(Self.self, fromFile: Self.path(runFolder)),
      let inode = known.inode, inode == Self.inode(of: runFolder)
    {
      self = known
    } else {
      key = Self.randomKey()
    }
    viewerKey = viewerKey ?? "view-" + Self.randomKey().prefix(32)
    if let process, kill(process, 0) != 0 {
      self.process = nil
      address = nil
    }
  }

  private static func randomKey() -> String {
    (0..<8).map { _ in String(format: "%08x", UInt32.random(in: 0...UInt32.max)) }.joined()
  }

  /// The same URL as `address`, with the viewer key in place of the operator key.
  func forViewers(_ address: String) -> String { address.replacing(key, with: viewerKey ?? "") }

  /// Records that this process serves the dashboard at `url`.
  mutating func serve(at url: String, runFolder: String) throws {
    address = "\(url)/#key=\(key)"
    process = getpid()
    let path = Self.path(runFolder)
    try FileManager.default.createDirectory(
      atPath: runFolder, withIntermediateDirectories: true)
    inode = Self.inode(of: runFolder)
    let isWritten = FileManager.default.createFile(
      atPath: path, contents: try JSONEncoder().encode(self),
      attributes: [.posixPermissions: 0o600])
    if !isWritten { throw CocoaError(.fileWriteNoPermission, userInfo: [NSFilePathErrorKey: path]) }
  }

  /// Whether an `Authorization` header has the operator key.
  func admits(_ authorization: String?) -> Bool { Self.matches(authorization, key) }

  /// Whether it has the viewer key.
  func admitsViewer(_ authorization: String?) -> Bool {
    viewerKey.map { Self.matches(authorization, $0) } ?? false
  }

  /// Compares in constant time.
  private static func matches(_ authorization: String?, _ key: String) -> Bool {
    let wanted = Array("Bearer \(key)".utf8)
    let given = Array((authorization ?? "").utf8)
    guard wanted.count == given.count else { return false }
    return zip(wanted, given).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
  }
}
