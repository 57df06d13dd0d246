import ComdBasics
public import ComdFormats
import ComdKernels
public import ComdTransformer
import Foundation

/// How the parameters of a new model are initialised.
///
/// Matrices and embeddings are normal with mean 0. Norms are 1, or 0 where the model adds 1 to
/// them; LayerScale has its configured value; biases are 0. Each tensor has its own random numbers,
/// derived from the seed and its name, so that changing one tensor leaves the others as they are.
public struct RandomInitialisation: Hashable, Sendable {
  public var seed: UInt64
  /// Standard deviation of matrices and embeddings.
  public var deviation: Double
  /// Standard deviation of the vision tower's position table.
  public var positionDeviation: Double

  public init(seed: UInt64, deviation: Double = 0.02, positionDeviation: Double = 0.02) {
    self.seed = seed
    self.deviation = deviation
    self.positionDeviation = positionDeviation
  }
}

extension Model {
  /// A new model of this shape with random parameters.
  public static func random(
    _ config: ModelConfig, _ initial: RandomInitialisation, tokenizer: Tokenizer? = nil,
    imageProcessor: ImageProcessor? = nil
  ) -> Model {
    let layout = ParameterLayout(config)
    let model = Model(
      config: config, parameters: FloatBuffer(zeros: layout.count), tokenizer: tokenizer,
      imageProcessor: imageProcessor)
    for parameter in layout.parameters {
      model.fill(parameter, initial)
    }
    return model
  }

  private func fill(_ parameter: ParameterLayout.Parameter, _ initial: RandomInitialisation) {
    let name = parameter.name
    let values = parameters[parameter.range]
    if name.hasSuffix(".bias") { return }
    if name.contains(".lambda") {
      values.fill(Float(config.tower?.layerScaleInitial ?? 1))
    } else if name.contains("norm") {
      let addsOne = [.language, .projector].contains(parameter.part) && text.traits.normsAddOne
      values.fill(addsOne ? 0 : 1)
    } else {
      let isPosition = parameter.isPositionTable
      fillNormal(
        values, deviation: isPosition ? initial.positionDeviation : initial.deviation,
        seed: initial.seed ^ fnv1a(name.utf8))
    }
  }
}

/// Fills in normal values by the transform of Box & Muller, in f64.
private func fillNormal(_ values: FloatBuffer, deviation: Double, seed: UInt64) {
  var stream = SeededRandom(seed: seed)
  for index in stride(from: 0, to: values.count, by: 2) {
    let radius = deviation * (-2 * PortableMath.log(1 - stream.unit())).squareRoot()
    let angle = 2 * Double.pi * stream.unit()
    values[index] = Float(radius * PortableMath.cos(angle))
    if index + 1 < values.count { values[index + 1] = Float(radius * PortableMath.sin(angle)) }
  }
}
