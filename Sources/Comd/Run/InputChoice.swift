import BlobStore
import ChatTemplates
import CoordinatorCore
import Datasets
import Domain
import Formats
import Foundation
import PromptEncoding
import RecipeFiles
import Settings
import Store
import Tasks
import Transformer

// `resolution: auto` for a vision-language student: performs an `InputTrial` in this process.

extension Run {
  /// The run with the input that its student needs. The teacher's answers go into the ledger, so
  /// the run does not ask for them again.
  func choosingInput() async throws -> Run {
    guard let task = settings.task, task.resolution == .auto, settings.classifier == nil,
      !settings.isExternal(.student), !settings.hasPretraining,
      try RunStore(reading: folder).phase() == .preparing,
      // A task's student has been trained for its input.
      try TaskCard.read(inModel: settings.models.student.path) == nil,
      let choice = try InputChoice(settings, reporter), try choice.isOpen
    else { return self }
    let stored = try TaskPreview(
      settings, runFolder: folder, resultsFrom: resultsFrom, isQuiet: true,
      log: reporter.serviceLog("coordinator"))
    let (examples, withMargins): ([InputChoice.Example], [InputChoice.Example])
    do {
      defer { stored.close() }
      (examples, withMargins) = try await choice.examples(from: stored)
    }
    var trial = try choice.trial(on: examples, withMargins: withMargins, stored.split)
    // Forecasts start from the peak FLOP/s of one core, which two hyperthreads do not double.
    let rate = operationsPerSecond(task.studentPrecision ?? settings.models.student.precision)
    let slowdown = trial.slowdown(from: rate)
    trial.shrinking?.seconds *= slowdown
    var run = self
    run.resultsFrom = nil
    let resolution =
      trial.chosen.flatMap { TaskSettings.Resolution($0.name) } ?? choice.unmeasured
    run.settings.task?.resolution = resolution
    let store = try RunStore(folder: folder)
    defer { store.close() }
    try store.setFact(ClusterSettings.resolutionFact, resolution.description)
    try store.setValue(inputTrialFact, trial)
    try run.settings.prepareStudent(in: store, after: nil, reporter)
    let seconds = try studentSeconds(run.settings, stored.split, like: examples.map(\.shape))
    reporter.info(
      "the student gets --resolution \(resolution); training and validating it takes up to roughly "
        + "\(clock(slowdown * seconds)) on this machine")
    return run
  }
}

private struct InputChoice: Sendable {
  struct Example: Sendable {
    var image: InputImage
    var answer: String
    var size: ImageProcessor.Size

    var shape: SampleShape { (size, tokens: 20 + answer.utf8.count / 3) }
  }

  private let settings: ClusterSettings
  private let task: TaskSettings
  private let outline: ModelOutline
  private let processor: ImageProcessor
  /// Ascending, each with another input. The last of `sidesMax` + 1 is not tried.
  private let sides: [Int]
  private let reporter: Reporter

  /// Three tiles along the longer side cost up to ten times as much as one.
  private static let sidesMax = 3
  /// The images that are searched for blank margins.
  private static let searchedMax = 200

  /// Nil if the student has no image processor that can be changed.
  init?(_ settings: ClusterSettings, _ reporter: Reporter) throws {
    guard let task = settings.task,
      let processor = try? ImageProcessor.find(in: settings.models.student.path),
      processor.resolutions == nil
    else { return nil }
    (self.settings, self.task, self.processor, self.reporter) = (
      settings, task, processor, reporter
    )
    outline = try ModelOutline(settings.models.student.path)
    let all =
      outline.tileSide.map { tile in (1...4).map { $0 * tile } } ?? [384, 768, 1_280, 2_048]
    sides = all.indices.filter {
      $0 == 0 || processor.limited(toSide: all[$0]) != processor.limited(toSide: all[$0 - 1])
    }.map { all[$0] }
  }

  private func processor(side: Int, pads: Bool) -> ImageProcessor {
    var limited = processor.limited(toSide: side) ?? processor
    limited.pads = pads
    return limited
  }

  /// Whether padding adds more than a tenth to a quarter of the images.
  private func isChangedByPadding(_ sizes: [ImageProcessor.Size], side: Int) -> Bool {
    let padding = processor(side: side, pads: true)
    let changed = sizes.count { size in
      let padded = padding.paddedSize(of: size)
      let aspects = [padded, size].map { Double($0.width) / Double($0.height) }
      return max(aspects[0] / aspects[1], aspects[1] / aspects[0]) > 1.1
    }
    return changed > 0 && 4 * changed >= sizes.count
  }

