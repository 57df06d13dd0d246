import ComdBackends
import ComdBlobStore
import ComdChat
import ComdClients
import ComdCoordinatorCore
import ComdData
import ComdFormats
import ComdMessages
import ComdOpenEnded
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTaskRules
import ComdTransformer
import Foundation

/// The inputs that a student could have, and how they are measured.
struct InputChoice: Sendable {
  /// A training image, with its label or the teacher's answer.
  struct Example: Sendable {
    var image: InputImage
    var prompt: [Message<Digest>]
    var answer: String
    var size: ImageProcessor.Size

    /// The prompt is assumed to have 20 tokens, and the answer one token for three bytes.
    var textTokens: Int { 20 + answer.utf8.count / 3 }
  }

  struct Examples: Sendable {
    /// The first training images.
    var first: [Example]
    /// The first training images that have blank margins; empty if those are rare.
    var withMargins: [Example]
  }

  private let settings: RunSettings
  private let outline: ModelOutline
  private let processor: ImageProcessor
  /// Longer sides in pixels, in ascending order. Each gives the student a different input.
  private let sides: [Int]
  private let reporter: Reporter

  /// Three tiles along the longer side cost up to ten times as much as one. A fourth side is only
  /// suggested by the verdict.
  private static let triedSidesMax = 3
  /// The number of images that are searched for blank margins.
  private static let searchedImagesMax = 200

  /// Nil if the student has no image processor that can be changed.
  init?(_ settings: RunSettings, _ reporter: Reporter) throws {
    guard let processor = try? ImageProcessor.find(in: settings.models.student.path),
      processor.resolutions == nil
    else { return nil }
    self.settings = settings
    self.processor = processor
    self.reporter = reporter
    outline = try ModelOutline(settings.models.student.path)
    let candidates =
      outline.tileSide.map { tile in (1...4).map { $0 * tile } } ?? inputSidesWithoutTiles
    var sides = [candidates[0]]
    for (smaller, side) in zip(candidates, candidates.dropFirst())
    where processor.limited(toSide: side) != processor.limited(toSide: smaller) {
      sides.append(side)
    }
    self.sides = sides
  }

  /// The precision in which the student answers.
  var precision: Precision { settings.answeringPrecision ?? settings.models.student.precision }

  /// An external engine runs only on workers, and a person is asked only by the coordinator.
  var canAskTeacher: Bool {
    if let endpoint = settings.endpoints[.teacher] { return !endpoint.isHuman }
    return !settings.isExternal(.teacher)
  }

  private var pixelMapping: PixelMapping { settings.task?.pixelMapping ?? .standard }

  /// False if there is only one input: a model of one size, and square images.
  var hasAlternatives: Bool {
    get throws {
      if sides.count > 1 { return true }
      if settings.task == nil { return false }
      var sizes: [ImageProcessor.Size] = []
      var listed = 0
      _ = try ImageListing(folder: settings.data.images) { name in
        let image = try? InputImage(file: settings.data.images + "/" + name.text)
        if let size = image.flatMap(Self.size) { sizes.append(size) }
        listed += 1
        return listed < InputTrial.images
      }
      return isChangedByPadding(sizes, side: sides[0])
    }
  }

  /// If nothing could be measured, the student sees as much as the teacher does by default.
  var unmeasuredResolution: TaskSettings.Resolution {
    guard
      let teacherSide = TaskSettings.Resolution.auto.teacherSide(for: settings.task?.definition),
      let side = sides.last(where: { $0 <= teacherSide })
    else { return .pixels(sides[0]) }
    return .pixels(side)
  }

  private func processor(side: Int, pads: Bool) -> ImageProcessor {
    var limited = processor.limited(toSide: side) ?? processor
    limited.pads = pads
    return limited
  }

  /// Whether padding changes the aspect ratio by more than a tenth for a quarter of the images.
  private func isChangedByPadding(_ sizes: [ImageProcessor.Size], side: Int) -> Bool {
    func aspectRatio(_ size: ImageProcessor.Size) -> Double {
      Double(size.width) / Double(size.height)
    }
    let padding = processor(side: side, pads: true)
    let changed = sizes.count { size in
      let before = aspectRatio(size)
      let after = aspectRatio(padding.paddedSize(of: size))
      return max(after / before, before / after) > 1.1
    }
    return changed > 0 && 4 * changed >= sizes.count
  }

