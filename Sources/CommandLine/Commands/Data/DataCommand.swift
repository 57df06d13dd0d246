import ArgumentParser

struct DataCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "data",
    abstract: "Check a run's inputs.",
    discussion: """
      Example:
        comd data check --config cluster.yaml
      """,
    subcommands: [DataCheck.self])
}
