import ArgumentParser
import Datasets
import Domain
import Foundation
import Logging
import PromptEncoding
import Tasks
import Transformer

struct Predict: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Answer one prompt for every image of a folder.",
    discussion: """
      Writes one line of JSON per image. After an interruption, or after adding images, rerun the \
      same command: it answers only those that are missing. Files that cannot be read are skipped \
      and counted.

      With --choices, the answer is the most probable choice, corrected for the model's bias \
      toward some of the words. Do not list the choices in the prompt.

      Example:
        comd predict models/teacher photos --prompt "Which material is this?" \\
          --choices glass,paper,metal --out answers.jsonl
        comd predict runs/first/student photos --prompt "Describe it." --schema fields.json \\
          --out fields.jsonl
      """)

  @Argument(help: "A Hugging Face folder, a PEFT adapter, a GGUF file, or a Hugging Face Hub ID.")
  var model: String
  @Argument(help: "The folder of images; subfolders are included.", completion: .directory)
  var images: String
  @OptionGroup var task: TaskOptions
  @Option(help: ArgumentHelp("The JSON Lines file to write.", valueName: "file"))
  var out: String
  @Flag(inversion: .prefixedNo, help: "Correct --choices for the model's bias.")
  var calibration = true
  @Option(name: .customLong("max-new-tokens"), help: "Maximum number of tokens in an answer.")
  var maxTokens = 256
  @OptionGroup var computing: ComputeOptions

  /// Images whose requests are in memory at a time.
  private static let chunk = 1_024

  func validate() throws {
    try requireModel("the model", model)
    try requireFile("the folder of images", images)
    try require("--max-new-tokens", maxTokens, in: 1...100_000)
  }

  func run() throws {
    let (task, listing) = (try task.task(), try ImageListing(folder: images))
    for warning in listing.warnings { log("comd: \(warning)", .warning) }
    let path = try modelPath(model)
    let model = try LocalModel(path, conversation: nil, computing)
    guard model.seesImages else { throw PromptEncoder.Mismatch.noVision }
    let file = try PredictionFile(out, settings: settings(path, model.precision))
    let missing = listing.images.filter { !file.answered.contains($0) }.map(\.text)
    if missing.count < listing.images.count {
      log("comd: \(out) already has \(listing.images.count - missing.count) of the images")
    }
    if missing.isEmpty { return }
    let predictor = try Predictor(model, task, maxTokens: maxTokens, calibrates: calibration)
    let progress = Progress("predicting", unit: "images", total: missing.count)
    var (done, skipped, truncated) = (0, 0, 0)
    for start in stride(from: 0, to: missing.count, by: Self.chunk) {
      try predictor.predict(Array(missing.dropFirst(start).prefix(Self.chunk)), in: images) {
        switch $0 {
        case .success(let prediction):
          try file.append(prediction)
          if prediction.isTruncated { truncated += 1 }
        case .failure(.image(let problem)):
          log("comd: skipped \(problem)", .warning)
          skipped += 1
        case .failure(let other): throw CommandError.failed("\(other)")
        }
        done += 1
        progress.update(done)
      }
    }
    progress.finish(done)
    if truncated > 0 {
      log("comd: \(truncated) answers reached the token limit; see --max-new-tokens", .warning)
    }
    if skipped == done, file.answered.isEmpty { throw CommandError.failed("no image is readable") }
    log("comd: wrote \(done - skipped) answers to \(out); skipped \(skipped) unreadable images")
  }

  /// Everything that the answers depend on, besides the images' contents.
  private func settings(_ model: String, _ precision: Precision) throws -> [String: String] {
    [
      "the model's files": try ModelFiles(model).paths.map { try fileIdentity(resolved($0)) }
        .joined(separator: "\n"),
      "the folder of images": resolved(images), "--precision": precision.rawValue,
      "--prompt": task.prompt, "--choices": task.choices ?? "", "--calibration": "\(calibration)",
      "--schema": try task.schema.map { try String(contentsOfFile: $0, encoding: .utf8) } ?? "",
      "--max-new-tokens": "\(maxTokens)",
    ]
  }

  private func resolved(_ path: String) -> String {
    URL(filePath: path).absoluteURL.resolvingSymlinksInPath().path
  }
}
