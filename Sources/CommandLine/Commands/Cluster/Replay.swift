import ArgumentParser
import Comd
import CoordinatorCore
import CoordinatorRuntime
import Foundation
import RecipeFiles
import Settings

struct Replay: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Replay a run's event log to inspect its state at an earlier time.",
    discussion: """
      Replays the journal deterministically from its start, and checks each decision against the \
      recorded one. Prints the events in the time window, and the output of `comd status` and \
      `comd explain` at its end. The run is not modified and may still be running.

      Example:
        comd replay runs/first --from 03:30 --to 03:40 --explain "job 17"
      """)

  @Argument(help: ArgumentHelp("The run folder.", valueName: "run"), completion: .directory)
  var folder: String
  @Option(
    help: """
      The beginning of the window: 14:05, "2026-11-29 14:05", or +90m since the run's start \
      (default: the start).
      """)
  var from: PastTime?
  @Option(help: "The end of the window, in the same forms (default: the end of the journal).")
  var to: PastTime?
  @Option(help: "What to explain at the end of the window: \"job 17\", \"worker w2\", phase.")
  var explain: String?
  @OptionGroup var facts: FactOptions

  /// Replays the run, prints the window, and fails if the replay differs from the run.
  func run() async throws {
    let run = try RunReplay(runFolder: folder, recipes: recipeTypes)
    let window = try window(of: run)
    let told = try await untilStopped {
      var happenings: [StatusReport.Happening] = []
      let progress = terminal.progress("replaying", unit: "batches", total: nil)
      let replayed = try run.run(
        until: window.upperBound,
        onHappening: { happening in
          guard happening.at >= window.lowerBound.timeIntervalSince1970 else { return }
          if facts.json {
            happenings.append(happening)
          } else {
            printFact("\(written(Date(timeIntervalSince1970: happening.at)))  \(happening.what)")
          }
        },
        onProgress: { done, total in
          try Task.checkCancellation()
          progress.update(done, of: total)
        })
      return Told(
        at: written(replayed.time), events: replayed.events, comparisons: replayed.comparisons,
        differs: replayed.difference, happenings: happenings, status: replayed.status,
        explanation: replayed.explain(explain))
    }
    if facts.json { try printJSON(told) } else { tell(told) }
    if let differs = told.differs { throw ComdError.failed(differs) }
  }

  private func window(of run: RunReplay) throws -> ClosedRange<Date> {
    let first = try from.map { try $0.date(in: run.begins...run.ends, "--from") } ?? run.begins
    // The journal of a run in progress is replayed up to its current end.
    let last = try to.map { try $0.date(in: run.begins...run.ends, "--to") } ?? .distantFuture
    guard first <= last else {
      throw ValidationError("--from \(written(first)) is after --to \(written(last)).")
    }
    return first...last
  }

  private func tell(_ told: Told) {
    printFact("")
    printFact(
      "at \(told.at), after \(told.events) events; \(told.comparisons) comparisons with the run, "
        + (told.differs == nil ? "all equal" : "then it differs"))
    if let status = told.status {
      for line in statusPage(status, rows: .max) { printFact(line) }
    }
    printFact("")
    printFact(told.explanation)
  }

  /// The output of `--json`.
  private struct Told: Encodable, Sendable {
    var at: String
    var events: Int64
    var comparisons: Int
    var differs: String?
    var happenings: [StatusReport.Happening]
    var status: StatusReport?
    var explanation: String
  }
}

/// A point in a run's history, as given on the command line.
enum PastTime: ExpressibleByArgument, Equatable {
  /// Seconds since the run's start.
  case after(Double)
  /// On the last day of the run that includes this time.
  case timeOfDay(hour: Int, minute: Int, second: Int)
  case date(Date)

  init?(argument: String) {
    let text = argument.trimmingCharacters(in: .whitespaces)
    if text.hasPrefix("+") {
      guard let time = Duration(written: String(text.dropFirst())) else { return nil }
      self = .after(time / .seconds(1))
      return
    }
    let parts = text.split(separator: ":").map { Int($0) }
    if parts.count == 2 || parts.count == 3, !text.contains(" "), !parts.contains(nil) {
      let numbers = parts.compactMap(\.self) + [0]
      guard (0..<24).contains(numbers[0]), (0..<60).contains(numbers[1]),
        (0..<60).contains(numbers[2])
      else { return nil }
      self = .timeOfDay(hour: numbers[0], minute: numbers[1], second: numbers[2])
      return
    }
    let formatter = DateFormatter()
    formatter.locale = Locale(identifier: "en_US_POSIX")
    formatter.isLenient = false
    for format in ["yyyy-MM-dd HH:mm", "yyyy-MM-dd HH:mm:ss"] {
      formatter.dateFormat = format
      if let date = formatter.date(from: text) {
        self = .date(date)
        return
      }
    }
    return nil
  }

  /// - Throws: `ValidationError` for a time before the run.
  func date(in run: ClosedRange<Date>, _ option: String) throws -> Date {
    let found: Date
    switch self {
    case .after(let seconds): found = run.lowerBound.addingTimeInterval(seconds)
    case .date(let date): found = date
    case .timeOfDay(let hour, let minute, let second):
      found = latest(hour, minute, second, before: run.upperBound)
    }
    guard found >= run.lowerBound.addingTimeInterval(-60) else {
      throw ValidationError(
        "\(option): \(written(found)) is before the run, which is recorded from "
          + "\(written(run.lowerBound)) to \(written(run.upperBound)).")
    }
    return found
  }

  private func latest(_ hour: Int, _ minute: Int, _ second: Int, before end: Date) -> Date {
    let calendar = Calendar(identifier: .gregorian)
    // The minute in which the run ended counts as part of it.
    for day in [end.addingTimeInterval(60), end.addingTimeInterval(-86_400)] {
      let date = calendar.date(bySettingHour: hour, minute: minute, second: second, of: day)
      if let date, date <= end.addingTimeInterval(60) { return date }
    }
    return end
  }
}
