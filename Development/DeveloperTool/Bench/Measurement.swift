import ArgumentParser
import Comd
import ComdBasics
import ComdKernels
import ComdSharedSteps
import CommandLineTool
import Foundation

struct BenchOptions: ParsableArguments {
  @OptionGroup var computing: ComputeOptions
  @Option(help: "Timed runs, after a warm-up run.")
  var runs = 5
  @OptionGroup var facts: FactOptions

  func validate() throws { try require("--runs", runs, in: 1...1_000) }
}

/// The result of one benchmark; `value` is the median.
struct Measurement: Encodable {
  var bench: String
  var value: Double
  var unit: String
  var low: Double
  var high: Double
  var runs: Int
  var threads: Int
  var precision: String
  var gflops: Double
  /// The peak GFLOP/s of all threads in this precision, measured in this process.
  var peakGflops: Double
  /// `gflops` divided by `peakGflops`.
  var share: Double
  var peakMemoryBytes: Int64
  /// The throughput excluding prefill, if `value` includes it.
  var generating: Double?
  var generatingLow: Double?
  var generatingHigh: Double?
  /// The latency per unit, where relevant.
  var milliseconds: Double?
  /// The mean cosine similarity of the output to that in f32, where it is measured.
  var cosine: Double?

  var text: String {
    let without = generating.map { ", \(short($0)) without prompts" } ?? ""
    let each = milliseconds.map { ", \(short($0)) ms each" } ?? ""
    let percent = Int((share * 100).rounded())
    let speed =
      gflops > 0 ? ", \(short(gflops)) GFLOP/s, \(percent) % of \(short(peakGflops))" : ""
    return "\(bench): \(short(value)) \(unit) (\(short(low)) to \(short(high)), \(runs) runs, "
      + "\(threads) threads, \(precision))\(without)\(each)\(speed), "
      + "peak memory \(peakMemoryBytes >> 20) MiB"
      + (cosine.map { String(format: ", cosine %.5f", $0) } ?? "")
  }
}

/// Times `work` after a warm-up run, and prints the rates.
///
/// - Parameters:
///   - amount: units in one run, such as tokens.
///   - operations: floating-point operations in one run, computed from the shapes.
func measure(
  _ bench: String, unit: String, amount: Double, operations: Double, _ options: BenchOptions,
  _ work: () throws -> Void
) throws {
  try work()
  let progress = CommandLineTool.terminal.progress(
    "bench \(bench)", unit: "runs", total: options.runs)
  var rates: [Double] = []
  for run in 0..<options.runs {
    let elapsed = try ContinuousClock().measure(work)
    rates.append(amount / (elapsed / .seconds(1)))
    progress.update(run + 1)
  }
  try tell(bench, unit: unit, values: rates, operations: operations / amount, options)
}

/// Calls `work` with a new folder, which is removed afterwards.
func withBenchFolder<Result>(_ work: (String) async throws -> Result) async throws -> Result {
  let folder = FileManager.default.temporaryDirectory
    .appendingPathComponent("comd-bench-\(UUID().uuidString)").path
  defer { try? FileManager.default.removeItem(atPath: folder) }
  try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
  return try await work(folder)
}

/// Prints the median, the minimum and the maximum.
///
/// - Parameters:
///   - generating: the same rates excluding prefill, if both are measured.
///   - operations: floating-point operations per unit; 0 to omit GFLOP/s.
///   - isWaitedFor: whether to also print the latency per unit.
///   - amend: changes the measurement before it is printed.
func tell(
  _ bench: String, unit: String, values: [Double], generating: [Double] = [],
  operations: Double = 0, isWaitedFor: Bool = false, _ options: BenchOptions,
  amend: (inout Measurement) -> Void = { _ in }
) throws {
  let sorted = values.sorted()
  let value = median(ofSorted: sorted)
  let apart = generating.sorted()
  let threads = options.computing.threads
  let gflops = value * operations / 1e9
  let peak =
    operations > 0 ? peakGigaflops(options.computing.precision) * Double(threads) : 0
  var measurement = Measurement(
    bench: bench, value: value, unit: unit, low: sorted.first ?? 0, high: sorted.last ?? 0,
    runs: values.count, threads: threads, precision: options.computing.precision.rawValue,
    gflops: gflops, peakGflops: peak, share: peak > 0 ? gflops / peak : 0,
    peakMemoryBytes: peakMemoryBytes(),
    generating: apart.isEmpty ? nil : median(ofSorted: apart), generatingLow: apart.first,
    generatingHigh: apart.last, milliseconds: isWaitedFor ? 1000 / value : nil)
  amend(&measurement)
  if options.facts.json {
    try printJSON(measurement)
  } else {
    printFact(measurement.text)
  }
}

/// The middle value, or the mean of the two in the middle; 0 without values.
func median(ofSorted values: [Double]) -> Double {
  if values.isEmpty { return 0 }
  let middle = values.count / 2
  return values.count % 2 == 1 ? values[middle] : (values[middle - 1] + values[middle]) / 2
}

/// The peak memory of this process; 0 if the system does not report it.
func peakMemoryBytes() -> Int64 { memoryBytes("VmHWM") }

/// The current memory of this process; 0 if the system does not report it.
func residentMemoryBytes() -> Int64 { memoryBytes("VmRSS") }

private func memoryBytes(_ name: String) -> Int64 {
  let status = (try? String(contentsOfFile: "/proc/self/status", encoding: .utf8)) ?? ""
  let line = status.split(separator: "\n").first { $0.hasPrefix(name + ":") }
  let kibibytes = line?.split(whereSeparator: \.isWhitespace).dropFirst().first
  return kibibytes.flatMap { Int64($0) }.map { $0 << 10 } ?? 0
}
