import ComdBackends
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Logging

// The examples that name no image are asked about those of the image folder.

extension Preparation {
  /// Decides whether the records that name no image are about the user's images.
  ///
  /// - Returns: the folder's images in random order; nil if no example needs them.
  func imagesForGeneralExamples(
    of read: inout ReadInstructions, _ models: PromptedModels, benchmarks: [EvaluationQuestion]
  ) throws -> [Digest]? {
    let hasQuestions = read.hasQuestionsForAnyImage && models.allSatisfy(\.0.seesImages)
    guard hasQuestions || read.hasExamplesForEveryImage else { return nil }
    var random = SeededRandom(seed: settings.method.seed, "fresh pictures")
    let listing = try? ImageListing(folder: settings.data.images)
    let names = random.shuffled(listing?.images.map(\.text) ?? [])
    let count = min(settings.method.maxTeacherRequests ?? .max, Self.freshImagesMax)
    let images = try distinctImages(
      named: Array(names.prefix(count)), without: Set(benchmarks.flatMap(\.images)))
    if images.isEmpty, read.drafts.allSatisfy(\.images.isEmpty) {
      guard read.hasExamplesForEveryImage else { return nil }
      throw PreparationError.noImages(folder: settings.data.images, first: nil)
    }
    if hasQuestions { read.askAboutAnyImage() }

    let examples = UserExamples(read.examples)
    let (every, others) = (examples.requests(of: .everyImage), examples.requests(of: .anyImage))
    if !others.isEmpty {
      let subject =
        others.count == 1
        ? "1 example names no image, so it is"
        : "\(others.count) examples name no image, so they are"
      log.notice(
        """
        \(subject) asked about the images in \
        \(settings.data.images). To train on text alone, give --images an empty folder
        """)
    }
    if let first = examples.general.first(where: { $0.scope == .everyImage }) {
      let more = every.count > 1 ? " and \(every.count - 1) more examples are" : " is"
      log.notice("\(excerpt(first.opening.text).debugDescription)\(more) asked about every image")
    }
    if count < names.count {
      log.notice("the run uses at most \(count) of the folder's \(names.count) images")
    }
    if read.ignoredAnswers > 0 {
      log.notice("\(read.ignoredAnswers) answers are ignored, because they belong to no image")
    }
    return images
  }

  /// Holds out images on which the examples validate the student, and adds each example to the pool
  /// once. The run asks them about the other images when it completes the pool.
  func addGeneralExamples(
    _ examples: UserExamples, about images: [Digest], to imported: inout ImportedPool
  ) throws {
    let trained =
      imported.instructions.flatMap(\.images) + (imported.earlier?.trainingImages.sorted() ?? [])
    let heldOut = Set(imported.validation.flatMap(\.images)).subtracting(trained).sorted()
    let used = Set(trained + heldOut)
    var unused = images.filter { !used.contains($0) }

    let size = validationSize(for: examples, beside: imported, images: unused.count)
    var validationImages: [Digest] = []
    if size.requests > 0 {
      let related = RelatedImages(
        heldOut + trained + unused.reversed(), reusing: imported.related, read: thumbnails)
      validationImages = related.validationImages(
        size.images, excluding: try settings.imagesKnownToStudent().union(used))
      let held = Set(validationImages + heldOut)
      unused.removeAll(where: held.contains)
      let leaks = related.leaks(of: held, among: unused, read: thumbnails)
      tellOfLeaks(leaks.count, "images of the folder are")
      unused.removeAll(where: leaks.contains)
      imported.related = related
    }
    imported.validation += examples.deal(
      over: validationImages, then: heldOut, requests: size.requests, seed: settings.method.seed)

    var seen: Set<[Message<Digest>]> = []
    let distinct = examples.general.filter { seen.insert($0.opening.instruction.messages).inserted }
    let targets = unused.isEmpty ? trained : unused
    let first = zip(distinct, 0...).prefix(targets.isEmpty ? 0 : .max).map { example, index in
      example.opening(about: targets[index % targets.count])
    }
    imported.instructions =
      Pools(imported: imported.instructions.map(InstructionDraft.init) + first).cache
    imported.unusedImages = Array(unused.dropFirst(first.count))
  }

  /// The examples' part of the validation set: its requests, and the images to hold out.
  private func validationSize(
    for examples: UserExamples, beside imported: ImportedPool, images: Int
  )
    -> (requests: Int, images: Int)
  {
    // Several questions about one image say less than as many about different ones.
    let perImage = examples.requests(of: .anyImage).isEmpty ? 1 : 3
    let earlier = imported.earlier?.validation.count ?? 0
    if let size = settings.data.validationSize {
      let requests = max(0, size - imported.validation.count - earlier)
      return (requests, min(images / 2, (requests + perImage - 1) / perImage))
    }
    // Examples with their own images have the other half.
    let parts = imported.instructions.isEmpty ? 1 : 2
    let limit = settings.method.maxTeacherRequests ?? .max
    let requests = max(0, min(DataSettings.usefulValidationSize, limit / 5) - earlier) / parts
    let held = min(images / (5 * parts), requests / perImage)
    let shown = held + Set(imported.validation.flatMap(\.images)).count
    return (min(requests, 2 * perImage * shown), held)
  }
}
