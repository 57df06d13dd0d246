import ArgumentParser
import Comd
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdPlatform
import ComdSharedSteps

struct Explain: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Explain why a run, a job, an instruction or a worker is waiting.",
    discussion: """
      Example:
        comd explain --dir runs/first
        comd explain 12 --dir runs/first
        comd explain instruction 17 --dir runs/first
        comd explain w2 --dir runs/first
      """)

  @Argument(
    help: "A job number, `instruction N`, or a worker name (default: the run itself)."
  )
  var subject: [String] = []
  @OptionGroup var place: RunFolderOption
  @OptionGroup var facts: FactOptions

  func run() async throws {
    let words = subject.joined(separator: " ")
    let lines = try await AdminClient(runFolder: place.folder).explain(words)
    if facts.json {
      try printJSON(["explanation": lines])
    } else {
      for line in lines { printFact(line.printableLine) }
    }
  }
}

struct Pause: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Pause a run: stop scheduling new jobs and let running ones finish.",
    discussion: """
      Example:
        comd pause --dir runs/first
      """)

  @OptionGroup var place: RunFolderOption

  func run() async throws {
    try await AdminClient(runFolder: place.folder).perform(.pause)
    log("paused; continue with `comd resume --dir \(shellWord(place.folder))`")
  }
}

struct Resume: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Resume a paused run.",
    discussion: """
      Example:
        comd resume --dir runs/first
      """)

  @OptionGroup var place: RunFolderOption

  func run() async throws {
    try await AdminClient(runFolder: place.folder).perform(.resume)
    log("resumed")
  }
}

struct Drain: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Let a worker finish its jobs and leave.",
    discussion: """
      Example:
        comd drain w2 --dir runs/first
      """)

  @Argument(help: "The worker's name.")
  var worker: String
  @OptionGroup var place: RunFolderOption

  func run() async throws {
    try await AdminClient(runFolder: place.folder).perform(.drain(worker: worker))
    log("\(worker) gets no new jobs and leaves when its current ones are done")
  }
}

struct Admit: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Readmit a worker that was revoked for silent data corruption.",
    discussion: """
      Test the machine's memory first, then restart its worker.

      Example:
        comd admit w2 --dir runs/first
      """)

  @Argument(help: "The worker's name.")
  var worker: String
  @OptionGroup var place: RunFolderOption

  func run() async throws {
    try await AdminClient(runFolder: place.folder).perform(.unrevoke(worker: worker))
    log("\(worker) is readmitted; restart it")
  }
}

struct Revoke: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Revoke a worker's key immediately, in all runs, and reassign its jobs.",
    discussion: """
      With --keys, this also works when no coordinator is running.

      Example:
        comd revoke w2 --dir runs/first
        comd revoke w2 --keys cluster/keys
      """)

  @Argument(help: "The worker's name.")
  var worker: String
  @OptionGroup var place: RunFolderOption
  @Option(help: "The cluster's keys folder (default: the one the running coordinator uses).")
  var keys: String?

  func run() async throws {
    if let keys {
      var ring = try KeyRing(reading: keys)
      try ring.revoke(worker)
    } else {
      do {
        try await AdminClient(runFolder: place.folder).perform(.revoke(worker: worker))
      } catch let error as AdminError {
        guard case .notRunning = error else { throw error }
        throw ComdError.failed(
          "\(error). To revoke a key now, pass the keys folder: "
            + "comd revoke \(shellWord(worker)) --keys FOLDER")
      }
    }
    log("\(worker) is revoked")
  }
}
