import Datasets
import Distillation
import Domain
import Executors
import Formats
import Kernels
import RecipeFiles
import Settings
import Tasks
import Transformer
import WorkerRuntime

/// Estimates a run's memory and time from the model configs alone, by counting FLOPs for typical
/// instructions and images. `comd data check` measures instead, but needs the weights.
///
/// - Returns: sentences for the user.
func runForecast(_ settings: ClusterSettings) throws -> [String] {
  let each = settings.reading.instructionsPerImage ?? 3
  let generates = settings.instructionsToGenerate != nil
  let images = generates ? try ImageListing(folder: settings.data.images).images.count : 1_000
  let outline = try ModelOutline(settings.models.student.path)
  let student = outline.cost(of: photo)
  let teacher =
    settings.endpoints[.teacher] == nil
    ? try ModelOutline(settings.models.teacher.path).cost(of: photo) : nil
  // One image with its instructions stands in for the trials of `comd data check`.
  let (turn, judgement) = (20 + min(40, settings.maxTokens.answer), 300)
  let passes: Double = settings.finetune.adapters == nil ? 3 : 2
  let answers = teacher?.forward(tokens: each * turn) ?? 0
  let operations = [
    "answering": answers, "augmenting": answers,
    "tuning": Double(settings.finetune.epochs)
      * (student.tower + passes * student.decoder(tokens: each * turn)),
    "assessing": student.forward(tokens: each * turn)
      + (teacher?.forward(tokens: 2 * each * judgement) ?? 0),
  ]
  let rate = operationsPerSecond(.f32)
  let trial = TimeEstimate.Trial(
    conversations: 0, questions: each, seconds: operations.mapValues { $0 / rate })
  let estimate = TimeEstimate(
    trials: [trial], conversations: 0, questions: images * each,
    firstInstructions: generates ? images * each : nil, method: settings.method,
    trainOn: settings.trainOn)
  let counts = settings.method.instructionsByIteration(first: images * each)
  let rows = student.imageTokens + turn * (counts.last ?? 0) / images
  let memory = try WorkerMemory(settings, rows: rows, workers: [1, 2])
  let bytes =
    (memory.training.values.max() ?? 0) + memory.student.least + (memory.teacher?.least ?? 0)
  var lines = [
    "each worker will need up to \(short(Double(bytes) / 0x1p30)) GiB of memory",
    (generates ? "" : "for example, ")
      + "\(counts.count) iterations on \(images) images with \(each) instructions each take "
      + "roughly \(short(estimate.all.to / 3_600)) hours on this machine; "
      + "`comd data check` measures it",
  ]
  if student.tiles > 1 {
    lines.append(
      "the student splits a photo into \(student.tiles) tiles; "
        + "`comd model convert --image-side` makes a faster one that uses fewer")
  } else if case .area = outline.imageProcessor?.resize {
    lines.append(
      "this assumes images of 640 × 480 pixels; larger ones take much longer; "
        + "`comd model convert --image-side` makes a student that scales them down")
  }
  return lines
}

/// Roughly how long this machine takes to train and validate a task's student, in seconds.
///
/// - Parameters:
///   - shapes: of typical samples, if they are known.
///   - model: in place of the student of the settings.
func studentSeconds(
  _ settings: ClusterSettings, _ split: TaskSplit, like shapes: [SampleShape] = [],
  as model: ModelOutline? = nil
) throws -> Double {
  if let classifier = settings.classifier {
    // Usually, one encoder sees all images, and the others only the pilot's.
    let each = try classifier.encoders.map { try ClassifierConfig($0).forwardOperations }
    let (largest, images) = (each.max() ?? 0, split.training.count)
    let features =
      Double(min(images, 250)) * (each.reduce(0, +) - largest)
      + Double(images + split.evaluation.count + (split.candidates?.count ?? 0)) * largest
    let trained = settings.finetune.trained == .heads ? 0 : settings.finetune.epochs * images
    return features / operationsPerSecond(settings.task?.studentPrecision ?? .f32)
      + 3 * Double(trained) * largest / operationsPerSecond(settings.models.student.precision)
  }
  var outline = try model ?? ModelOutline(settings.models.student.path)
  // Until the input is chosen, the forecast is for the cheapest.
  if model == nil, settings.task?.resolution == .auto,
    let limited = outline.imageProcessor?.limited(toSide: outline.tileSide ?? 384)
  {
    outline = ModelOutline(outline.config, limited)
  }
  let costs = (shapes.isEmpty ? [(photo, 40)] : shapes).map { (outline.cost(of: $0), $1) }
  let tower = costs.reduce(0) { $0 + $1.0.tower } / Double(costs.count)
  let decoder = costs.reduce(0) { $0 + $1.0.decoder(tokens: $1.1) } / Double(costs.count)
  let (validation, candidates) = (split.evaluation.count, split.candidates?.count ?? 0)
  var (trained, answered) = (0, validation + candidates)
  for iteration in 0..<(candidates > 0 ? settings.method.iterations : 1) {
    let samples = split.training.count + iteration * (split.perIteration ?? 0)
    let arguments = settings.finetune.extended(to: settings.minSteps.finetune, samples: samples)
    trained += arguments.epochs * samples
    answered += validation
  }
  let training = split.training.count + candidates
  // The outputs of a frozen vision encoder are cached.
  let encoded = settings.finetune.trained == .all ? trained + answered : training + validation
  let (precision, inference) = (settings.models.student.precision, settings.task?.studentPrecision)
  let speedup = operationsPerSecond(inference ?? precision) / operationsPerSecond(precision)
  // Frozen weights need no gradient.
  let passes = settings.finetune.adapters == nil ? 3 : 2
  var operations =
    Double(encoded) * tower / (settings.finetune.trained == .all ? 1 : speedup)
    + Double(passes * trained + answered) * decoder
  if let distillation = settings.encoderDistillation {
    let images = min(split.training.count + split.unused, distillation.maxImages)
    let teacher = try ModelOutline(distillation.teacher.path).cost(of: photo)
    let epochs = settings.pretrain.extended(to: settings.minSteps.pretrain, samples: images).epochs
    let targets = teacher.tower / Double(max(1, teacher.tiles))
    operations += Double(images) * (Double(3 * epochs) * tower + targets)
  }
  return operations / operationsPerSecond(precision)
}

/// An image's size, and the text tokens of its prompt and answer.
typealias SampleShape = (size: ImageProcessor.Size, tokens: Int)

/// The size of a typical image.
private let photo = ImageProcessor.Size(height: 480, width: 640)

/// End to end, runs reach about half of the CPU's peak FLOP/s in f32, and all of it in a lower
/// precision.
func operationsPerSecond(_ precision: Precision) -> Double {
  (precision == .f32 ? 0.5 : 1) * 1e9 * peakGigaflops() * Double(availableProcessors())
}
