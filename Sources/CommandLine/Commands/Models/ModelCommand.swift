import ArgumentParser

struct ModelCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "model",
    abstract: "Inspect, convert or assemble a model.",
    discussion: """
      Example:
        comd model info models/smollm2.gguf
      """,
    subcommands: [ModelInformation.self, Convert.self, Assemble.self])
}
