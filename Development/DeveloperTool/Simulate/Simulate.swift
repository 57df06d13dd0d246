import ArgumentParser
import Comd
import ComdMessages
import ComdPlatform
import ComdSharedSteps
import CommandLineTool
import Foundation
import Simulation

struct Simulate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Test the cluster's decisions under simulated faults.",
    discussion: """
      Each simulated history is determined by its seed. If a history violates one of the cluster's \
      invariants, the seed and the command that replays it are printed. Replaying a single seed \
      reduces its faults to those that cause the failure, and shows the last events.

      Example:
        comd-dev simulate --seeds 1..2000 --faults all
      """)

  @Option(help: "Seeds to simulate: A..B, both included.")
  var seeds: SeedRange
  @Option(help: "all, none, or a comma-separated list: \(faultNames).")
  var faults = "all"
  @Option(help: "A bug to plant, to check that it is found: \(bugNames).")
  var planted: String?
  @Option(help: "Histories to simulate at the same time.")
  var threads = availableProcessors()
  @OptionGroup var facts: FactOptions

  private static let faultNames = FaultSet.named.dropFirst(2).map(\.name).joined(separator: ", ")
  private static let bugNames = PlantedBug.allCases.map(\.rawValue).joined(separator: ", ")

  func validate() throws {
    try require("--threads", threads, in: 1...256)
    if FaultSet(names: faults) == nil {
      throw ValidationError("--faults takes all, none, or names from: \(Self.faultNames).")
    }
    if let planted, PlantedBug(rawValue: planted) == nil {
      throw ValidationError("--planted takes one of: \(Self.bugNames).")
    }
  }

  func run() async throws {
    guard let faultSet = FaultSet(names: faults) else { return }
    let bug = planted.flatMap { PlantedBug(rawValue: $0) }
    tellSeedOfTrap()
    let range = seeds.seeds
    let threads = threads
    let alone = seeds.seeds.count == 1
    let total = try await untilStopped { [self] in
      var total = Total()
      let progress = CommandLineTool.terminal.progress(
        "simulating", unit: "seeds", total: range.count)
      try await forEachOutcome(of: range, threads: threads, faultSet, bug) { outcome in
        total.add(outcome)
        progress.update(total.seeds)
        if !outcome.violations.isEmpty, !facts.json, !alone { tell(outcome) }
      }
      progress.finish(total.seeds)
      if alone, !facts.json, total.violations > 0,
        let shrunk = shrink(seed: range.lowerBound, faults: faultSet, bug: bug)
      {
        tell(shrunk)
      }
      return total
    }
    try conclude(total)
  }

  /// The totals of all histories.
  private struct Total: Sendable {
    var seeds = 0
    var violations = 0
    var simulatedTime = Duration.zero
    var events = 0
    var counts = SimulationCounts()
    var failures: [SimulationOutcome] = []

    mutating func add(_ outcome: SimulationOutcome) {
      seeds += 1
      violations += outcome.violations.count
      simulatedTime += outcome.simulatedTime
      events += outcome.events
      counts += outcome.counts
      if !outcome.violations.isEmpty { failures.append(outcome) }
    }

    var simulatedHours: Double { simulatedTime / .seconds(3_600) }
  }

  private struct Found: Encodable {
    struct Failure: Encodable {
      var seed: UInt64
      var violations: [String]
      var replay: String
    }
    var seeds: Int
    var faults: String
    var planted: String?
    var violations: Int
    var simulatedHours: Double
    var events: Int
    /// How often each kind of event occurred, by name.
    var reached: [String: Int]
    var failures: [Failure]
  }

  private func replay(_ outcome: SimulationOutcome) -> String {
    var command = outcome.replayCommand
    if faults != "all" { command += " --faults \(faults)" }
    if let planted { command += " --planted \(planted)" }
    return command
  }

  private func tell(_ shrunk: ShrunkHistory) {
    let outcome = shrunk.outcome
    printFact(
      "shrunk in \(shrunk.tries) tries, from \(shrunk.faultsBefore) faults to these, with joins "
        + "and the healing at the end:")
    for fault in outcome.faults { printFact("  \(fault)") }
    for line in outcome.history { printFact(line) }
    tell(outcome)
  }

  private func tell(_ outcome: SimulationOutcome) {
    for violation in outcome.violations { printFact("seed \(outcome.seed): \(violation)") }
    printFact("replay: \(replay(outcome))")
  }

  private func conclude(_ total: Total) throws {
    if facts.json {
      let failures = total.failures.sorted { $0.seed < $1.seed }.map { outcome in
        Found.Failure(
          seed: outcome.seed, violations: outcome.violations.map(\.description),
          replay: replay(outcome))
      }
      try printJSON(
        Found(
          seeds: total.seeds, faults: faults, planted: planted, violations: total.violations,
          simulatedHours: total.simulatedHours, events: total.events,
          reached: Dictionary(uniqueKeysWithValues: total.counts.named.map { ($0.name, $0.count) }),
          failures: failures))
    } else {
      printFact(
        "seeds \(total.seeds), faults \(faults), violations \(total.violations), simulated "
          + "\(short(total.simulatedHours)) hours, \(total.events) events")
      printFact(
        "reached: " + total.counts.named.map { "\($0.name) \($0.count)" }.joined(separator: ", "))
    }
    if total.violations > 0 {
      throw ComdError.failed(
        "\(total.failures.count) of \(total.seeds) histories violated an invariant")
    }
  }
}

/// Simulates the histories of the seeds, several at a time, and passes on each outcome as it
/// arrives.
private func forEachOutcome(
  of seeds: ClosedRange<UInt64>, threads: Int, _ faults: FaultSet, _ bug: PlantedBug?,
  _ body: (SimulationOutcome) -> Void
) async throws {
  try await withThrowingTaskGroup(of: SimulationOutcome.self) { group in
    var next = seeds.makeIterator()
    func start() {
      guard let seed = next.next() else { return }
      group.addTask {
        noteSeed(seed)
        return simulate(seed: seed, faults: faults, bug: bug)
      }
    }
    for _ in 0..<threads { start() }
    while let outcome = try await group.next() {
      try Task.checkCancellation()
      body(outcome)
      start()
    }
  }
}

/// An inclusive range `A..B`, or a single number.
struct SeedRange: ExpressibleByArgument, Equatable {
  var seeds: ClosedRange<UInt64>

  init?(argument: String) {
    let ends = argument.components(separatedBy: "..").map { UInt64($0) }
    switch ends.count {
    case 1:
      guard let seed = ends[0] else { return nil }
      seeds = seed...seed
    case 2:
      guard let first = ends[0], let last = ends[1], first <= last else { return nil }
      seeds = first...last
    case _: return nil
    }
  }

  var defaultValueDescription: String { "\(seeds.lowerBound)..\(seeds.upperBound)" }
}
