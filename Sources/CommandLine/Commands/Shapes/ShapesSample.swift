import ArgumentParser
import Comd
import ComdShapes

struct ShapesSample: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sample",
    abstract:
      "Generate a dataset for a run: images, questions, captions and an evaluation set.",
    discussion: """
      Writes images/, instructions.json (LLaVA format), captions.json and evaluation.jsonl to OUT. \
      Evaluation scenes appear in none of the other files. Every record includes its scene code, \
      from which the oracle derives the ground truth.

      Example:
        comd shapes sample --count 400 --captions 400 --out runs/shapes-data
      """)

  @Option(help: "Number of images with questions.")
  var count = 400
  @Option(help: "Maximum number of questions per image.")
  var questions = 4
  @Option(help: "Number of images with captions.")
  var captions = 400
  @Option(name: .customLong("evaluation"), help: "Number of evaluation questions per kind.")
  var evaluationPerKind = 10
  @Option(help: "The data split of the images with questions or captions.")
  var split = Split.run
  @Option(help: "Seed for scenes and questions.")
  var seed: UInt64 = 1
  @Option(help: "The output folder.")
  var out: String

  func validate() throws {
    try require("--count", count, in: 1...99_999)
    try require("--questions", questions, in: 1...40)
    try require("--captions", captions, in: 0...99_999)
    try require("--evaluation", evaluationPerKind, in: 0...1_000)
    try validating { try requireNew("--out", folder: out) { WorldFile.all.contains($0) } }
  }

  func run() throws {
    try writeWorldData(
      folder: out, split: split, scenes: count, captions: captions,
      evaluation: evaluationPerKind, questions: questions, seed: seed)
    printFact("\(out): \(count) images with questions, \(captions) with captions")
  }
}
