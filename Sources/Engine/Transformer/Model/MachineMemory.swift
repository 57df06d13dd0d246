import Foundation

/// The bytes that this process can still allocate: the system's available memory, or the cgroup's
/// remaining limit if that is less. Nil if neither is known.
public func availableMemoryBytes() -> Int? {
  let left = controlGroupLeftBytes(groups: text("/proc/self/cgroup") ?? "", root: "/sys/fs/cgroup")
  return [systemAvailableBytes(), left].compactMap(\.self).min()
}

/// Includes free huge pages, which large vectors use first.
private func systemAvailableBytes() -> Int? {
  let info = numbers("/proc/meminfo")
  let hugeKiB = (info["HugePages_Free"] ?? 0) * (info["Hugepagesize"] ?? 0)
  return info["MemAvailable"].map { ($0 + hugeKiB) << 10 }
}

/// For cgroup v2; the limits of parent groups also apply. As in `MemAvailable`, the page cache
/// counts as free, because the kernel reclaims it at the limit.
///
/// - Parameter groups: the contents of `/proc/PID/cgroup`.
func controlGroupLeftBytes(groups: String, root: String) -> Int? {
  let own = groups.split(separator: "\n").first { $0.hasPrefix("0::") }
  guard let own else { return nil }
  var group = String(own.dropFirst(3))
  var left: Int?
  while true {
    let folder = root + group
    if let most = number(folder + "/memory.max"), let taken = number(folder + "/memory.current") {
      let usage = numbers(folder + "/memory.stat")
      let cached = (usage["active_file"] ?? 0) + (usage["inactive_file"] ?? 0)
      left = min(left ?? .max, max(0, most - taken + cached))
    }
    guard let end = group.lastIndex(of: "/"), group != "/" else { return left }
    group = String(group[..<end])
  }
}

/// Reads a file whose lines start with a name and a number.
private func numbers(_ path: String) -> [Substring: Int] {
  (text(path) ?? "").split(separator: "\n").reduce(into: [:]) { numbers, line in
    let words = line.split { $0 == " " || $0 == ":" }
    if words.count > 1 { numbers[words[0]] = Int(words[1]) }
  }
}

private func text(_ path: String) -> String? { try? String(contentsOfFile: path, encoding: .utf8) }

/// Reads a file with one number. It returns nil for an unreadable file, and for `max`, which means
/// no limit.
private func number(_ path: String) -> Int? {
  text(path).flatMap { Int($0.trimmingCharacters(in: .whitespacesAndNewlines)) }
}
