import Datasets
import Distillation
import Domain
import Settings
import Store

extension Preparation {
  /// With more new instructions than this, images are reused.
  private static let freshImagesMax = 50_000

  /// Images for new instructions, in order of use: those of pretraining, or else those for which a
  /// limit on requests allows no first instructions. Nil if new instructions reuse the images of
  /// existing ones.
  ///
  /// - Parameter evaluationSets: their images must not appear in the training data.
  func freshImages(without evaluationSets: [EvaluationQuestions]) throws -> [Digest]? {
    if try store.phase().hasPool { return try store.largeValue(Fact.freshImages) }
    guard settings.images == .fresh, settings.method.iterations > 1 else { return nil }
    var random = SeededRandom(seed: settings.method.seed, "fresh pictures")
    let names: ArraySlice<String>
    if settings.data.hasTextForPretraining {
      names = random.shuffled(pretrainingImages.sorted().map(\.text)).prefix(Self.freshImagesMax)
    } else if let limit = settings.method.maxTeacherRequests,
      settings.reading.instructionsPerImage != nil
    {
      let listing = try ImageListing(folder: settings.data.images)
      names = random.shuffled(listing.images.map(\.text)).prefix(min(limit, Self.freshImagesMax))
    } else {
      return nil
    }
    var seen = Set(evaluationSets.flatMap(\.items).flatMap(\.images))
    var images: [Digest] = []
    try reader.forEachImage(of: Array(names), "reading images for new instructions") { _, found in
      // Pretraining reports its unreadable images; here, the next image takes the place of one.
      if let image = try? found.get(), seen.insert(image).inserted { images.append(image) }
    }
    try store.setLargeValue(Fact.freshImages, images)
    return images
  }

  private var pretrainingImages: Set<FileName> {
    let encoding = settings.reading.encoding
    var names: Set<FileName> = []
    if let file = settings.data.conversations {
      for case .success(let record) in ConversationFile(file, encoding: encoding) {
        names.formUnion(record.images.map { FileName($0) })
      }
    } else if let file = settings.data.captions {
      for case .success(let record) in CaptionFile(file, encoding: encoding) {
        names.insert(FileName(record.image))
      }
    }
    return names
  }
}
