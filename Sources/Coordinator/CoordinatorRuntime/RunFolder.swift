import Foundation

/// The paths in a run's folder; docs/data.md explains them to users.
package struct RunFolder: Sendable {
  let path: String

  package init(path: String) { self.path = path }

  package var report: String { path + "/report.json" }
  var manifest: String { path + "/manifest.json" }
  var fileDigests: String { path + "/inventory.tsv" }
  var chunks: String { path + "/pieces" }
  /// Lists of skipped records, one file for each phase.
  var skipped: String { path + "/skipped" }
  func skipped(_ phase: String) -> String { skipped + "/\(phase).json" }
  /// The running coordinator's process and endpoint, for `comd status` and similar commands.
  var presence: String { path + "/coordinator.json" }
  var tensorBoard: String { path + "/tensorboard" }
  var student: String { path + "/student" }
  func student(iteration: Int) -> String { path + "/students/\(iteration)" }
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

extension Presence {
  /// Nil if the file is missing or unreadable.
  init?(_ folder: RunFolder) {
    guard let bytes = FileManager.default.contents(atPath: folder.presence),
      let presence = try? JSONDecoder().decode(Presence.self, from: bytes)
    else { return nil }
    self = presence
  }

  func write(to folder: RunFolder) throws {
    try JSONEncoder().encode(self).write(to: URL(filePath: folder.presence), options: .atomic)
  }
}
