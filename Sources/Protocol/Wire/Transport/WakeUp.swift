import CComdZeroMQ
import ComdPlatform
import Glibc

/// Wakes a socket's thread out of its poll; any thread may call it.
final class WakeUp: Sendable {
  let descriptor: Int32
  private let sleeper = Mutex<pthread_t?>(nil)

  init() throws(TransportError) {
    descriptor = eventfd(0, Int32(EFD_NONBLOCK | EFD_CLOEXEC))
    guard descriptor >= 0 else {
      throw .system(call: "eventfd", reason: lastReason())
    }
  }

  deinit { _ = Glibc.close(descriptor) }

  /// Registers the calling thread as the one that is woken.
  func adoptThread() { sleeper.withLock { $0 = pthread_self() } }

  var isOnItsThread: Bool {
    sleeper.withLock { $0.map { pthread_equal($0, pthread_self()) != 0 } ?? false }
  }

  func signal() { _ = eventfd_write(descriptor, 1) }

  func drain() {
    var count: eventfd_t = 0
    _ = unsafe eventfd_read(descriptor, &count)
  }
}
