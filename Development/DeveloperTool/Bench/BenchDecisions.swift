import ArgumentParser
import Comd
import ComdSharedSteps
import CommandLineTool
import Foundation
import Simulation

struct BenchDecisions: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "decisions",
    abstract: "CPU time per job and memory of the coordinator's decisions.",
    discussion: """
      Runs the coordinator's real state machine with simulated workers, each of which does two \
      jobs per second, without sockets or disk. Memory is the peak, less what the process used \
      before.

      Example:
        comd-dev bench decisions --workers 1000 --jobs 200000
      """)

  @Option(help: "Workers.")
  var workers = 1_000
  @Option(help: "Jobs to process.")
  var jobs = 100_000
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try require("--workers", workers, in: 1...100_000)
    try require("--jobs", jobs, in: 1...100_000_000)
  }

  private struct Row: Encodable {
    var workers: Int
    var jobs: Int
    var microsecondsPerJob: Double
    var beginSeconds: Double
    var memoryBytes: Int
  }

  func run() throws {
    let before = Int(residentMemoryBytes())
    var trial = DecisionTrial(workers: workers, jobs: jobs)
    let clock = ContinuousClock()
    let begin = clock.measure { trial.begin() }
    let progress = CommandLineTool.terminal.progress("bench decisions", unit: "jobs", total: jobs)
    // Fill the queues first.
    trial.beat()
    let first = trial.done
    let begun = clock.now
    while !trial.isOver {
      trial.beat()
      progress.update(min(jobs, trial.done))
    }
    let taken = (clock.now - begun) / .seconds(1)
    let row = Row(
      workers: workers, jobs: trial.done - first,
      microsecondsPerJob: taken * 1e6 / Double(max(1, trial.done - first)),
      beginSeconds: begin / .seconds(1), memoryBytes: Int(peakMemoryBytes()) - before)
    if facts.json { return try printJSON(row) }
    printFact(
      "decisions: \(workers) workers, \(jobs) jobs: \(short(row.microsecondsPerJob)) µs per job, "
        + "\(row.memoryBytes >> 20) MiB, \(short(row.beginSeconds)) s to the first jobs")
  }
}
