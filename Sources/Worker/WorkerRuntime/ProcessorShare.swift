import Foundation

/// Detects CPU starvation caused by other programs or by a container limit. This is a common reason
/// for a slow worker, and only the worker itself can observe it.
struct ProcessorShare: Sendable {
  /// A thread's cumulative scheduling times.
  struct Times: Hashable, Sendable {
    var running = Duration.zero
    /// Time spent runnable but waiting for a CPU.
    var waiting = Duration.zero
  }

  private var last: [String: Times] = [:]
  private var trouble: String?

  /// The measurement window, in requested CPU time.
  private static let window = Duration.seconds(2)
  /// A worker that gets less than this fraction of the CPU time it requests counts as starved.
  private static let fractionMin = 0.25

  /// - Parameter times: by thread, since their sum falls when a thread ends.
  /// - Returns: a description of the problem; nil if there is none.
  mutating func trouble(_ times: [String: Times]) -> String? {
    var (running, waiting) = (Duration.zero, Duration.zero)
    for (thread, now) in times {
      let before = last[thread] ?? Times()
      running += max(.zero, now.running - before.running)
      waiting += max(.zero, now.waiting - before.waiting)
    }
    guard running + waiting >= Self.window else { return trouble }
    last = times
    let fraction = running / (running + waiting)
    trouble =
      fraction < Self.fractionMin
      ? "gets \(Int((fraction * 100).rounded())) % of the CPU time it could use: other "
        + "programs or a CPU limit take the rest" : nil
    return trouble
  }

  /// The times of this process's threads, by id; empty on systems that do not report them.
  static func times() -> [String: Times] {
    var times: [String: Times] = [:]
    let threads = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/task")) ?? []
    for thread in threads {
      let text = FileManager.default.contents(atPath: "/proc/self/task/\(thread)/schedstat")
      let numbers = String(decoding: text ?? Data(), as: UTF8.self).split(separator: " ")
      guard numbers.count > 1, let running = Int(numbers[0]), let waiting = Int(numbers[1]) else {
        continue
      }
      times[thread] = Times(running: .nanoseconds(running), waiting: .nanoseconds(waiting))
    }
    return times
  }
}
