import ArgumentParser
import ComdCoordinatorRuntime
import ComdStore

struct Status: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show a run's progress: phase, throughput, ETA and workers.",
    discussion: """
      Exit codes, if no coordinator is running: 4 the run finished; 5 it was stopped; 6 it \
      aborted, or its coordinator exited unexpectedly; 7 it is still starting. Code 8 means that \
      it is running on another host.

      Example:
        comd status --dir runs/first --watch
      """)

  @OptionGroup var place: RunFolderOption
  @Flag(help: "Refresh until stopped; on a terminal, the output updates in place.")
  var watch = false
  @OptionGroup var facts: FactOptions

  func run() async throws {
    do {
      try await show()
    } catch let error as StoreError {
      guard case .onOtherHost = error else { throw error }
      throw CommandExit(status: .runElsewhere, message: error.description)
    } catch let error as AdminError {
      guard case .notRunning(_, let state) = error else { throw error }
      let status: ExitStatus =
        switch state {
        case .finished: .runFinished
        case .stopped: .runStopped
        case .failed, .crashed: .runCrashed
        case .starting: .runStarting
        case .missing: .failed
        }
      throw CommandExit(status: status, message: error.description)
    }
  }

  private func show() async throws {
    if !watch {
      let status = try await AdminClient(runFolder: place.folder).status()
      return try facts.show(status, or: statusPage(status).joined(separator: "\n"))
    }
    try await untilStopped { [self] in
      let client = try AdminClient(runFolder: place.folder)
      var frame = LiveFrame()
      while true {
        let status = try await client.status()
        let terminal = Terminal.current()
        if facts.json {
          try printJSON(status)
        } else if terminal.movesCursor {
          frame.show(statusPage(status, rows: terminal.rows), on: terminal)
        } else {
          liveLine.show(status.progressText)
        }
        try await Task.sleep(for: .seconds(1))
      }
    }
  }
}
