package import ComdBasics
package import ComdFormats
import ComdKernels
import ComdMessages
import ComdPlatform
package import ComdSettings
package import ComdTransformer

// The assumptions of all forecasts.

/// What a vision-language student takes on one core, in seconds.
package struct StudentCost {
  /// For each distinct image: the outputs of a frozen vision encoder are cached.
  package let perImage: Double
  package let perAnswer: Double
  /// For one training sample in one epoch.
  package let perSample: Double

  /// - Parameter shape: the shape of a typical sample.
  package init(_ settings: RunSettings, like shape: SampleShape) throws {
    let cost = try outlineForForecast(settings).cost(of: shape.size)
    let tower = cost.tower
    let decoder = cost.decoder(tokens: shape.textTokens)
    let precision = settings.models.student.precision
    let towerPerPass = settings.finetune.trained.includesVision ? tower : 0
    let decoderPasses = Double(TrainingPasses.ofDecoder(settings))
    let answering = settings.answeringPrecision ?? precision
    perImage = coreSeconds(of: tower - towerPerPass, in: answering)
    perAnswer = coreSeconds(of: towerPerPass + decoder, in: answering)
    let training = towerPerPass + decoderPasses * decoder
    perSample = coreSeconds(of: training, in: precision)
  }
}

/// The longer sides, in pixels, to try for a vision encoder that takes images of any size.
package let inputSidesWithoutTiles = [384, 768, 1_280, 2_048]

extension ModelOutline {
  /// The side of the vision encoder's input, in pixels; nil if it takes any size.
  package var tileSide: Int? {
    vlm.flatMap { $0.tower.traits.takesAnySize ? nil : $0.tower.imageSize }
  }
}

/// The student with its input. Until the input is chosen, the forecast assumes the cheapest one.
package func outlineForForecast(_ settings: RunSettings) throws -> ModelOutline {
  let outline = try ModelOutline(settings.models.student.path)
  let smallestSide = outline.tileSide ?? inputSidesWithoutTiles[0]
  let resolution = settings.models.student.resolution
  guard let side = resolution == .auto ? smallestSide : resolution.side,
    let limited = outline.imageProcessor?.limited(toSide: side)
  else { return outline }
  return ModelOutline(outline.config, limited)
}

/// The sizes that determine the cost of a sample.
package struct SampleShape: Sendable {
  /// The image's size in pixels.
  package var size: ImageProcessor.Size
  /// The tokens of the prompt and the answer together.
  package var textTokens: Int

  package init(size: ImageProcessor.Size, textTokens: Int) {
    self.size = size
    self.textTokens = textTokens
  }

  /// A photo with a short prompt and a short answer.
  package static let typical = SampleShape(
    size: ImageProcessor.Size(height: 480, width: 640), textTokens: 40)
}

/// The cost of training on a sample, in multiples of a forward pass.
private enum TrainingPasses {
  /// The forward pass, the gradients of the activations, and the gradients of the weights.
  static let allWeights = 3
  /// LoRA freezes the weights, so they need no gradients.
  static let adaptersOnly = 2

  static func ofDecoder(_ settings: RunSettings) -> Int {
    settings.finetune.adapters == nil ? allWeights : adaptersOnly
  }
}

/// The FLOP/s of this machine. End to end, runs reach about half of the CPU's peak in f32, and all
/// of it in a lower precision.
package func operationsPerSecond(_ precision: Precision) -> Double {
  let fractionOfPeak: Double = precision == .f32 ? 0.5 : 1
  return fractionOfPeak * peakOfOneCore * Double(availableProcessors())
}

/// In FLOP/s. It is measured once, on first use.
private let peakOfOneCore = 1e9 * peakGigaflops()

/// The time that one core of this machine takes for these FLOPs.
package func coreSeconds(of flops: Double, in precision: Precision) -> Double {
  flops * Double(availableProcessors()) / operationsPerSecond(precision)
}
