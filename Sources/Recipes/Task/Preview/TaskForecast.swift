import ComdCoordinatorCore
import ComdFormats
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdTaskRules
import ComdTransformer

/// The work of a task's run, phase by phase. It assumes the slowest encoder and no early stopping,
/// so a run often takes less.
struct TaskForecast {
  private let settings: RunSettings
  private let split: TaskSplit
  private let parameters: TaskParameters

  init(_ settings: RunSettings, _ split: TaskSplit, _ parameters: TaskParameters) {
    self.settings = settings
    self.split = split
    self.parameters = parameters
  }

  /// - Throws: if the student's config cannot be read.
  func phases() throws -> [PhaseForecast] {
    if let classifier = settings.classifier { return try phases(of: classifier) }
    // The costs are those of the native engine.
    if settings.device.usesTorch { return [] }
    return phases(of: try StudentCost(settings, like: .typical))
  }

  private var candidates: Int { split.candidates?.count ?? 0 }
  private var iterations: Int { candidates > 0 ? max(1, settings.method.iterations) : 1 }

  private func answering(_ iteration: Int) -> PhaseForecast {
    let images = iteration == 1 ? split.training.count { $0.label == nil } : split.perIteration
    return PhaseForecast(.answering(iteration), requests: images ?? 0)
  }

  /// The samples of all epochs. Each iteration of a task trains on all answers so far.
  private func trainedSamples(in iteration: Int) -> Double {
    let samples = split.training.count + (iteration - 1) * (split.perIteration ?? 0)
    let arguments = settings.fineTuning(samples: samples)
    return Double(arguments.epochs) * Double(samples)
  }

  private func phases(of classifier: ClassifierSettings) throws -> [PhaseForecast] {
    let flops = try classifier.encoders.map { try ClassifierConfig($0).forwardOperations }
    let largest = flops.max() ?? 0
    // Usually one encoder sees all images, and the others see only the pilot's.
    let pilotImages = min(split.training.count, EncoderSearch.pilotImages)
    let allImages = split.training.count + split.evaluation.count + candidates
    let pilotFlops = Double(pilotImages) * (flops.reduce(0, +) - largest)
    let extraction = coreSeconds(
      of: pilotFlops + Double(allImages) * largest, in: settings.answeringPrecision ?? .f32)

    let last = parameters.hasFixedSize ? iterations : 1
    var phases = [PhaseForecast(.evaluating(0), requests: split.evaluation.count)]
    for iteration in 1...last {
      phases += [
        answering(iteration),
        PhaseForecast(.probing(iteration), coreSeconds: iteration == 1 ? extraction : 0),
      ]
    }
    let perImage = coreSeconds(of: largest, in: settings.answeringPrecision ?? .f32)
    return phases + predicting(split.images - allImages, secondsEach: perImage)
  }

  private func phases(of student: StudentCost) -> [PhaseForecast] {
    let validation = Double(split.evaluation.count)
    let perNewImage = student.perImage + student.perAnswer
    var phases = [
      PhaseForecast(
        .evaluating(0), requests: split.evaluation.count, coreSeconds: validation * perNewImage)
    ]
    for iteration in 1...iterations {
      let encoding = iteration == 1 ? Double(split.training.count) * student.perImage : 0
      let training = trainedSamples(in: iteration) * student.perSample
      phases += [
        answering(iteration),
        PhaseForecast(
          .fineTuning(iteration), coreSeconds: encoding + training,
          workersMax: settings.finetune.workersMax),
        PhaseForecast(.evaluating(iteration), coreSeconds: validation * student.perAnswer),
      ]
      if iteration == iterations { break }
      let scored = Double(candidates) / Double(iterations - 1)
      phases.append(PhaseForecast(.selecting(iteration), coreSeconds: scored * perNewImage))
    }
    return phases + predicting(split.images, secondsEach: perNewImage)
  }

  private func predicting(_ images: Int, secondsEach: Double) -> [PhaseForecast] {
    guard parameters.predictsAllImages else { return [] }
    return [PhaseForecast(.predicting, coreSeconds: Double(max(0, images)) * secondsEach)]
  }
}