  /// False if there is only one input: a model of one size, and square images.
  var isOpen: Bool {
    get throws {
      if sides.count > 1 { return true }
      var (sizes, tried) = ([ImageProcessor.Size](), 0)
      _ = try ImageListing(folder: settings.data.images) { name in
        let image = try? InputImage(file: settings.data.images + "/" + name.text)
        sizes += [image.flatMap(Self.size)].compactMap(\.self)
        tried += 1
        return tried < InputTrial.images
      }
      return isChangedByPadding(sizes, side: sides[0])
    }
  }

  private static func size(of image: InputImage) -> ImageProcessor.Size? {
    (try? Image.decode(image.read(), name: image.name, downTo: 1).fullSize)
      .map { .init(height: $0.height, width: $0.width) }
  }

  /// For lack of answers: as much as the teacher sees.
  var unmeasured: TaskSettings.Resolution {
    let side = TaskSettings.Resolution.auto.teacherSide(for: task.definition) ?? 0
    return .pixels(sides.last { $0 <= side } ?? sides[0])
  }

  /// The places of the first training images that trimming changes; none if those are rare.
  private func placesWithMargins(in stored: TaskPreview) throws -> [Int] {
    var places: [Int] = []
    for (place, item) in stored.split.training.prefix(Self.searchedMax).enumerated()
    where places.count < InputTrial.images {
      try Task.checkCancellation()
      let file = stored.image(item)
      let image = try? Image.decode(
        file.read(), name: file.name, mapping: task.pixelMapping, downTo: 512
      ).image
      if image?.trimmed() != image { places.append(place) }
    }
    return places.count < InputTrial.imagesMin ? [] : places
  }

  /// The first training images, and the first with blank margins, with their labels or the
  /// teacher's answers.
  func examples(from stored: TaskPreview) async throws -> (first: [Example], margins: [Example]) {
    let first = Array(stored.split.training.indices.prefix(InputTrial.images))
    let margins = try placesWithMargins(in: stored)
    let places = Set(first + margins).sorted()
    let items = places.map { stored.split.training[$0] }
    var answers = items.map(\.label?.text)
    let canAsk = !settings.isExternal(.teacher) || settings.endpoints[.teacher] != nil
    if canAsk, answers.contains(nil) {
      do {
        answers = try await stored.asking(settings, reporter) { model in
          try await reporter.map(items, "answering", unit: "images") { item -> String? in
            if let label = item.label { return label.text }
            do { return try await model.answer(stored.image(item)).answer.text } catch ComdError
              .unanswered
            { return nil }
          }
        }.value
      } catch let shortage as MemoryShortage {
        reporter.warning("the teacher cannot be loaded here: \(shortage)")
      }
    }
    var examples: [Int: Example] = [:]
    for (place, answer) in zip(places, answers) {
      let image = stored.image(stored.split.training[place])
      guard let answer, let size = Self.size(of: image) else { continue }
      examples[place] = Example(image: image, answer: answer, size: size)
    }
    return (first.compactMap { examples[$0] }, margins.compactMap { examples[$0] })
  }

