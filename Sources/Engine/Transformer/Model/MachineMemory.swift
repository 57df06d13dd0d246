import Foundation

/// The bytes that this process can still allocate: the system's available memory, or the cgroup's
/// remaining limit if that is less. Nil if neither is known.
public func availableMemoryBytes() -> Int? {
  [systemAvailableBytes(), controlGroupLeftBytes()].compactMap(\.self).min()
}

/// Includes free huge pages, which large vectors use first.
private func systemAvailableBytes() -> Int? {
  let lines = text("/proc/meminfo")?.split(separator: "\n") ?? []
  func number(_ name: String) -> Int? {
    let words = lines.first { $0.hasPrefix(name + ":") }?.split(separator: " ")
    return words?.dropFirst().first.flatMap { Int($0) }
  }
  let hugeKiB = (number("HugePages_Free") ?? 0) * (number("Hugepagesize") ?? 0)
  return number("MemAvailable").map { ($0 + hugeKiB) << 10 }
}

/// For cgroup v2; the limits of parent groups also apply.
private func controlGroupLeftBytes() -> Int? {
  let own = text("/proc/self/cgroup")?.split(separator: "\n").first { $0.hasPrefix("0::") }
  guard let own else { return nil }
  var group = String(own.dropFirst(3))
  var left: Int?
  while true {
    let folder = "/sys/fs/cgroup" + group
    if let most = number(folder + "/memory.max"), let taken = number(folder + "/memory.current") {
      left = min(left ?? .max, max(0, most - taken))
    }
    guard let end = group.lastIndex(of: "/"), group != "/" else { return left }
    group = String(group[..<end])
  }
}

private func text(_ path: String) -> String? { try? String(contentsOfFile: path, encoding: .utf8) }

/// Also nil for `max`, which means no limit.
private func number(_ path: String) -> Int? {
  text(path).flatMap { Int($0.trimmingCharacters(in: .whitespacesAndNewlines)) }
}
