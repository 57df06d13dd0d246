import CComdSQLite
public import ComdBlobStore
public import ComdMessages

/// Why a store operation failed. The cause is external, never a bug.
public enum StoreError: Error, Hashable, Sendable {
  /// What an entry of a run's folder is, if it is not a regular file or a folder of its own.
  public enum EntryKind: String, Sendable {
    case symbolicLink = "a symbolic link"
    case hardLink = "a hard link"
    case special = "a pipe, socket or device"
  }

  /// Another process has locked the run's folder.
  case locked(folder: String, holder: String?)
  /// SQLite's WAL needs all of its readers on the writer's host.
  case onOtherHost(folder: String, owner: ProcessName)
  /// A later release has written the run or the ledger.
  case newerFormat(path: String)
  /// No migration starts at this format.
  case unknownFormat(path: String, format: Int)
  /// An entry of a run's folder could lead to a file elsewhere, or block.
  case notPlainFile(path: String, EntryKind)
  case corrupt(path: String, reason: String)
  case diskFull(path: String)
  case io(path: String, reason: String)
  /// The result that a job should reuse is not in the store.
  case missingResult(JobID, address: Digest)
  case blob(BlobError)
  /// Another run's results were computed with a different kernel set.
  case otherKernelSet(folder: String, theirs: String, own: String)
}

extension StoreError: CustomStringConvertible {
  public var description: String {
    switch self {
    case .locked(let folder, let holder):
      "\(folder) is in use by \(holder ?? "another process"); stop it or choose another folder"
    case .onOtherHost(let folder, let owner):
      "the run in \(folder) is in use by \(owner.inWords), and cannot be opened from another host. "
        + "Give this command there, such as through `ssh \(owner.host)`, or after the run"
    case .newerFormat(let path):
      "\(path) was written by a newer version of comd, and is left unchanged; use that version"
    case .unknownFormat(let path, let format):
      "\(path) has format \(format), which is not that of comd 3.0 or a later release, and is left "
        + "unchanged. Use the version that wrote it, or choose another place for a new one"
    case .notPlainFile(let path, let kind):
      "\(path) is \(kind.rawValue). comd uses only regular files and folders in a run, so that "
        + "it cannot read or overwrite other files: delete it or, if you have made it yourself, "
        + "replace it with a copy"
    case .corrupt(let path, let reason):
      "\(path) is corrupt (\(reason)); restore it from a backup, or start in a new folder"
    case .diskFull(let path): "\(path): no space left on the device; free up space and rerun"
    case .io(let path, let reason): "\(path): \(reason)"
    case .missingResult(let job, let address):
      "\(job): cached result \(address) is missing from the store"
    case .blob(let error): error.description
    case .otherKernelSet(let folder, let theirs, let own):
      "the results of \(folder) were computed with the kernel set \(theirs), this run's with "
        + "\(own); they cannot be mixed: omit --results-from"
    }
  }
}

/// Runs `body` and converts its errors into `StoreError`s that name the file.
package func naming<Value>(
  _ path: String, _ body: () throws -> Value
) throws(StoreError) -> Value {
  do {
    return try body()
  } catch let error as StoreError {
    throw error
  } catch let error as BlobError {
    throw .blob(error)
  } catch let error as DatabaseError {
    switch error.status {
    case SQLITE_FULL: throw .diskFull(path: path)
    case SQLITE_CORRUPT, SQLITE_NOTADB: throw .corrupt(path: path, reason: error.reason)
    case SQLITE_BUSY, SQLITE_LOCKED: throw .locked(folder: path, holder: nil)
    default: throw .io(path: path, reason: error.reason)
    }
  } catch {
    throw .io(path: path, reason: "\(error)")
  }
}

/// - Throws: `StoreError.onOtherHost`.
package func requireNoOwnerOnOtherHost(_ folder: String) throws(StoreError) {
  guard let owner = FolderLease.ownerOnOtherHost(of: folder) else { return }
  throw .onOtherHost(folder: folder, owner: owner)
}

/// Locks a run's folder for this process.
func holding(_ folder: String) throws(StoreError) -> FolderLock {
  do { return try FolderLock(folder: folder) } catch { throw StoreError(error, of: folder) }
}

/// Keeps a run's folder for this process, also while its store is closed.
package func leasing(_ folder: String) throws(StoreError) -> FolderLease {
  do { return try FolderLease(folder: folder) } catch { throw StoreError(error, of: folder) }
}

extension StoreError {
  fileprivate init(_ error: FolderLockError, of folder: String) {
    switch error {
    case .held(let holder): self = .locked(folder: folder, holder: holder)
    case .io(let path, let reason): self = .io(path: path, reason: reason)
    }
  }
}