  /// Nil if the image cannot be read.
  private static func size(of image: InputImage) -> ImageProcessor.Size? {
    guard let size = try? Image.decode(image.read(), name: image.name, downTo: 1).fullSize else {
      return nil
    }
    return ImageProcessor.Size(height: size.height, width: size.width)
  }
}

// MARK: - Examples

extension InputChoice {
  /// The answered instructions about a single image.
  func examples(from answered: [InstructionSample.Example]) -> Examples {
    let examples = answered.compactMap { example -> Example? in
      guard example.images.count == 1, let size = Self.size(of: example.images[0]),
        let prompt = example.instruction?.messages, let answer = example.answer
      else { return nil }
      return Example(image: example.images[0], prompt: prompt, answer: answer, size: size)
    }
    return Examples(first: examples, withMargins: [])
  }

  /// Images that cannot be read, or that get no answer, are skipped.
  func examples(of task: TaskSettings, from sample: ImageSample) async throws -> Examples {
    let training = sample.split.training
    let first = Array(training.indices.prefix(InputTrial.images))
    let withMargins = try indicesWithMargins(in: sample)
    let indices = Set(first + withMargins).sorted()
    let answers = try await answers(about: indices.map { training[$0] }, from: sample)
    var examples: [Int: Example] = [:]
    for (index, answer) in zip(indices, answers) {
      let image = sample.image(training[index])
      guard let answer, let size = Self.size(of: image) else { continue }
      let question = Message.user(task.definition.prompt, images: [image.digest])
      examples[index] = Example(image: image, prompt: [question], answer: answer, size: size)
    }
    return Examples(
      first: first.compactMap { examples[$0] },
      withMargins: withMargins.compactMap { examples[$0] })
  }

  /// The indices of the first training images that trimming changes; none if those are rare.
  private func indicesWithMargins(in sample: ImageSample) throws -> [Int] {
    var indices: [Int] = []
    for (index, item) in sample.split.training.prefix(Self.searchedImagesMax).enumerated() {
      if indices.count == InputTrial.images { break }
      try Task.checkCancellation()
      let file = sample.image(item)
      let image = try? Image.decode(
        file.read(), name: file.name, mapping: pixelMapping, downTo: 512
      ).image
      if let image, image.trimmed() != image { indices.append(index) }
    }
    return indices.count < InputTrial.imagesMin ? [] : indices
  }

  /// For each image, its label or else the teacher's answer; nil if it has neither.
  private func answers(about items: [TaskSplit.Item], from sample: ImageSample) async throws
    -> [String?]
  {
    let labels = items.map(\.label?.text)
    guard canAskTeacher, labels.contains(nil) else { return labels }
    do {
      return try await sample.asking(settings, reporter) { teacher in
        try await reporter.map(items, "asking the teacher", unit: "images") { item -> String? in
          if let label = item.label { return label.text }
          do {
            return try await teacher.answer(sample.image(item)).answer.text
          } catch ComdError.unanswered {
            return nil
          }
        }
      }.value
    } catch let shortage as MemoryShortage {
      reporter.warning("the teacher cannot be loaded here: \(shortage)")
      return labels
    }
  }
}

// MARK: - Measuring

extension InputChoice {
  /// Measures whether trimming helps, and then larger and larger sides for as long as they help.
  ///
  /// - Returns: an empty trial if there are too few examples.
  func trial(on examples: Examples) throws -> InputTrial {
    var trial = InputTrial()
    guard examples.first.count >= InputTrial.imagesMin else {
      reporter.warning(
        "there are too few answers to choose the image resolution; to set it, pass --resolution")
      return trial
    }
    let compute = try InferenceOptions().compute()
    let model = try Model.load(
      settings.models.student.path, for: .generation(precision, on: compute))
    let trainer = Trainer(model: model, trained: .projector, compute: compute)
    do {
      trial.trimming = try measureTrimming(on: examples.withMargins, trainer)
      try measureSides(on: examples.first, trainer, into: &trial)
    } catch InputError.tooLong {
      // This input exceeds the student's context, and so would any larger one.
    }
    return trial
  }

