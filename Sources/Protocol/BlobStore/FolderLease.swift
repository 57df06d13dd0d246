import Foundation

/// Gives a folder one owner, even on a shared file system whose locks hold on one host or on none.
///
/// The owner creates the file `lock.owner` exclusively, writes its name into it, and touches it
/// every second. Others take it over once that process has ended, or has been silent for `term`.
public final class FolderLease: Sendable {
  private static let fileName = "lock.owner"
  private static let renewal = 1.0
  private static let term = 30.0
  /// Before a takeover, the file is watched for this long, in case the hosts' clocks disagree.
  private static let shortestWatch = 3 * renewal
  private static let attemptsMax = 3

  private let path: String
  private nonisolated(unsafe) let timer: any DispatchSourceTimer

  /// What the file says. It has no owner until its creator has written to it.
  private struct Record: Equatable {
    let owner: ProcessName?
    let renewed: Date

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
      let time = status.st_mtim
      renewed = Date(timeIntervalSince1970: Double(time.tv_sec) + Double(time.tv_nsec) / 1e9)
    }
  }

  /// The process on another host that is using a folder. It takes a second to see that it is, and
  /// up to `term` if that process has just been killed.
  public static func ownerOnOtherHost(of folder: String) -> ProcessName? {
    guard recordedOwner(of: folder)?.isOnThisHost == false else { return nil }
    return livingOwner(at: folder + "/" + fileName, watchingAtLeast: 0)
  }

  static func recordedOwner(of folder: String) -> ProcessName? {
    Record(at: folder + "/" + fileName)?.owner
  }

  private static func livingOwner(at path: String, watchingAtLeast shortest: Double) -> ProcessName?
  {
    guard let first = Record(at: path) else { return nil }
    // A restarted container has the host name and the process id of the one before it.
    if let owner = first.owner, owner == .current || owner.isKnownToHaveEnded { return nil }
    let remaining = min(term, term + first.renewed.timeIntervalSinceNow)
    let watch = first.owner == nil ? shortest : max(shortest, remaining)
    let deadline = ContinuousClock.now + .seconds(watch)
    while ContinuousClock.now < deadline, let record = Record(at: path) {
      if record != first, let owner = record.owner { return owner }
      if record.owner?.isKnownToHaveEnded == true { break }
      usleep(50_000)
    }
    return nil
  }

  init(folder: String) throws(FolderLockError) {
    let path = folder + "/" + Self.fileName
    let descriptor = try Self.create(path)
    self.path = path
    timer = DispatchSource.makeTimerSource(queue: DispatchQueue(label: "lease"))
    // The next owner's file is no sign of a takeover once this lease has been given up.
    timer.setEventHandler { [weak self] in
      futimens(descriptor, nil)
      guard let owner = Record(at: path)?.owner, owner != .current, self != nil else { return }
      // This process was suspended for longer than the term. Any further write could do harm.
      let message = "comd: \(owner.inWords) has taken over \(folder), so this one ends\n"
      FileHandle.standardError.write(Data(message.utf8))
      _exit(1)
    }
    timer.setCancelHandler { close(descriptor) }
    timer.schedule(deadline: .now() + Self.renewal, repeating: Self.renewal)
    timer.activate()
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
      if let owner = livingOwner(at: path, watchingAtLeast: shortestWatch) {
        throw .held(by: owner.inWords)
      }
      // Of two that take it over at once, the first finds that out at its next renewal.
      if Record(at: path) == before { unlink(path) }
    }
    throw .held(by: nil)
  }

  deinit {
    timer.cancel()
    if Record(at: path)?.owner == .current { unlink(path) }
  }
}
