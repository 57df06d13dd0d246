import Foundation
import ComdBlobStore

extension RunStore {
  /// Copies a run to a new folder, even while a coordinator is working on it.
  ///
  /// The copy is consistent, and the run can be resumed from it. The database is copied first: all
  /// blobs it refers to were complete by then, and `CopyLock` prevents their removal. On a file
  /// system without locks, only a run that is not in use can be copied.
  ///
  /// - Parameters:
  ///   - target: must not exist; appears once the copy is complete and durable.
  ///   - onProgress: called with the number of files copied and their total.
  package static func backup(
    of folder: String, to target: String, format: DatabaseFormat,
    onProgress: (Int, Int) -> Void = { _, _ in }
  ) throws(StoreError) {
    let files = FileManager.default
    guard files.fileExists(atPath: folder + "/run.sqlite") else {
      throw .io(path: folder, reason: "there is no run in it")
    }
    try checkFolder(folder, format: format)
    try requireNoOwnerOnOtherHost(folder)
    let lock = CopyLock(folder: folder, alone: false)
    let lease = lock?.isEffective == false ? try leaseForBackup(of: folder) : nil
    defer { withExtendedLifetime((lock, lease)) {} }
    // The user has to remove an interrupted copy: it is indistinguishable from a folder of their
    // own.
    let partial = target + ".incomplete"
    for path in [target, partial] where files.fileExists(atPath: path) {
      throw .blob(.taken(path: path))
    }
    try naming(target) { try makeFolder(partial) }
    // Does nothing once the folder has its final name.
    defer { try? files.removeItem(atPath: partial) }
    try naming(folder + "/run.sqlite") {
      try Database.reading(folder + "/run.sqlite") {
        try $0.copy(to: Database(partial + "/run.sqlite"))
      }
    }
    try naming(target) {
      let names = try files.subpathsOfDirectory(atPath: folder).filter(isKept).sorted()
      for (count, name) in names.enumerated() {
        try copy(folder + "/" + name, to: partial + "/" + name)
        onProgress(count + 1, names.count)
      }
      // Make contents and names durable before the folder gets its final name; Linux's `sync`
      // waits.
      sync()
      try files.moveItem(atPath: partial, toPath: target)
    }
  }
}

private func leaseForBackup(of folder: String) throws(StoreError) -> FolderLease {
  do {
    return try leasing(folder)
  } catch {
    guard case .locked = error else { throw error }
    throw .io(
      path: folder,
      reason: "its file system has no locks, so the live run could delete a checkpoint before it "
        + "has been copied. Stop the run, back it up, and resume it")
  }
}

/// Whether a backup includes this file. The folder may also contain the user's own files.
private func isKept(_ name: String) -> Bool {
  RunEntries.isBackedUp(String(name.prefix { $0 != "/" }))
    && !name.hasPrefix("blobs/uploads") && !name.hasPrefix("blobs/incoming")
    && !name.hasSuffix(".partial")
}

private func copy(_ path: String, to target: String) throws {
  let files = FileManager.default
  var isFolder: ObjCBool = false
  // A listed file may be gone: reports are written to temporary files, which are then renamed.
  guard files.fileExists(atPath: path, isDirectory: &isFolder) else { return }
  // A link to a folder is copied as a link.
  if isFolder.boolValue, (try? files.destinationOfSymbolicLink(atPath: path)) == nil {
    return try makeFolder(target)
  }
  // Opening a pipe would block.
  let type = try? files.attributesOfItem(atPath: path)[.type] as? FileAttributeType
  guard type == .typeRegular || type == .typeSymbolicLink else { return }
  try makeFolder((target as NSString).deletingLastPathComponent)
  do {
    try files.copyItem(atPath: path, toPath: target)
  } catch CocoaError.fileReadNoSuchFile, CocoaError.fileNoSuchFile {
    return
  }
}
