import ArgumentParser
import CommandLineTool

/// The root command of `comd-dev`, the tool for comd's developers.
struct ComdDev: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "comd-dev",
    abstract: "Measure and check comd itself.",
    discussion: """
      Example:
        comd-dev bench train --shape smollm2-135m
        comd-dev simulate --seeds 1..2000
      """,
    version: RootCommand.configuration.version,
    subcommands: [Bench.self, Parity.self, PlanTraining.self, Simulate.self, ShapesModels.self])
}

@main
enum Main {
  static func main() async { await runProgram(ComdDev.self) }
}
