import ComdPlatform
import Foundation

/// Gives a folder one owner, even on a shared file system whose locks hold on one host or on none.
///
/// The owner creates the file `lock.owner` exclusively, writes its name into it, and touches it
/// every second. Others take it over once that process has ended, or has been silent for `term`.
/// Within a process, the leases of a folder share that file.
public final class FolderLease: Sendable {
  private static let fileName = "lock.owner"
  private static let renewal = 1.0
  private static let term = 30.0
  /// An old file is still watched for this long, in case the hosts' clocks disagree.
  private static let shortestWatch = 3 * renewal
  private static let attemptsMax = 3

  /// This process's files, by their real paths.
  private static let holdings = Mutex<[String: Holding]>([:])
  /// Those that this process has watched in vain, so that it waits only once.
  private static let silentRecords = Mutex<Set<Record>>([])

  private let path: String

  private struct Holding: @unchecked Sendable {
    let timer: any DispatchSourceTimer
    var leases = 0
  }

  /// What the file says. It has no owner until its creator has written to it.
  private struct Record: Hashable {
    let owner: ProcessName?
    let renewed: Date
    /// Whether it has text that comd would not write. A crash can leave zero bytes.
    let isForeign: Bool

    /// Opening a file makes NFS ask its server again.
    init?(at path: String) {
      let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
      guard descriptor >= 0 else { return nil }
      defer { close(descriptor) }
      var status = stat()
      var bytes = [UInt8](repeating: 0, count: 512)
      let count = read(descriptor, &bytes, bytes.count)
      guard count >= 0, fstat(descriptor, &status) == 0 else { return nil }
      owner = ProcessName(String(decoding: bytes.prefix(count), as: UTF8.self))
      isForeign = owner == nil && bytes.contains { $0 != 0 }
      let time = status.st_mtim
      renewed = Date(timeIntervalSince1970: Double(time.tv_sec) + Double(time.tv_nsec) / 1e9)
    }
  }

  /// The process on another host that is using a folder. It takes a second to see that it is, and
  /// up to `term` if that process has just been killed.
  public static func ownerOnOtherHost(of folder: String) -> ProcessName? {
    guard recordedOwner(of: folder)?.isOnThisHost == false else { return nil }
    return livingOwner(at: folder + "/" + fileName)
  }

  static func recordedOwner(of folder: String) -> ProcessName? {
    Record(at: folder + "/" + fileName)?.owner
  }

  private static func livingOwner(at path: String) -> ProcessName? {
    guard let first = Record(at: path), !silentRecords.withLock({ $0.contains(first) }) else {
      return nil
    }
    // A restarted container has the host name and the process id of the one before it.
    if let owner = first.owner, owner == .current || owner.isKnownToHaveEnded { return nil }
    let remaining = first.owner == nil ? 0 : min(term, term + first.renewed.timeIntervalSinceNow)
    let start = ContinuousClock.now
    var hasExplained = false
    while .now < start + .seconds(max(shortestWatch, remaining)), let record = Record(at: path) {
      if record != first, let owner = record.owner { return owner }
      if record.owner?.isKnownToHaveEnded == true { break }
      if !hasExplained, let owner = record.owner, .now > start + .seconds(shortestWatch) {
        hasExplained = true
        tell("waiting up to \(Int(term)) seconds to see whether \(owner.inWords) has ended")
      }
      usleep(50_000)
    }
    silentRecords.withLock { _ = $0.insert(first) }
    return nil
  }

  public init(folder: String) throws(FolderLockError) {
    let path = URL(filePath: folder).resolvingSymlinksInPath().path + "/" + Self.fileName
    let failure = Self.holdings.withLock { holdings -> FolderLockError? in
      do throws(FolderLockError) {
        if holdings[path] == nil {
          let descriptor = try Self.create(path)
          holdings[path] = Holding(timer: Self.renew(path, descriptor, of: folder))
        }
      } catch {
        return error
      }
      holdings[path]?.leases += 1
      return nil
    }
    if let failure { throw failure }
    self.path = path
  }

  /// Ends this process if it was suspended and has lost the lease: any further write could do harm.
  private static func renew(_ path: String, _ descriptor: Int32, of folder: String)
    -> any DispatchSourceTimer
  {
    let timer = DispatchSource.makeTimerSource(queue: DispatchQueue(label: "lease"))
    timer.setEventHandler {
      var own = stat()
      let hasExpired =
        fstat(descriptor, &own) != 0 || Double(time(nil) - own.st_mtim.tv_sec) >= term - renewal
      futimens(descriptor, nil)
      let owner = Record(at: path)?.owner
      // The other process may have ended by now.
      let isLost = owner.map { $0 != .current } ?? (hasExpired && isMissing(path, in: folder))
      guard isLost, !timer.isCancelled else { return }
      let other = owner?.inWords ?? "another process"
      tell("\(other) has taken over \(folder), so this one ends")
      _exit(1)
    }
    timer.setCancelHandler { close(descriptor) }
    timer.schedule(deadline: .now() + renewal, repeating: renewal)
    timer.activate()
    return timer
  }

  private static func tell(_ message: String) {
    try? FileHandle.standardError.write(contentsOf: Data("comd: \(message)\n".utf8))
  }

  private static func isMissing(_ path: String, in folder: String) -> Bool {
    access(folder, F_OK) == 0 && access(path, F_OK) != 0 && errno == ENOENT
  }

  private static func create(_ path: String) throws(FolderLockError) -> Int32 {
    let name = Array(ProcessName.current.description.utf8)
    for _ in 0..<attemptsMax {
      let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o644)
      if descriptor >= 0, write(descriptor, name, name.count) == name.count, fsync(descriptor) == 0
      {
        return descriptor
      }
      let code = errno
      if descriptor >= 0 {
        close(descriptor)
        unlink(path)
      }
      guard code == EEXIST else { throw .io(path: path, reason: String(cString: strerror(code))) }
      let before = Record(at: path)
      if before?.isForeign == true { throw .foreignFile(path) }
      if let owner = livingOwner(at: path) {
        throw .held(by: owner.inWords)
      }
      // Of two that take it over at once, the first finds that out at its next renewal.
      if Record(at: path) == before { unlink(path) }
    }
    throw .held(by: nil)
  }

  deinit {
    Self.holdings.withLock { [path] holdings in
      holdings[path]?.leases -= 1
      guard holdings[path]?.leases == 0 else { return }
      holdings.removeValue(forKey: path)?.timer.cancel()
      if Record(at: path)?.owner == .current { unlink(path) }
    }
  }
}
