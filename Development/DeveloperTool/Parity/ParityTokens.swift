import ArgumentParser
import Comd
import CommandLineTool
import ComdFormats
import Measurements
import ComdTransformer

struct ParityTokens: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "tokens",
    abstract: "The token ids of a text, including special tokens.",
    discussion: """
      Example:
        comd-dev parity tokens --model models/smollm2 --text "Hello, world"
      """)

  @OptionGroup var model: ModelOptions
  @Option(help: "The text.")
  var text: String
  @OptionGroup var facts: FactOptions

  func run() throws {
    let tokenizer =
      model.model.hasSuffix(".gguf")
      ? try GGUFFile(path: model.model).tokenizer()
      : try Tokenizer(folder: ModelSource.path(of: model.model, weights: false, terminal))
    let tokens = tokenizer.encodeWithSpecialTokens(text)
    if facts.json {
      try printJSON(["tokens": tokens])
    } else {
      printFact(tokens.map(String.init).joined(separator: ","))
    }
  }
}

struct ParityImage: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "image",
    abstract:
      "An image preprocessed for the vision tower: pixel_values (3, H, W), or (tiles, 3, H, W).",
    discussion: """
      Example:
        comd-dev parity image --model models/llava-7b --image cat.jpg --out pixels.safetensors
      """)

  @OptionGroup var model: ModelOptions
  @Option(help: "An image, JPEG or PNG.")
  var image: String
  @Option(help: "The file to write.")
  var out: String

  func validate() throws {
    try requireFile("--image", image)
    try validating { try requireNew("--out", file: out) }
  }

  func run() throws {
    let folder = try ModelSource.path(of: model.model, weights: false, terminal)
    guard let processor = try ImageProcessor.find(in: folder) else {
      throw ComdError.failed("\(folder) has no preprocessor_config.json")
    }
    let pixels = try processor.pixelValues(try bytes(of: image), name: image)
    let shape = [pixels.channels, pixels.height, pixels.width]
    let isTiled = pixels.imageSize != nil
    try writeTensors(
      [("pixel_values", isTiled ? [pixels.tileCount] + shape : shape, pixels.values)], to: out)
    printFact(out)
  }
}
