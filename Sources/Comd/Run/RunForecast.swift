import ComdCoordinatorCore
import ComdDatasets
import ComdDistillation
import ComdDomain
import ComdFormats
import ComdRecipes
import ComdSettings
import ComdTransformer
import ComdWorkerRuntime

/// The memory and time of a run without a task, estimated from the model configs alone by counting
/// FLOPs for typical instructions and images. `comd data check` measures instead, but needs the
/// weights.
struct RunForecast {
  /// The forecast does not read a file of instructions, so it assumes this many images for one.
  private static let exampleImageCount = 1_000
  private static let bytesPerToken = 4
  /// What a chat template adds to each turn.
  private static let templateTokens = 10
  private static let typicalInstructionTokens = 20
  private static let typicalAnswerTokens = 40
  /// The judge reads its prompt, the instruction and both answers.
  private static let typicalJudgmentTokens = 300
  /// Each pair of answers is judged in both orders.
  private static let judgmentsPerInstruction = 2

  private let settings: RunSettings
  private let student: ModelOutline
  /// Nil for a teacher at an endpoint, which takes no time on this machine.
  private var teacher: ModelOutline?
  /// The images of the first iteration, and its instructions.
  private var imageCount: Int
  private var firstInstructionCount: Int
  /// A turn is an instruction and its answer.
  private var tokensPerTurn: Int

  /// The forecast before the instructions have been read.
  init(_ settings: RunSettings) throws {
    self.settings = settings
    student = try outlineForForecast(settings)
    if settings.endpoints[.teacher] == nil, !settings.isExternal(.teacher) {
      let outline = try ModelOutline(settings.models.teacher.path)
      let side = settings.models.teacher.resolution.teacherSide(for: nil)
      let limited = side.flatMap { outline.imageProcessor?.limited(toSide: $0) }
      teacher = limited.map { ModelOutline(outline.config, $0) } ?? outline
    }
    if settings.instructionsToGenerate != nil {
      imageCount = max(1, try ImageListing(folder: settings.data.images).images.count)
    } else {
      imageCount = Self.exampleImageCount
    }
    let perImage = settings.reading.instructionsPerImage ?? RunOptions.defaultInstructionsPerImage
    firstInstructionCount = imageCount * perImage
    tokensPerTurn =
      Self.typicalInstructionTokens + min(Self.typicalAnswerTokens, settings.maxTokens.answer)
  }

  /// The forecast for the student alone, from the run's plan and from real answers.
  init(
    _ settings: RunSettings, _ preview: InstructionPreview, examples: [InstructionPreview.Example]
  ) throws {
    try self.init(settings)
    teacher = nil
    imageCount = max(1, preview.firstImages)
    firstInstructionCount = preview.firstInstructions
    let bytes = examples.compactMap { example in
      example.answer.map { $0.utf8.count + (example.instruction?.transcript.utf8.count ?? 0) }
    }
    if bytes.isEmpty { return }
    tokensPerTurn = Self.templateTokens + bytes.reduce(0, +) / bytes.count / Self.bytesPerToken
  }

  /// The most requests to teacher, judge and augmentor, apart from retries and benchmarks.
  var requests: Int {
    let method = settings.method
    if let limit = method.maxTeacherRequests { return limit }
    let answers = instructionCounts.last ?? 0
    let first = generatesInstructions ? firstInstructionCount : 0
    // Not every instruction can be written as part of a list.
    let written = max(0, answers - firstInstructionCount)
    let assessed = zip(1..., instructionCounts).map(method.assessedCount).reduce(0, +)
    let judgments = method.requestsForJudgeTrial + Self.judgmentsPerInstruction * assessed
    let validation = settings.data.validationSize(of: firstInstructionCount)
    return first + validation + answers + written
      + (settings.method.scores == .agreement ? 0 : judgments)
  }

  private var generatesInstructions: Bool { settings.instructionsToGenerate != nil }
  private var studentCost: ModelCost { student.cost(of: SampleShape.typical.size) }

  private var instructionsPerImage: Int {
    max(1, (firstInstructionCount + imageCount / 2) / imageCount)
  }

  /// The total number of instructions in each iteration.
  private var instructionCounts: [Int] {
    settings.method.instructionsByIteration(first: firstInstructionCount)
  }

