import Foundation

/// Finds out that other programs, or a limit of its container, leave a worker hardly any processor
/// time. That often is why a worker is slow, and nobody else can see it.
struct ProcessorShare: Sendable {
  /// What a thread has had since its start.
  struct Times: Hashable, Sendable {
    var running = Duration.zero
    /// Ready to run, and without a processor.
    var waiting = Duration.zero
  }

  private var last: [String: Times] = [:]
  private var trouble: String?

  /// Wanted processor time after which there is a new finding.
  private static let window = Duration.seconds(2)
  /// A worker that gets less than this fraction of the time that it wants is slow for that reason.
  private static let fractionMin = 0.25

  /// - Parameter times: by thread, since their sum falls when a thread ends.
  /// - Returns: what is wrong, in words; nil if nothing is.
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
      ? "gets \(Int((fraction * 100).rounded())) % of the processor time that it could use: other "
        + "programs or a limit take the rest" : nil
    return trouble
  }

  /// The times of this process's threads, by id; none on systems that do not tell them.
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
