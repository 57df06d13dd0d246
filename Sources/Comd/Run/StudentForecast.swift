import ComdDistillation
import ComdDomain
import ComdExecutors
import ComdFormats
import ComdKernels
import ComdRecipes
import ComdSettings
import ComdTasks
import ComdTransformer

/// Roughly how long this machine takes to train and validate a task's student, in seconds.
///
/// - Parameter shapes: the shapes of typical samples, if they are known.
func studentSeconds(_ settings: RunSettings, _ split: TaskSplit, like shapes: [SampleShape] = [])
  throws -> Double
{
  if let classifier = settings.classifier {
    return try classifierSeconds(classifier, settings, split)
  }
  return try vlmSeconds(settings, split, like: shapes.isEmpty ? [SampleShape.typical] : shapes)
}

// MARK: - Classifiers

/// The number of images on which encoders are compared, as in `EncoderSearch.pilotImages`.
private let pilotImagesMax = 250

private func classifierSeconds(
  _ classifier: ClassifierSettings, _ settings: RunSettings, _ split: TaskSplit
) throws -> Double {
  let flopsByEncoder = try classifier.encoders.map { try ClassifierConfig($0).forwardOperations }
  let largestEncoderFlops: Double = flopsByEncoder.max() ?? 0
  let otherEncodersFlops: Double = flopsByEncoder.reduce(0, +) - largestEncoderFlops

  // Usually one encoder sees all images, and the others see only the pilot's. The winner is not
  // known yet, so the forecast assumes the largest.
  let trainingImages = split.training.count
  let candidateImages = split.candidates?.count ?? 0
  let allImages = trainingImages + split.evaluation.count + candidateImages
  let pilotFlops = Double(min(trainingImages, pilotImagesMax)) * otherEncodersFlops
  let extractionFlops = pilotFlops + Double(allImages) * largestEncoderFlops
  let extractionSeconds =
    extractionFlops / operationsPerSecond(settings.answeringPrecision ?? .f32)
  if settings.finetune.trained == .heads { return extractionSeconds }

  let fineTuningPasses = TrainingPasses.allWeights * settings.finetune.epochs * trainingImages
  let fineTuningFlops = Double(fineTuningPasses) * largestEncoderFlops
  let fineTuningSeconds = fineTuningFlops / operationsPerSecond(settings.models.student.precision)
  return extractionSeconds + fineTuningSeconds
}

// MARK: - Vision-language models

/// How many samples a vision-language student processes in a whole run.
private struct StudentWorkload {
  /// A sample counts once for each epoch of each iteration.
  var trainedSamples = 0
  var generatedAnswers: Int
  var distinctImages: Int

  init(_ settings: RunSettings, _ split: TaskSplit) {
    let validationImages = split.evaluation.count
    let candidateImages = split.candidates?.count ?? 0
    distinctImages = split.training.count + candidateImages + validationImages
    // The student is validated before training, and again after each iteration.
    generatedAnswers = validationImages + candidateImages

    let iterations = candidateImages > 0 ? settings.method.iterations : 1
    let addedPerIteration = split.perIteration ?? 0
    for iteration in 0..<iterations {
      // A task cannot set `train_on`, so each iteration trains on all answers so far.
      let samples = split.training.count + iteration * addedPerIteration
      let arguments = settings.finetune.extended(to: settings.minSteps.finetune, samples: samples)
      trainedSamples += arguments.epochs * samples
      generatedAnswers += validationImages
    }
  }
}

private func vlmSeconds(_ settings: RunSettings, _ split: TaskSplit, like shapes: [SampleShape])
  throws -> Double
{
  let outline = try outlineForForecast(settings)
  func mean(_ flops: (SampleShape) -> Double) -> Double {
    shapes.map(flops).reduce(0, +) / Double(shapes.count)
  }
  let towerFlopsPerPass = mean { outline.cost(of: $0.size).tower }
  let decoderFlopsPerPass = mean { outline.cost(of: $0.size).decoder(tokens: $0.textTokens) }
  let workload = StudentWorkload(settings, split)
  let trainingPrecision = settings.models.student.precision

  let towerPasses: Int
  let towerPrecision: Precision
  if settings.finetune.trained == .all {
    towerPasses = workload.trainedSamples + workload.generatedAnswers
    towerPrecision = trainingPrecision
  } else {
    // The outputs of a frozen vision encoder are cached, so it sees each image once.
    towerPasses = workload.distinctImages
    towerPrecision = settings.answeringPrecision ?? trainingPrecision
  }
  let towerFlops = Double(towerPasses) * towerFlopsPerPass

  let trainingPasses = TrainingPasses.ofDecoder(settings) * workload.trainedSamples
  let decoderFlops = Double(trainingPasses + workload.generatedAnswers) * decoderFlopsPerPass
  return towerFlops / operationsPerSecond(towerPrecision)
    + decoderFlops / operationsPerSecond(trainingPrecision)
}

/// The student with its input. Until the input is chosen, the forecast assumes the cheapest one.
func outlineForForecast(_ settings: RunSettings) throws -> ModelOutline {
  let outline = try ModelOutline(settings.models.student.path)
  let smallestSide = outline.tileSide ?? inputSidesWithoutTiles[0]
  guard settings.studentResolution == .auto,
    let limited = outline.imageProcessor?.limited(toSide: smallestSide)
  else { return outline }
  return ModelOutline(outline.config, limited)
}

// MARK: - Assumptions of all forecasts

/// The sizes that determine the cost of a sample.
struct SampleShape: Sendable {
  /// The image's size in pixels.
  var size: ImageProcessor.Size
  /// The tokens of the prompt and the answer together.
  var textTokens: Int

  /// A photo with a short prompt and a short answer.
  static let typical = SampleShape(
    size: ImageProcessor.Size(height: 480, width: 640), textTokens: 40)
}

/// The cost of training on a sample, in multiples of a forward pass.
enum TrainingPasses {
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
func operationsPerSecond(_ precision: Precision) -> Double {
  let fractionOfPeak: Double = precision == .f32 ? 0.5 : 1
  return fractionOfPeak * 1e9 * peakGigaflops() * Double(availableProcessors())
}
