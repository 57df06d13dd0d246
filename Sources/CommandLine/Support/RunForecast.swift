import Datasets
import Distillation
import Domain
import Executors
import Formats
import Kernels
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
  let student = ModelCost(try ModelOutline(settings.models.student.path))
  let teacher =
    settings.endpoints[.teacher] == nil
    ? ModelCost(try ModelOutline(settings.models.teacher.path)) : nil
  let (turn, judgement) = (20 + min(40, settings.maxTokens.answer), 300)
  let counts = settings.method.instructionsByIteration(first: images * each)
  var operations = 0.0
  if generates { operations += teacher?.operations(images, tokens: images * each * 2 * turn) ?? 0 }
  for questions in counts {
    // With the backward pass, a decoder takes three times as long; with LoRA, twice.
    let epoch = student.operations(
      images, tokens: questions * turn, passes: settings.finetune.adapters == nil ? 3 : 2)
    operations +=
      Double(settings.finetune.epochs) * epoch
      + student.operations(images, tokens: questions * turn)
    operations += teacher?.operations(3 * images, tokens: 2 * questions * (turn + judgement)) ?? 0
  }
  // End to end, runs reach about half of the CPU's peak FLOP/s.
  let hours = operations / (0.5e9 * peakGigaflops() * Double(availableProcessors())) / 3_600
  let rows = student.imageTokens + turn * (counts.last ?? 0) / images
  let memory = try WorkerMemory(settings, rows: rows, workers: [1, 2])
  let bytes =
    (memory.training.values.max() ?? 0) + memory.student.least + (memory.teacher?.least ?? 0)
  var lines = [
    "each worker will need up to \(short(Double(bytes) / 0x1p30)) GiB of memory",
    (generates ? "" : "for example, ")
      + "\(counts.count) iterations on \(images) images with \(each) instructions each take "
      + "roughly \(short(hours)) hours on this machine; `comd data check` measures it",
  ]
  if student.tiles > 1 {
    lines.append(
      "the student splits a photo into \(student.tiles) tiles; "
        + "`comd model convert --image-side` makes a faster one that uses fewer")
  } else if case .area = try ModelOutline(settings.models.student.path).imageProcessor?.resize {
    lines.append(
      "this assumes images of 640 × 480 pixels; larger ones take much longer; "
        + "`comd model convert --image-side` makes a student that scales them down")
  }
  return lines
}

/// Roughly how long this machine takes to train and validate a task's student, in seconds.
func studentSeconds(_ settings: ClusterSettings, _ split: TaskSplit) throws -> Double {
  let student = ModelCost(try ModelOutline(settings.models.student.path))
  let (validation, candidates) = (split.evaluation.count, split.candidates?.count ?? 0)
  var (trained, answered) = (0, validation + candidates)
  for iteration in 0..<(candidates > 0 ? settings.method.iterations : 1) {
    let samples = split.training.count + iteration * (split.perIteration ?? 0)
    let arguments = settings.finetune.extended(to: settings.minSteps.finetune, samples: samples)
    trained += arguments.epochs * samples
    answered += validation
  }
  let (tokens, training) = (40, split.training.count + candidates)
  var operations =
    student.operations(trained, tokens: trained * tokens, passes: 3)
    + student.operations(answered, tokens: answered * tokens)
  // The outputs of a frozen vision encoder are cached.
  if settings.finetune.trained != .all {
    operations -= Double(trained + answered - training - validation) * student.tower
  }
  if let distillation = settings.encoderDistillation {
    let images = min(training, distillation.maxImages)
    let teacher = ModelCost(try ModelOutline(distillation.teacher.path))
    let epochs = settings.pretrain.extended(to: settings.minSteps.pretrain, samples: images).epochs
    let targets = teacher.tower / Double(max(1, teacher.tiles))
    operations += Double(images) * (Double(3 * epochs) * student.tower + targets)
  }
  // Of the CPU's peak FLOP/s in f32.
  let share = settings.models.student.precision == .bf16 ? 1 : 0.5
  return operations / (share * 1e9 * peakGigaflops() * Double(availableProcessors()))
}

/// Floating-point operations of a model, for photographs of 640 × 480 pixels.
private struct ModelCost {
  private let perToken: Double
  private(set) var tower = 0.0
  private(set) var tiles = 0
  private(set) var imageTokens = 0

  init(_ outline: ModelOutline) {
    func parameters(_ part: ParameterLayout.Part) -> Double {
      Double(outline.partSizes.first { $0.part == part }?.parameters ?? 0)
    }
    perToken = 2 * parameters(.language)
    guard let vlm = outline.vlm,
      let (tiles, size) = outline.imageProcessor?.output(for: .init(height: 480, width: 640))
    else { return }
    let patches = size.height / vlm.tower.patchSize * (size.width / vlm.tower.patchSize)
    let attention = 2 * Double(vlm.visionLayersUsed * vlm.tower.hiddenSize) * Double(patches)
    tower = 2 * Double(tiles * patches) * (parameters(.vision) + attention)
    (self.tiles, imageTokens) = (tiles, tiles * patches / vlm.patchesPerFeature)
  }

  func operations(_ images: Int, tokens: Int, passes: Double = 1) -> Double {
    Double(images) * tower + passes * perToken * Double(images * imageTokens + tokens)
  }
}
