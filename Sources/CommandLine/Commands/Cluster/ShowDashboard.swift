import ArgumentParser
import Comd
import ComdMessages
import ComdSettings
import Foundation

struct ShowDashboard: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "dashboard",
    abstract: "Open a run's dashboard: progress, workers, teacher and student answers.",
    discussion: """
      A run in progress already serves a dashboard, unless its config sets `dashboard: none`. \
      This command prints the URL with the operator key, which lets you pause the run and drain \
      or revoke workers from the browser. For any other run, it serves the dashboard until stopped.

      Example:
        comd dashboard --dir runs/first
      """)

  @OptionGroup var place: RunFolderOption
  @Option(help: "The address to listen on.")
  var listen: Endpoint = Endpoint(host: "127.0.0.1", port: 0)
  @Option(help: ArgumentHelp("The parent process ID.", visibility: .hidden))
  var exitWith: Int32?
  @Flag(help: ArgumentHelp("Use a free port if this one is in use.", visibility: .hidden))
  var allowOtherPort = false

  /// The memory limit of this process, whatever requests it receives.
  private static let memoryMax: rlim_t = 2 << 30

  func run() async throws {
    if exitWith == nil {
      try requireFile("--dir", place.folder + "/run.sqlite")
      if let address = try OperatorKey(runFolder: place.folder).address {
        printFact(address)
        return
      }
    }
    var limit = rlimit(rlim_cur: Self.memoryMax, rlim_max: Self.memoryMax)
    _ = setrlimit(__rlimit_resource_t(RLIMIT_DATA.rawValue), &limit)
    let listen = listen
    let folder = place.folder
    let parent = exitWith
    @Sendable func run(at listen: Endpoint) async throws {
      let server = try StatusServer(
        listen, runFolder: folder, source: RunSource(runFolder: folder))
      try await server.run { address in
        if parent == nil {
          printFact(address)
        } else {
          log("comd: watch the run at \(server.loggable(address))")
        }
      }
    }
    let serve = { @Sendable [allowOtherPort] () async throws in
      do { try await run(at: listen) } catch {
        guard allowOtherPort, !Task.isCancelled else { throw error }
        try await run(at: Endpoint(host: listen.host, port: 0))
      }
    }
    // The dashboard writes nothing, so a signal can safely terminate it at any time.
    do {
      try await whileLives(parent, serve)
    } catch is CancellationError {
    } catch  where parent != nil {
      throw ComdError.failed("cannot serve the dashboard at \(listen.authority): \(error)")
    }
  }
}
