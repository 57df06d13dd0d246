import ComdBasics
import ComdFormats
import ComdKernels
import ComdTransformer
import Foundation
import ModelTools
import TestSupport

/// The folder of the golden files and of the script that generated them.
let fixtures = fixture("Transformer")

/// A small random model with its outputs from `transformers`; see `make_golden.py`.
struct Golden {
  let name: String
  let model: Model
  let store: TensorStore
  let trained: Trainable

  var path: String { "\(fixtures)/\(name)" }

  /// - Parameter trained: the parts trained in the 20 steps of its loss curve.
  init(_ name: String, _ trained: Trainable = .all) throws {
    self.name = name
    self.trained = trained
    model = try Model.load("\(fixtures)/\(name)")
    store = try TensorStore(safetensors: "\(fixtures)/\(name)/golden.safetensors")
  }

  static let cases: [(name: String, trained: Trainable)] = [
    ("llama", .all), ("qwen2", .all), ("llava-clip", .projectorAndLanguage),
    ("llava-dinov2", .all), ("llava-linear", .projectorAndLanguage),
    ("llama-bias", .all), ("llava-full", .projectorAndLanguage), ("llama3", .all),
    ("mistral", .all), ("qwen2-window", .all), ("gemma3", .all), ("llava-siglip", .all),
    ("llava-next", .projectorAndLanguage), ("qwen3", .all),
    ("smolvlm", .all), ("gemma3-vision", .all), ("internvl", .all), ("qwen3-vl", .all),
  ]

  /// The models whose images are files, preprocessed by their own processors.
  static let withProcessors = ["smolvlm", "gemma3-vision", "internvl", "qwen3-vl"]

  /// The model as loaded for inference.
  func served(_ precision: Precision) throws -> Model {
    try Model.load("\(fixtures)/\(name)", for: .generation(precision, on: Compute()))
  }

  var tokens: [Int32] { get throws { try store.floats("input_ids").map { Int32($0) } } }
  var mask: [Bool] { get throws { try store.floats("mask").map { $0 != 0 } } }

  var images: [ModelImage] {
    get throws {
      if let processor = model.imageProcessor {
        return try ["picture-0", "picture-1"].map { key in
          let bytes = try Data(contentsOf: URL(filePath: "\(fixtures)/\(name)/\(key).png"))
          return ModelImage(try processor.pixelValues(Array(bytes)), key: key)
        }
      }
      guard store.contains("pixel_values") else { return [] }
      let shape = try store.shape(of: "pixel_values")
      let values = try store.floats("pixel_values")
      let count = values.count / shape[0]
      return try (0..<shape[0]).map { index in
        let own = values[index * count..<(index + 1) * count]
        let pixels =
          shape.count == 5
          ? try tiles(Array(own), of: index, edge: shape[4])
          : PixelValues(
            channels: shape[1], height: shape[2], width: shape[3], values: Array(own))
        return ModelImage(pixels, key: "image \(index)")
      }
    }
  }

  /// An image's tiles, without the padding tiles of the batch.
  private func tiles(_ values: [Float], of index: Int, edge: Int) throws -> PixelValues {
    let sizes = try store.floats("image_sizes")
    let size = ImageProcessor.Size(
      height: Int(sizes[2 * index]), width: Int(sizes[2 * index + 1]))
    let best = size.best(of: model.vlm?.resolutions ?? [size])
    let count = 1 + (best.height / edge) * (best.width / edge)
    return PixelValues(
      channels: 3, height: edge, width: edge, values: Array(values.prefix(count * 3 * edge * edge)),
      tileCount: count, imageSize: size)
  }

  /// The sample with the image token once per patch, as in the golden file.
  var sample: TrainingInput {
    get throws { try model.trainingInput(tokens: tokens, mask: mask, images: images) }
  }
}

/// A deterministic pseudorandom sequence.
func values(_ count: Int, seed: Int = 1) -> [Float] {
  (0..<count).map { Float(sin(Double($0 * 7919 + seed * 104_729))) }
}
