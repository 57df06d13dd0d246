import ComdDatasets
import ComdDistillation
import ComdDomain
import ComdSettings
import ComdStore

extension Preparation {
  /// With more new instructions than this, images are reused.
  private static let freshImagesMax = 50_000

  /// Images for new instructions, in order of use: those of pretraining, or else those for which a
  /// limit on requests allows no first instructions. None if new instructions reuse the images of
  /// existing ones.
  ///
  /// - Parameter evaluationSets: their images must not appear in the training data.
  func freshImages(without evaluationSets: [EvaluationQuestions]) throws -> [Digest] {
    guard settings.images == .fresh, settings.method.iterations > 1 else { return [] }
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
      return []
    }
    var seen = Set(evaluationSets.flatMap(\.items).flatMap(\.images))
    var images: [Digest] = []
    try reader.forEachImage(of: Array(names), "reading images for new instructions") { _, found in
      // Pretraining reports its unreadable images; here, the next image takes the place of one.
      if let image = try? found.get(), seen.insert(image).inserted { images.append(image) }
    }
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
