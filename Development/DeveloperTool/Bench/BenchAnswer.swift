import ArgumentParser
import Comd
import ComdBackends
import ComdBlobStore
import ComdChat
import ComdFormats
import ComdKernels
import ComdMessages
import ComdTransformer
import CommandLineTool
import Foundation
import ModelTools

struct BenchAnswer: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "answer",
    abstract: "Short answers to one prompt about several images at once, in images per second.",
    discussion: """
      The time includes decoding the image files, the vision encoder, prefill and decode. No image \
      is served from a cache.

      Example:
        comd-dev bench answer --model models/smolvlm --precision w8a8 a.jpg b.jpg
      """)

  @OptionGroup var model: ModelOptions
  @Argument(help: "Image files, one for each request.")
  var images: [String]
  @Option(help: "The question about each image.")
  var prompt = "What is in the image? Answer with one word."
  @Option(help: "Tokens to generate for each request.")
  var generate = 4
  @OptionGroup var options: BenchOptions

  func validate() throws {
    try require("--generate", generate, in: 1...1_000_000)
    for image in images { try requireFile("images", image) }
  }

  func run() throws {
    let (loaded, compute) = try options.computing.generating(model)
    guard let processor = loaded.imageProcessor else {
      throw ComdError.invalidInput("--model: \(model.model) has no vision encoder")
    }
    let encoder = try PromptEncoder(loaded)
    let question = try chatTemplate(named: nil, for: loaded, at: model.model)
      .prompt([.user(prompt, images: [Digest(hashing: "image".utf8)])])
    let files = try images.map {
      (name: $0, bytes: try [UInt8](Data(contentsOf: URL(filePath: $0))))
    }
    let generator = Generator(
      model: loaded, compute: compute, limits: GenerationLimits(batchMax: images.count))
    try measure("answer", unit: "img/s", amount: Double(images.count), operations: 0, options) {
      let requests = try files.map { file in
        try encoder.input(
          question, Sampling(temperature: 0, maxTokens: generate, seed: 0), endTokens: []
        ) { _ in
          ModelImage(key: UUID().uuidString) {
            try processor.pixelValues(file.bytes, name: file.name)
          }
        }
      }
      _ = try generator.run(requests)
    }
  }
}