  /// The smallest side without and with trimming; nil if there are too few examples, or if a loss
  /// is not finite.
  private func measureTrimming(on examples: [Example], _ trainer: Trainer) throws
    -> [InputTrial.Input]?
  {
    guard examples.count >= InputTrial.imagesMin else { return nil }
    reporter.info("trying \(examples.count) images with and without their blank margins")
    let inputs = try [false, true].map { trims in
      try measure(side: sides[0], trims: trims, pads: false, on: examples, trainer)
    }
    return inputs.allSatisfy(\.loss.isFinite) ? inputs : nil
  }

  private func measureSides(
    on examples: [Example], _ trainer: Trainer, into trial: inout InputTrial
  )
    throws
  {
    let trims = trial.needsTrimming
    let examples = trims ? try examples.map(withTrimmedSize) : examples
    let sizes = examples.map(\.size)
    // The 90th percentile, so that a few large images do not cause a larger input.
    let longerSides = sizes.map { max($0.width, $0.height) }.sorted()
    let imageSide = longerSides[sizes.count - 1 - sizes.count / 10]

    for (index, side) in sides.enumerated() {
      if index > 0 {
        let imagesHaveMorePixels = sides[index - 1] < imageSide
        guard trial.needsLargerSide, imagesHaveMorePixels else { return }
      }
      guard index < Self.triedSidesMax else {
        trial.nextSide = side
        return
      }
      trial.record(try measure(side: side, trims: trims, pads: false, on: examples, trainer))
      if settings.task != nil, isChangedByPadding(sizes, side: side) {
        trial.record(
          try measure(side: side, trims: trims, pads: true, on: examples, trainer))
      }
      // A side without a finite loss suggests corrupt weights, which more pixels would not help.
      guard trial.inputs.last?.side == side else { return }
    }
  }

  /// How likely the untrained student finds the examples' answers, given this input.
  private func measure(
    side: Int, trims: Bool, pads: Bool, on examples: [Example], _ trainer: Trainer
  ) throws -> InputTrial.Input {
    let processor = processor(side: side, pads: pads)
    let encoder = try PromptEncoder(trainer.model)
    let name = "resolution \(TaskSettings.Resolution.pixels(side, trims: trims, pads: pads))"
    let progress = reporter.progress("trying image " + name, unit: "images", total: examples.count)
    let start = ContinuousClock.now
    var losses: [Double] = []
    for example in examples {
      try Task.checkCancellation()
      progress.update(losses.count)
      var image = try decode(example)
      if trims { image = image.trimmed() }
      let turn = Turn(prompt: example.prompt, answer: example.answer)
      let sample = settings.models.student.chatTemplate.singleTurnSample([turn])
      let encoded = try encoder.read(sample)
      let pixels = ModelImage(try processor.pixelValues(of: image, name: example.image.name))
      let input = TrainingInput(
        images: [pixels], prefix: encoded.prefix, branches: encoded.branches)
      losses.append(try trainer.loss(of: [input]).loss)
    }
    progress.finish(examples.count)

    var input = InputTrial.Input(
      side: side, pads: pads, gigaflops: meanGigaflops(of: examples, processor), losses: losses)
    if trims { input.trims = true }
    input.seconds = (.now - start) / .seconds(1)
    if !input.loss.isFinite {
      reporter.info("\(name): skipped, because the untrained student's loss is not finite")
    }
    return input
  }

  /// The cost of a forward pass with this image processor.
  private func meanGigaflops(of examples: [Example], _ processor: ImageProcessor) -> Double {
    let model = ModelOutline(outline.config, processor)
    let operations = examples.map { model.cost(of: $0.size).forward(tokens: $0.textTokens) }
    return operations.reduce(0, +) / 1e9 / Double(examples.count)
  }

  private func decode(_ example: Example) throws -> Image {
    try Image.decode(example.image.read(), name: example.image.name, mapping: pixelMapping)
  }

  private func withTrimmedSize(_ example: Example) throws -> Example {
    let image = try decode(example).trimmed()
    var trimmed = example
    trimmed.size = ImageProcessor.Size(height: image.height, width: image.width)
    return trimmed
  }
}
