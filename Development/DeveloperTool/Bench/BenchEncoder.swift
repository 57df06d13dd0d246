import ArgumentParser
import Comd
import ComdBasics
import ComdFormats
import ComdKernels
import ComdTransformer
import CommandLineTool
import Foundation

struct BenchEncoder: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "encoder",
    abstract: "Images through the vision encoder and the projector, in images per second.",
    discussion: """
      The images are decoded beforehand, and encoded one at a time. `cosine` is the mean cosine \
      similarity of their image tokens to those in f32.

      Example:
        comd-dev bench encoder --model models/smolvlm --precision w8a8 a.jpg b.jpg
      """)

  @OptionGroup var model: ModelOptions
  @Argument(help: "Image files.")
  var images: [String]
  @OptionGroup var options: BenchOptions

  func validate() throws { for image in images { try requireFile("images", image) } }

  func run() throws {
    let (loaded, compute) = try options.computing.generating(model)
    guard let encoder = ImageEmbedder(loaded, on: compute), let processor = loaded.imageProcessor,
      let vlm = loaded.vlm
    else { throw ComdError.invalidInput("--model: \(model.model) has no vision encoder") }
    let pixels = try images.map {
      try processor.pixelValues([UInt8](Data(contentsOf: URL(filePath: $0))), name: $0)
    }
    let tokens = try pixels.flatMap { try encoder.tokens(of: $0).array }
    let rates = try (0..<options.runs).map { _ in
      let elapsed = try ContinuousClock().measure {
        for image in pixels { _ = try encoder.tokens(of: image) }
      }
      return Double(pixels.count) / (elapsed / .seconds(1))
    }
    let operations = pixels.map {
      let patches = $0.height * $0.width / (vlm.tower.patchSize * vlm.tower.patchSize)
      return Double($0.tileCount)
        * vlm.tower.forwardOperations(patches: patches, layers: vlm.visionLayersUsed)
    }
    let memory = peakMemoryBytes()
    var exact = tokens
    if options.computing.precision != .f32,
      let reference = ImageEmbedder(
        try Model.load(model.path, for: .generation(.f32, on: compute)), on: compute)
    {
      exact = try pixels.flatMap { try reference.tokens(of: $0).array }
    }
    try tell(
      "encoder", unit: "img/s", values: rates,
      operations: operations.reduce(0, +) / Double(pixels.count), options
    ) {
      $0.cosine = meanCosine(tokens, exact, columns: loaded.text.hiddenSize)
      $0.peakMemoryBytes = memory
    }
  }
}

private func meanCosine(_ a: [Float], _ b: [Float], columns: Int) -> Double {
  let cosines = stride(from: 0, to: a.count, by: columns).map { start in
    func dot(_ x: [Float], _ y: [Float]) -> Double {
      (start..<start + columns).reduce(0) { $0 + Double(x[$1]) * Double(y[$1]) }
    }
    return dot(a, b) / (dot(a, a) * dot(b, b)).squareRoot()
  }
  return cosines.reduce(0, +) / Double(cosines.count)
}
