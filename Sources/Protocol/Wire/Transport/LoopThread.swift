import Foundation

/// The thread of an event loop. Any number of tasks can wait for its end.
struct LoopThread {
  private let alive = DispatchGroup()

  /// - Parameter loop: its sockets belong to the thread from now on.
  func start(_ name: String, _ loop: @escaping () -> Void) {
    nonisolated(unsafe) let loop = loop
    alive.enter()
    let thread = Thread {
      unsafe loop()
      alive.leave()
    }
    thread.name = name
    thread.start()
  }

  func wait() async {
    await withCheckedContinuation { task in alive.notify(queue: .global()) { task.resume() } }
  }
}
