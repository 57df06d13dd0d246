import ArgumentParser
import Comd
import CommandLineTool
import ComdFormats
import Foundation

struct BenchImage: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "image",
    abstract: "Preprocess JPEG and PNG files for CLIP on one thread, in images per second.",
    discussion: """
      Files are read beforehand. Decoding, resizing, cropping and normalising are measured.

      Example:
        comd-dev bench image --images flickr8k/images --count 200 --side 336
      """)

  @Option(help: "A folder of images.")
  var images: String
  @Option(help: "Maximum number of images, in name order.")
  var count = 200
  @Option(help: "Side length of the center crop, in pixels.")
  var side = 336
  @OptionGroup var options: BenchOptions

  func validate() throws {
    try requireFile("--images", images)
    try require("--count", count, in: 1...1_000_000)
    try require("--side", side, in: 1...4_096)
  }

  func run() throws {
    let names = try FileManager.default.contentsOfDirectory(atPath: images)
      .filter { [".jpg", ".jpeg", ".png"].contains(where: $0.lowercased().hasSuffix) }
      .sorted().prefix(count)
    guard !names.isEmpty else {
      throw ComdError.invalidInput("--images: \(images) contains no images")
    }
    let files = try names.map { ($0, try bytes(of: images + "/" + $0)) }
    let processor = ImageProcessor(
      resize: .shortestEdge(side), crop: ImageProcessor.Size(height: side, width: side))
    var single = options
    single.computing.threads = 1
    try measure("image", unit: "img/s", amount: Double(files.count), operations: 0, single) {
      for (name, file) in files { _ = try processor.pixelValues(file, name: name) }
    }
  }
}
