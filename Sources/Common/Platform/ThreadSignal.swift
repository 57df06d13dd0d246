import Glibc

/// Wakes a waiting thread. Waiting can have a timeout, which uses the monotonic clock.
///
/// On Linux, `DispatchSemaphore` uses the wall clock: if that is set back by an hour, a timeout of
/// half a second takes an hour longer. If no thread is waiting, the next `wait` returns at once.
public final class ThreadSignal: Sendable {
  /// The two ends of a pipe; `poll` reports when it contains data.
  private let out: Int32
  private let into: Int32

  public init() {
    var ends: [Int32] = [-1, -1]
    precondition(pipe(&ends) == 0, "out of file descriptors for a ThreadSignal")
    out = ends[0]
    into = ends[1]
    for end in ends {
      _ = fcntl(end, F_SETFD, FD_CLOEXEC)
      _ = fcntl(end, F_SETFL, O_NONBLOCK)
    }
  }

  deinit {
    close(out)
    close(into)
  }

  /// Fails when the pipe is full, which is harmless: the thread will wake anyway.
  public func ring() { _ = write(into, [1], 1) }

  /// Waits for `ring`, or for the timeout `time` (rounded up to milliseconds) if it is not nil.
  public func wait(for time: Duration? = nil) {
    var polled = pollfd(fd: out, events: Int16(POLLIN), revents: 0)
    let milliseconds = time.map { Int32(clamping: Int(($0 / .milliseconds(1)).rounded(.up))) }
    poll(&polled, 1, milliseconds ?? -1)
    var rung = [UInt8](repeating: 0, count: 64)
    while read(out, &rung, rung.count) == rung.count {}
  }
}
