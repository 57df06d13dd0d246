import ComdBasics
import ComdFormats
import ComdKernels

@testable import ComdTransformer

/// A vision encoder on its own: pixels in, a feature for each patch out. Use an instance from one
/// thread only.
struct VisionEncoder {
  /// The folder's own or, if it has none, the family's at the encoder's native size.
  let imageProcessor: ImageProcessor
  private let tower: VisionTower

  var config: VisionConfig { tower.config }

  /// Loads a standalone vision encoder, the vision half of a dual encoder, or the whole tower of a
  /// vision-language model. It reads no tokenizer, and no weights of other parts.
  ///
  /// - Parameter path: a Hugging Face folder, or a GGUF file with its `mmproj` file beside it.
  /// - Throws: `FormatError` naming file, tensor or key, also if the model has no vision encoder.
  static func load(
    _ path: String, precision: Precision = .f32, on compute: Compute
  ) throws(FormatError) -> VisionEncoder {
    let stored = try StoredModel(path)
    guard let config = stored.config.tower,
      let processor = stored.imageProcessor
        ?? config.family.imageProcessor?.square(side: config.imageSize)
    else {
      throw FormatError(
        file: path, subject: "the vision encoder or its image processor", problem: .missing,
        expected: "a vision encoder or a vision-language model, with preprocessor_config.json",
        remedy: "name a model that takes images")
    }
    try processor.checkWork(for: config, model: path)
    let model = try Model.load(
      .vision(config), stored.encoderTensors(prefix: ""), .generation(precision, on: compute))
    let compute = compute.with(matmul: model.matmulFormat)
    guard let tower = VisionTower(model, isPacked: true, compute: compute, arena: Arena()) else {
      preconditionFailure("the model is a vision encoder")
    }
    return VisionEncoder(imageProcessor: processor, tower: tower)
  }

  /// The output of the last layer, after the final norm if the encoder has one. Images may differ
  /// in size, and none affects the result of another.
  ///
  /// - Returns: for each image, (tiles, class token + patches, `config.hiddenSize`). The class
  ///   token exists if `config.traits.classRows` is 1; patches are row-major.
  /// - Throws: `InputError.imageSize` if the encoder does not take an image of that size.
  func features(of images: [PixelValues]) throws(InputError) -> [FloatBuffer] {
    let grids = try images.map(config.grid)
    let features = grids.map {
      FloatBuffer(zeros: $0.tileCount * tower.rows($0.patches) * tower.columns)
    }
    tower.arena.scope {
      let output = tower.forward(images, grids: grids, keepsLayers: false).output
      var start = 0
      for image in features {
        image.copy(from: output[start..<start + image.count])
        start += image.count
      }
    }
    return features
  }
}