  /// It is empty if there are too few examples.
  func trial(on examples: [Example], withMargins: [Example], _ split: TaskSplit) throws
    -> InputTrial
  {
    var trial = InputTrial()
    guard examples.count >= InputTrial.imagesMin else {
      reporter.warning("too few answers to measure which input the student needs; see --resolution")
      return trial
    }
    let (student, compute) = (settings.models.student, try InferenceOptions().compute())
    let model = try Model.load(
      student.path, for: .generation(task.studentPrecision ?? student.precision, on: compute))
    let trainer = Trainer(model: model, trained: .projector, compute: compute)
    if withMargins.count >= InputTrial.imagesMin {
      reporter.info("trying \(withMargins.count) images with and without their blank margins")
      do {
        trial.trimming = try [false, true].map {
          try measure(side: sides[0], trims: $0, pads: false, on: withMargins, trainer)
        }
      } catch InputError.tooLong {
        return trial
      }
    }
    let trims = trial.needsTrimming
    let examples = trims ? try examples.map(withTrimmedSize) : examples
    let sizes = examples.map(\.size)
    let longest =
      sizes.map { max($0.width, $0.height) }.sorted().dropLast(sizes.count / 10).last ?? 0
    for (index, side) in sides.enumerated() {
      guard index == 0 || trial.needsLargerSide && sides[index - 1] < longest else { break }
      guard index < Self.sidesMax else {
        trial.nextSide = side
        break
      }
      for pads in isChangedByPadding(sizes, side: side) ? [false, true] : [false] {
        do {
          trial.inputs.append(
            try measure(side: side, trims: trims, pads: pads, on: examples, trainer))
        } catch InputError.tooLong {
          return trial
        }
      }
    }
    guard let chosen = trial.chosen, chosen.side == outline.tileSide,
      try canDistillEncoder(of: student.path, at: chosen.side / 2),
      let config = try outline.vlm?.shrunk(toResolution: chosen.side / 2)
    else { return trial }
    var half =
      try longest <= chosen.side / 2
      ? chosen
      : measure(
        side: chosen.side, trims: trims, pads: chosen.pads, halves: true, on: examples, trainer)
    guard half.isAsGood(as: chosen) else { return trial }
    let shrunk = ModelOutline(
      .visionLanguage(config), processor.oneTile(of: chosen.side / 2, insteadOf: chosen.side))
    (half.side, half.gigaflops) = (chosen.side / 2, gigaflops(of: shrunk, examples))
    var next = settings
    next.encoderDistillation = EncoderDistillationSettings(teacher: student)
    let seconds = try studentSeconds(next, split, like: examples.map(\.shape), as: shrunk)
    let saved =
      1e9 * (chosen.gigaflops - half.gigaflops)
      / operationsPerSecond(task.studentPrecision ?? student.precision)
    trial.shrinking = .init(
      half, seconds: seconds, breakEvenImages: Int(min(1e15, seconds / max(1e-9, saved))))
    return trial
  }

  private func decode(_ example: Example) throws -> Image {
    try Image.decode(example.image.read(), name: example.image.name, mapping: task.pixelMapping)
  }

  private func withTrimmedSize(_ example: Example) throws -> Example {
    let image = try decode(example).trimmed()
    return Example(
      image: example.image, answer: example.answer,
      size: .init(height: image.height, width: image.width))
  }

  private func gigaflops(of model: ModelOutline, _ examples: [Example]) -> Double {
    examples.reduce(0) { $0 + model.cost(of: $1.size).forward(tokens: $1.shape.tokens) } / 1e9
      / Double(examples.count)
  }

  /// - Parameter halves: first reduces an image to what a shrunk student would see of it.
  private func measure(
    side: Int, trims: Bool, pads: Bool, halves: Bool = false, on examples: [Example],
    _ trainer: Trainer
  ) throws -> InputTrial.Input {
    let (processor, encoder) = (processor(side: side, pads: pads), try PromptEncoder(trainer.model))
    let shown = TaskSettings.Resolution.pixels(halves ? side / 2 : side, trims: trims, pads: pads)
    let name = "--resolution \(shown)"
    let progress = reporter.progress("trying " + name, unit: "images", total: examples.count)
    let start = ContinuousClock.now
    let losses = try examples.enumerated().map { number, example in
      try Task.checkCancellation()
      progress.update(number)
      var image = try decode(example)
      if trims { image = image.trimmed() }
      if halves {
        image = processor.padded(image)
        image = image.resized(
          width: min(image.width, side / 2), height: min(image.height, side / 2), processor.filter)
      }
      let question = Message.user(task.definition.prompt, images: [example.image.digest])
      let (prefix, branches, _) = try encoder.read(
        settings.models.student.chatTemplate.singleTurnSample([
          Turn(prompt: [question], answer: example.answer)
        ]))
      let pixels = ModelImage(try processor.pixelValues(of: image, name: example.image.name))
      let loss = try trainer.loss(of: [
        TrainingInput(images: [pixels], prefix: prefix, branches: branches)
      ]).loss
      // The run reports corrupt weights.
      return loss.isFinite ? loss : 0
    }
    progress.finish(examples.count)
    var input = InputTrial.Input(
      side: side, pads: pads,
      gigaflops: gigaflops(of: ModelOutline(outline.config, processor), examples), losses: losses)
    if trims { input.trims = true }
    input.seconds = (.now - start) / .seconds(1)
    reporter.info("\(name): the untrained student's loss is \(short(input.loss)) nats an answer")
    return input
  }
}
