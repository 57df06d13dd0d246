public import Shapes
public import ArgumentParser

struct ShapesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "shapes",
    abstract: "Generate or inspect Shapes, the built-in synthetic dataset.",
    discussion: """
      Example:
        comd shapes show --seed 7
      """,
    subcommands: [ShapesTutorial.self, ShapesSample.self, ShapesShow.self])
}

extension Split: ExpressibleByArgument {}
