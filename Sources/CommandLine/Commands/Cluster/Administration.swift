import ArgumentParser
import CoordinatorRuntime

struct Explain: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Explain why a run, a job, a question or a worker is waiting.",
    discussion: """
      Example:
        comd explain --dir runs/first
        comd explain 12 --dir runs/first
        comd explain question 17 --dir runs/first
        comd explain w2 --dir runs/first
      """)

  @Argument(
    help: "A job's number, `question` and its number, or a worker's name (default: the run itself)."
  )
  var subject: [String] = []
  @OptionGroup var place: RunOptions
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
    abstract: "Stop handing out work; jobs in progress are finished.",
    discussion: """
      Example:
        comd pause --dir runs/first
      """)

  @OptionGroup var place: RunOptions

  func run() async throws {
    try await AdminClient(runFolder: place.folder).perform(.pause)
    log("paused; `comd resume --dir \(place.folder)` goes on")
  }
}

struct Resume: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Hand out work again after a pause.",
    discussion: """
      Example:
        comd resume --dir runs/first
      """)

  @OptionGroup var place: RunOptions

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
  @OptionGroup var place: RunOptions

  func run() async throws {
    try await AdminClient(runFolder: place.folder).perform(.drain(worker: worker))
    log("\(worker) gets no new work and leaves when it is done")
  }
}

struct Admit: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Let a worker take part again that was revoked because it computed wrongly.",
    discussion: """
      Test the machine's memory first. Then start its worker again.

      Example:
        comd admit w2 --dir runs/first
      """)

  @Argument(help: "The worker's name.")
  var worker: String
  @OptionGroup var place: RunOptions

  func run() async throws {
    try await AdminClient(runFolder: place.folder).perform(.admit(worker: worker))
    log("\(worker) may take part again; start it")
  }
}

struct Revoke: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Revoke a worker's key at once, in all runs; its jobs go to others.",
    discussion: """
      Works without a running coordinator, too.

      Example:
        comd revoke w2 --dir runs/first
        comd revoke w2 --keys cluster/keys
      """)

  @Argument(help: "The worker's name.")
  var worker: String
  @OptionGroup var place: RunOptions
  @Option(help: "The folder of the cluster's keys (default: that of the running coordinator).")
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
        throw CommandError.failed(
          "\(error). To revoke a key now, name the folder that has it: "
            + "comd revoke \(worker) --keys FOLDER")
      }
    }
    log("\(worker) is revoked")
  }
}
