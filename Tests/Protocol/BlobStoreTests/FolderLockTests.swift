import Foundation
import ComdBlobStore
import TestSupport
import Testing

@Suite("The lock of a folder")
struct FolderLockTests {
  @Test("is refused while held, naming the holder, and granted after release")
  func oneHolder() throws {
    let temporary = try TemporaryFolder()
    let folder = temporary.path
    do {
      let first = try FolderLock(folder: folder)
      #expect(throws: FolderLockError.held(by: "process \(getpid())")) {
        try FolderLock(folder: folder)
      }
      withExtendedLifetime(first) {}
    }
    _ = try FolderLock(folder: folder)
    withExtendedLifetime(temporary) {}
  }

  @Test("is released even while a starting child process shares its descriptor")
  func inherited() throws {
    let temporary = try TemporaryFolder()
    let path = try #require(
      realpath(temporary.path, nil).map { pointer in
        defer { free(pointer) }
        return String(cString: pointer) + "/lock"
      })
    var copy: Int32 = -1
    do {
      let lock = try FolderLock(folder: temporary.path)
      let open = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")
      let descriptor = open.first {
        (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/fd/\($0)")) == path
      }
      copy = dup(try #require(descriptor.flatMap { Int32($0) }))
      withExtendedLifetime(lock) {}
    }
    defer { close(copy) }
    #expect(copy >= 0)
    _ = try FolderLock(folder: temporary.path)
    withExtendedLifetime(temporary) {}
  }

  @Test("leaves a user's file with the name of one of its own", arguments: ["lock", "lock.owner"])
  func foreignFile(name: String) throws {
    let temporary = try TemporaryFolder()
    let file = URL(filePath: temporary.path(name))
    try Data("notes".utf8).write(to: file)
    #expect { try FolderLock(folder: temporary.path) } throws: { "\($0)".contains("move it away") }
    #expect(try Data(contentsOf: file) == Data("notes".utf8))
    withExtendedLifetime(temporary) {}
  }

  @Test("fails with the path if the folder does not exist")
  func noFolder() {
    #expect(
      throws: FolderLockError.io(path: "/not/there/lock", reason: "No such file or directory")
    ) { try FolderLock(folder: "/not/there") }
  }
}
