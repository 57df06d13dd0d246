import ComdBlobStore
import ComdStore
package import Foundation

/// The paths in a run's folder; docs/data.md explains them to users.
package struct RunFolder: Sendable {
  package let path: String

  package init(path: String) { self.path = path }

  package var report: String { path + "/report.json" }
  package var manifest: String { path + "/manifest.json" }
  package var fileDigests: String { path + "/inventory.tsv" }
  package var chunks: String { path + "/pieces" }
  /// Lists of skipped records, one file for each phase.
  package var skipped: String { path + "/skipped" }
  package func skipped(_ phase: String) -> String { skipped + "/\(phase).json" }
  /// The running coordinator's process and endpoint, for `comd status` and similar commands.
  var presence: String { path + "/coordinator.json" }
  var tensorBoard: String { path + "/tensorboard" }
  package var student: String { path + "/student" }
  package func student(iteration: Int) -> String { path + "/students/\(iteration)" }
}

/// Shows other processes that a run is at work, although its coordinator does not listen yet.
///
/// It is a lock on the run's folder itself, which no crash can leave behind. Other hosts may not
/// see that lock, so it also has the folder's lease.
package final class StartingMark {
  private let descriptor: Int32
  private var lease: FolderLease?

  package init(on folder: String) throws {
    lease = try leasing(folder)
    descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    flock(descriptor, LOCK_EX | LOCK_NB)
  }

  package func remove() {
    // A child process that is being started may share the descriptor.
    flock(descriptor, LOCK_UN)
    close(descriptor)
    lease = nil
  }

  static func isSet(on folder: String) -> Bool {
    let descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    defer { close(descriptor) }
    return flock(descriptor, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK
  }
}

/// The content of `coordinator.json`, which exists while a coordinator is running, and after it has
/// ended with an error.
struct Presence: Codable, Sendable {
  var pid: Int32
  var control: String
  var keys: String
  /// Why the run failed.
  var failure: String?
}

extension JSONDecoder {
  /// Nil if the file is missing or unreadable.
  package func decode<Value: Decodable>(_ type: Value.Type, fromFile path: String) -> Value? {
    FileManager.default.contents(atPath: path).flatMap { try? decode(type, from: $0) }
  }
}

extension JSONEncoder {
  /// Replaces the file atomically.
  package func write(_ value: some Encodable, toFile path: String) throws {
    try encode(value).write(to: URL(filePath: path), options: .atomic)
  }
}

/// The name of a file without its folder.
package func lastPart(of path: String) -> String { URL(filePath: path).lastPathComponent }
