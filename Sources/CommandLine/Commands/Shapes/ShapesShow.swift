import ArgumentParser
import Domain
import Foundation
import Shapes

struct ShapesShow: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show",
    abstract: "Show one scene: its image, caption, questions and ground-truth answers.",
    discussion: """
      Example:
        comd shapes show --seed 7 --questions 12
      """)

  @Option(help: "Seed for the scene and the questions.")
  var seed: UInt64 = 1
  @Option(help: "The data split of the scene.")
  var split = Split.evaluation
  @Option(help: "Maximum number of questions.")
  var questions = 9
  @OptionGroup var facts: FactOptions

  func validate() throws { try require("--questions", questions, in: 0...100) }

  func run() throws {
    var random = SeededRandom(seed: seed, "show")
    let scene = Scene.sample(from: split, using: &random)
    let exercises = scene.exercises(questions, of: QuestionKind.allCases, using: &random)
    if facts.json {
      try printJSON(
        Shown(
          scene: scene.code, caption: scene.caption,
          questions: exercises.map {
            Shown.Question(
              dimension: $0.question.query.kind.dimension.name, question: $0.question.text,
              answer: $0.answer.text)
          }))
      return
    }
    if showsColor { printExactly(colourBlocks(scene.drawing())) }
    printFact("scene: \(scene.code)\ncaption: \(scene.caption)")
    for exercise in exercises {
      let dimension = exercise.question.query.kind.dimension.name
      printFact("[\(dimension)] \(exercise.question.text) → \(exercise.answer.text)")
    }
  }

  private struct Shown: Encodable {
    struct Question: Encodable {
      var dimension: String
      var question: String
      var answer: String
    }
    var scene: String
    var caption: String
    var questions: [Question]
  }

  /// The image goes to standard output, which may not be a terminal even if standard error is.
  private var showsColor: Bool {
    isatty(FileHandle.standardOutput.fileDescriptor) == 1 && Terminal.current().showsColor
  }
}

/// Renders an image in a 24-bit color terminal, with two vertically stacked pixels per character.
func colourBlocks(_ drawing: Drawing) -> String {
  let side = Drawing.side
  func colour(_ x: Int, _ y: Int) -> String {
    let start = (y * side + x) * 3
    return drawing.bytes[start..<start + 3].map(String.init).joined(separator: ";")
  }
  let rows = stride(from: 0, to: side, by: 2).map { y in
    (0..<side).map { x in "\u{1b}[38;2;\(colour(x, y))m\u{1b}[48;2;\(colour(x, y + 1))m▀" }
      .joined() + "\u{1b}[0m"
  }
  return rows.joined(separator: "\n")
}
