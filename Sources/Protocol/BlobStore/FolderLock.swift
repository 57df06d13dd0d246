import ComdPlatform
import Foundation

/// Why a folder could not be locked.
public enum FolderLockError: Error, Hashable, Sendable {
  /// Another process holds the lock: `ProcessName.inWords`, or nil when unknown.
  case held(by: String?)
  case io(path: String, reason: String)

  static func foreignFile(_ path: String) -> Self {
    .io(path: path, reason: "already exists and would be overwritten: move it away")
  }
}

/// Locks a folder for this process. The kernel releases the lock when the process ends, even by a
/// crash. The file `lock` in the folder contains the holder's process id.
///
/// A shared file system may have no such locks, or only within a host, so it also has a lease.
public final class FolderLock: Sendable {
  private let descriptor: Int32
  private let lease = Mutex<FolderLease?>(nil)

  public init(folder: String) throws(FolderLockError) {
    let path = folder + "/lock"
    let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
    guard descriptor >= 0 else {
      throw .io(path: path, reason: String(cString: strerror(errno)))
    }
    // If this initializer throws from here on, `deinit` closes the file.
    self.descriptor = descriptor
    if flock(descriptor, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK {
      throw .held(by: FolderLease.recordedOwner(of: folder)?.inWords)
    }
    // A killed process leaves its id behind; any other content means that this is a user's file.
    let before = FileManager.default.contents(atPath: path) ?? Data()
    guard before.allSatisfy({ $0 == UInt8(ascii: "\n") || (0x30...0x39).contains($0) }) else {
      throw .foreignFile(path)
    }
    let acquired = try FolderLease(folder: folder)
    lease.withLock { $0 = acquired }
    let words = Array("\(getpid())\n".utf8)
    guard ftruncate(descriptor, 0) == 0, write(descriptor, words, words.count) == words.count else {
      throw .io(path: path, reason: String(cString: strerror(errno)))
    }
  }

  deinit {
    lease.withLock { $0 = nil }
    // Closing alone is not enough: a child process that is being started shares the descriptor
    // until it executes its own program.
    flock(descriptor, LOCK_UN)
    close(descriptor)
  }
}
