import Foundation

/// The number of CPUs available to this process: those in its affinity mask, capped by the cgroup
/// limit that containers and services set.
public func availableProcessors() -> Int {
  let groups = (try? String(contentsOfFile: "/proc/self/cgroup", encoding: .utf8)) ?? ""
  let status = (try? String(contentsOfFile: "/proc/self/status", encoding: .utf8)) ?? ""
  return min(
    ProcessInfo.processInfo.activeProcessorCount, affinityCount(status: status) ?? .max,
    processorLimit(groups: groups, root: "/sys/fs/cgroup") ?? .max)
}

/// The compute threads of each of several workers that share this process's CPUs: from 1 to 256,
/// the most that a thread pool has.
public func defaultThreads(workers: Int = 1) -> Int {
  min(256, max(1, availableProcessors() / workers))
}

/// The number of CPUs in the affinity mask, which `taskset`, `numactl` and Slurm set and Foundation
/// ignores. Returns nil if there is no mask.
///
/// - Parameter status: the contents of `/proc/PID/status`.
func affinityCount(status: String) -> Int? {
  let key = "Cpus_allowed:"
  let mask = status.split(separator: "\n").first { $0.hasPrefix(key) }?.dropFirst(key.count) ?? ""
  let count = mask.compactMap(\.hexDigitValue).reduce(0) { $0 + $1.nonzeroBitCount }
  return count > 0 ? count : nil
}

/// The smallest CPU limit of a cgroup and its ancestors, rounded down, at least 1. Returns nil if
/// there is no limit.
///
/// - Parameters:
///   - groups: the contents of `/proc/PID/cgroup`; only version 2 is read, the line `0::/PATH`.
///   - root: where the groups are mounted.
func processorLimit(groups: String, root: String) -> Int? {
  let path = groups.split(separator: "\n").first { $0.hasPrefix("0::/") }?.dropFirst(4) ?? ""
  var folder = root
  var limits: [Double] = []
  for part in "/\(path)".split(separator: "/", omittingEmptySubsequences: false) {
    if !part.isEmpty { folder += "/" + part }
    // "200000 100000" is the CPU quota and the period in microseconds; "max 100000" is unlimited.
    let words = (try? String(contentsOfFile: folder + "/cpu.max", encoding: .utf8)) ?? ""
    let numbers = words.split { $0.isWhitespace }.compactMap { Double($0) }
    if numbers.count == 2, numbers[1] > 0 { limits.append(numbers[0] / numbers[1]) }
  }
  return limits.min().map { max(1, Int($0)) }
}
