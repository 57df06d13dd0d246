import ArgumentParser
import Comd
import ComdCoordinatorRuntime
import ComdWire
import CommandLineTool
import Foundation
import Measurements

struct BenchDispatch: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "dispatch",
    abstract: "The coordinator's throughput: jobs dispatched and durably stored per second.",
    discussion: """
      Runs a coordinator with its real sockets, keys and store, and worker processes that answer \
      every job at once. Measures from the creation of the first job to the commit of the last \
      result. With --rate, workers answer that many jobs per second in total, and the time from \
      a worker's report to the job that replaces it is measured: the 99th percentile, in \
      milliseconds.

      Example:
        comd-dev bench dispatch --jobs 20000 --workers 8
        comd-dev bench dispatch --jobs 20000 --workers 8 --rate 1000
      """)

  @Option(help: "Jobs to dispatch.")
  var jobs = 20_000
  @Option(help: "Worker processes.")
  var workers = 8
  @Option(help: "Jobs completed per second by all workers together (default: as many as possible).")
  var rate: Int?
  @Option(help: "Status requests per second during the measurement; a dashboard makes one.")
  var statuses = 0
  @Option(help: .hidden)
  var memberAccess: String?
  @Option(help: .hidden)
  var latencies: String?
  @OptionGroup var options: BenchOptions

  func validate() throws {
    try require("--jobs", jobs, in: 1...10_000_000)
    try require("--workers", workers, in: 1...256)
    try require("--statuses", statuses, in: 0...1000)
    if let rate { try require("--rate", rate, in: 1...100_000) }
  }

  func run() async throws {
    if let memberAccess {
      let member = try BenchWorker(AccessFile(reading: memberAccess))
      guard let rate, let latencies else { return try await member.answerAtOnce() }
      let waited = try await member.answer(every: .seconds(1) * workers / rate)
      return try JSONEncoder().encode(waited).write(to: URL(filePath: latencies))
    }
    if let rate { return try await tellLatencies(at: rate) }
    _ = try await trial(jobs: min(jobs, 1_000))
    let progress = CommandLineTool.terminal.progress(
      "bench dispatch", unit: "runs", total: options.runs)
    var rates: [Double] = []
    for run in 0..<options.runs {
      rates.append(Double(jobs) / (try await trial(jobs: jobs) / .seconds(1)))
      progress.update(run + 1)
    }
    try tell("dispatch", unit: "jobs/s", values: rates, options)
  }

  private func tellLatencies(at rate: Int) async throws {
    let progress = CommandLineTool.terminal.progress(
      "bench dispatch", unit: "runs", total: options.runs)
    var late: [Double] = []
    for run in 0..<options.runs {
      let waited = try await latencies(at: rate).sorted()
      guard !waited.isEmpty else { throw ComdError.failed("too few jobs to measure") }
      late.append(waited[waited.count * 99 / 100] * 1_000)
      progress.update(run + 1)
    }
    try tell("dispatch-p99", unit: "ms", values: late, options)
  }

  /// Seconds from each report to the job that replaces it, for all workers.
  private func latencies(at rate: Int) async throws -> [Double] {
    try await withBenchFolder { folder in
      _ = try await trial(jobs: jobs) { member in
        ["--rate", "\(rate)", "--workers", "\(workers)", "--latencies", "\(folder)/\(member)"]
      }
      return try (0..<workers).flatMap { member in
        try JSONDecoder().decode(
          [Double].self, from: Data(contentsOf: URL(filePath: "\(folder)/\(member)")))
      }
    }
  }

  private func trial(
    jobs: Int, arguments: @escaping @Sendable (_ member: Int) -> [String] = { _ in [] }
  ) async throws -> Duration {
    try await withBenchFolder { folder in
      let trial = DispatchTrial(
        jobs: jobs, workers: workerNames(workers), folder: folder,
        statusesPerSecond: statuses,
        log: makeQuietLogger("dispatch"))
      let members = BenchMembers()
      defer { members.end() }
      let taken = try await members.during {
        try await trial.run { accessFiles in
          try members.start(
            accessFiles.enumerated().map { member, access in
              ["bench", "dispatch", "--member-access", access] + arguments(member)
            })
        }
      }
      await members.allEnded()
      return taken
    }
  }
}
