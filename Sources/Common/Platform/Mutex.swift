// The standard library's `Mutex`, except under ThreadSanitizer, which instruments only its fast
// path and reports a false race whenever two threads contend for it.

#if THREAD_SANITIZER
  import Foundation

  /// A value that one thread at a time can access, behind a lock that ThreadSanitizer understands.
  public final class Mutex<Value: ~Copyable>: @unchecked Sendable {
    private let lock = NSLock()
    private var value: Value

    public init(_ value: consuming sending Value) { self.value = value }

    public func withLock<R: ~Copyable, E: Error>(_ body: (inout Value) throws(E) -> R) throws(E)
      -> R
    {
      lock.lock()
      defer { lock.unlock() }
      return try body(&value)
    }
  }
#else
  @_exported public import Synchronization
#endif
