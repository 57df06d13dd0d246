import ComdBlobStore
import Foundation

/// The file into which one download writes. No other appends to it, even where locks do not work.
///
/// It is named `BLOB.incomplete.PROCESS+RANDOM` while it is in use, and then `BLOB.incomplete`.
struct PartialDownload {
  /// After this long without a new byte, the process of another host counts as killed.
  private static let silenceMax: TimeInterval = 600

  let path: String
  private let blob: String

  /// Takes over an interrupted download by renaming it, which only one process can do.
  init(claiming blob: String) {
    self.blob = blob
    path = "\(blob).incomplete.\(ProcessName.current)+\(UInt32.random(in: 0 ... .max))"
    for other in Self.abandoned(for: blob) {
      // Another user's download cannot be continued.
      let isWritable = unsafe access(other, W_OK) == 0
      if isWritable, unsafe rename(other, path) == 0 { return }
      if !isWritable { unsafe unlink(other) }
    }
  }

  /// Leaves the file to a later download, unless it has been moved.
  func abandon() { unsafe rename(path, blob + ".incomplete") }

  /// The files of a blob's interrupted downloads.
  static func abandoned(for blob: String) -> [String] {
    let files = FileManager.default
    let folder = URL(filePath: blob).deletingLastPathComponent().path
    let prefix = URL(filePath: blob).lastPathComponent + ".incomplete"
    let names = (try? files.contentsOfDirectory(atPath: folder)) ?? []
    return names.sorted().filter { name in
      guard name.hasPrefix(prefix + ".") else { return name == prefix }
      let owner = ProcessName(String(name.dropFirst(prefix.count + 1).prefix { $0 != "+" }))
      // Unlike the time of the last write, that of the last change includes a claim.
      var status = stat()
      guard unsafe lstat("\(folder)/\(name)", &status) == 0 else { return false }
      let silence = Date().timeIntervalSince1970 - Double(status.st_ctim.tv_sec)
      return owner?.isKnownToHaveEnded == true || silence > silenceMax
    }.map { "\(folder)/\($0)" }
  }
}