  /// The FLOPs for one image with its instructions, keyed by `RunPhase.kind`.
  private var flopsByPhase: [String: Double] {
    let textTokens = instructionsPerImage * tokensPerTurn
    let teacherCost = teacher?.cost(of: SampleShape.typical.size)
    let teacherFlops: Double = teacherCost?.forward(tokens: textTokens) ?? 0
    let decoderFlops = studentCost.decoder(tokens: textTokens)
    // The outputs of a frozen vision encoder are cached, so only a new image costs its FLOPs.
    let trainsTower = settings.finetune.trained.includesVision
    let towerFlops = trainsTower ? Double(TrainingPasses.allWeights) * studentCost.tower : 0
    let epochFlops = towerFlops + Double(TrainingPasses.ofDecoder(settings)) * decoderFlops
    let fineTuningFlops = Double(settings.finetune.epochs) * epochFlops

    var assessingFlops = decoderFlops
    let usesJudge = settings.method.scores != .agreement
    if usesJudge, let teacherCost {
      let judgments = Self.judgmentsPerInstruction * instructionsPerImage
      assessingFlops += teacherCost.forward(tokens: judgments * Self.typicalJudgmentTokens)
    }
    return [
      RunPhase.answering(1).kind: teacherFlops,
      RunPhase.fineTuning(1).kind: fineTuningFlops,
      RunPhase.assessing(1).kind: assessingFlops,
      RunPhase.augmenting(1).kind: teacherFlops + studentCost.tower,
    ]
  }

  /// The upper estimate for all iterations.
  var totalSeconds: Double {
    let flopsPerSecond = operationsPerSecond(.f32)
    // One image with its instructions stands in for the trials of `comd data check`.
    let trial = TimeEstimate.Trial(
      conversations: 0, questions: instructionsPerImage,
      seconds: flopsByPhase.mapValues { $0 / flopsPerSecond })
    let estimate = TimeEstimate(
      trials: [trial], conversations: 0, questions: firstInstructionCount,
      firstInstructions: generatesInstructions ? firstInstructionCount : nil,
      method: settings.method)
    return estimate.all.to
  }

  /// A worker's memory peaks in the last iteration, in which an image has the most instructions.
  private func peakWorkerBytes() throws -> Int {
    let lastInstructionCount = instructionCounts.last ?? 0
    let sampleTokens = studentCost.imageTokens + tokensPerTurn * lastInstructionCount / imageCount
    let memory = try WorkerMemory(settings, rows: sampleTokens, workers: [1, 2])
    let trainingBytes = memory.training.values.max() ?? 0
    let teacherBytes = memory.teacher?.least ?? 0
    return trainingBytes + memory.student.least + teacherBytes
  }
}

// MARK: - Wording

extension RunForecast {
  private static let bytesPerGiB: Double = 0x1p30
  /// The progress bar and the preview have better estimates. Before the download, it only matters
  /// whether the run will be long.
  private static let longRunSeconds: Double = 3_600

  /// The forecast as lines for the user.
  func sentences() throws -> [String] {
    let memoryGiB = Double(try peakWorkerBytes()) / Self.bytesPerGiB
    var lines = ["each worker will need up to \(short(memoryGiB)) GiB of memory"]
    if totalSeconds >= Self.longRunSeconds { lines.append(timeSentence) }
    if let advice = imageSizeAdvice { lines.append(advice) }
    return lines
  }

  private var timeSentence: String {
    let iterations =
      instructionCounts.count == 1 ? "one iteration" : "\(instructionCounts.count) iterations"
    return "this run is long: \(instructionCounts.last ?? 0) typical instructions in \(iterations) "
      + "take roughly \(clock(totalSeconds)) on this machine"
  }

  private var imageSizeAdvice: String? {
    if studentCost.tiles > 1 {
      return "the student splits a photo into \(studentCost.tiles) tiles; "
        + "a lower --resolution is faster"
    }
    guard case .area = student.imageProcessor?.resize else { return nil }
    let size = SampleShape.typical.size
    return "this assumes images of \(size.width) × \(size.height) pixels; larger ones take much "
      + "longer; --resolution scales them down"
  }
}
