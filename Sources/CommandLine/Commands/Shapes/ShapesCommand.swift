public import ComdShapes
public import ArgumentParser

struct ShapesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "shapes",
    abstract: "Generate Shapes, the built-in synthetic dataset.",
    discussion: """
      Example:
        comd shapes tutorial --out tutorial
      """,
    subcommands: [ShapesTutorial.self, ShapesSample.self])
}

extension Split: ExpressibleByArgument {}
