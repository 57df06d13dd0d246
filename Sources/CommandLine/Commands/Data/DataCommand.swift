import ArgumentParser

struct DataCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "data",
    abstract: "Check a run's inputs, or filter captions.",
    discussion: """
      Example:
        comd data check --config cluster.yaml
      """,
    subcommands: [DataCheck.self, DataCaptions.self])
}
