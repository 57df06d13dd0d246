import ArgumentParser
import Comd
import ComdShapes

struct ShapesTutorial: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "tutorial",
    abstract: "Write the tutorial's images, and a teacher and a student of a few megabytes.",
    discussion: """
      Writes teacher/, student/, photos/, new-photos/ and labels.csv. Nothing is downloaded. These \
      models know only the images and the words of Shapes.

      Example:
        comd shapes tutorial --out tutorial
      """)

  @Option(help: ArgumentHelp("The output folder.", valueName: "folder"), completion: .directory)
  var out: String

  func validate() throws {
    try validating { try requireNew("--out", folder: out, Tutorial.entries.contains) }
  }

  func run() throws {
    try Tutorial.write(to: out)
    printFact("\(out): \(Tutorial.entries.joined(separator: ", "))")
  }
}
