import Foundation

/// The names that comd uses in a run's folder, which may also contain the user's own files.
///
/// The folder may come from someone else. A link under one of these names would make a command read
/// or overwrite a file elsewhere, and a pipe would block it. Both are refused when the folder is
/// opened, so the code that reads and writes these files need not look out for them. A new
/// top-level name has to be added here; everything below a listed folder is covered.
enum RunEntries {
  /// What the coordinator writes, besides `run.sqlite`.
  private static let results = [
    "blobs", "pieces", "skipped", "inventory.tsv", "manifest.json", "report.json", "report.html",
    "dashboard.json", "student", "students", "tensorboard", "coordinator.log", "coordinator.log.1",
    "trained-images",
  ]

  /// What belongs to running processes.
  private static let transient = [
    "run.sqlite-wal", "run.sqlite-shm", "coordinator.json", "pids.json", "workers",
    "student.new",
  ]

  /// What must not exist when a run is created. It would overwrite these, or take another run's
  /// answers and review for its own.
  static let reserved = results + transient + ["label"]

  /// Patterns for what is created before the run, by `comd init` or from its options, or after it,
  /// by `comd label` and `comd review`.
  private static let ofOtherCommands = [
    "keys", "cluster.yaml", "questions.json", "schema-*", "label", "review.csv",
    "review-labels.jsonl",
    // Those of 3.0, which a migration reads.
    "review.json", "recent-answers.json",
  ]

  private static let remaining = [
    "run.sqlite", "run.sqlite-journal", "run.sqlite.v*.bak*", "lock", "lock.owner", "model.new",
    "preview.html",
  ]

  /// Patterns for the folders whose entries are not checked.
  ///
  /// Content-addressed files may be millions. They are never modified in place, and are verified
  /// before they are used. A worker's models are links to such files, and an external trainer may
  /// leave links of its own.
  private static let uncheckedFolders = [
    "blobs/??", "workers/shared/??", "workers/*/blobs/??", "workers/*/features",
    "workers/*/models/*", "workers/*/tunings/*/out", "workers/*/tunings/*/checkpoints",
  ]

  /// Patterns for the folders whose files may have hard links, because they are only ever replaced.
  private static let modelFolders = ["student", "students"]

  /// Whether a backup includes this top-level entry. The Python module writes `dataset`.
  static func isBackedUp(_ name: String) -> Bool {
    matches(name, results + ofOtherCommands + ["dataset"])
  }

  /// Checks that comd's entries of a folder are regular files and folders. A missing folder passes.
  ///
  /// - Throws: `StoreError.notPlainFile`.
  static func requirePlainFiles(in folder: String) throws(StoreError) {
    let patterns = results + transient + ofOtherCommands + remaining
    for name in try entries(of: folder) where matches(name, patterns) {
      try check(name, in: folder, allowsHardLinks: matches(name, modelFolders))
    }
  }

  /// - Parameter name: relative to the run's folder.
  private static func check(_ name: String, in folder: String, allowsHardLinks: Bool)
    throws(StoreError)
  {
    let path = folder + "/" + name
    var status = stat()
    // A run that is in progress may have removed it since it was listed.
    guard lstat(path, &status) == 0 else { return }
    switch status.st_mode & S_IFMT {
    case S_IFREG:
      if status.st_nlink > 1, !allowsHardLinks { throw .notPlainFile(path: path, .hardLink) }
    case S_IFDIR:
      if matches(name, uncheckedFolders) { return }
      for entry in try entries(of: path) {
        try check(name + "/" + entry, in: folder, allowsHardLinks: allowsHardLinks)
      }
    case S_IFLNK:
      // The run itself links the best iteration to the saved student.
      let target = try? FileManager.default.destinationOfSymbolicLink(atPath: path)
      if matches(name, ["students/*"]), target == "../student" { return }
      throw .notPlainFile(path: path, .symbolicLink)
    default:
      throw .notPlainFile(path: path, .special)
    }
  }

  /// A folder that can be entered, but not listed, is an error: it could hide a link.
  private static func entries(of folder: String) throws(StoreError) -> [String] {
    if let names = try? FileManager.default.contentsOfDirectory(atPath: folder) {
      return names.sorted()
    }
    guard access(folder + "/.", X_OK) == 0, access(folder, R_OK) != 0, errno == EACCES else {
      return []
    }
    throw .io(path: folder, reason: "its files cannot be listed; make it readable")
  }

  private static func matches(_ name: String, _ patterns: [String]) -> Bool {
    patterns.contains { fnmatch($0, name, FNM_PATHNAME) == 0 }
  }
}
